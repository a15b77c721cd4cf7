"""Keeps the instances of a program running, as a service manager would, and journals them."""

import threading
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Protocol

from harness.core.app.model import InstanceState, Signal
from harness.core.wait import occurs
from harness.journals.app import AppEvent, InstanceChange
from harness.processes.crashes import crash_of
from harness.run.watcher import Watcher

_POLL_S = 0.2
_RESTART_DELAY_S = 1.0
_SHUTDOWN_S = 10.0
"""At the end of a run, an instance is killed this long after SIGTERM."""


class Runtime(Protocol):
    """Runs instances as processes or as containers."""

    def start(self, number: int) -> None: ...

    def exit_code(self, number: int) -> int | None:
        """Return None while an instance that was started has any process."""

    def last_output(self, number: int) -> bytes:
        """Return what an instance has printed since its start, or the end of that."""

    def is_first_process(self, number: int) -> bool:
        """Return whether an instance's program may have pid 1, which SIGABRT does not end."""

    def addresses(self) -> list[str]:
        """Return the IP addresses that only its instances have."""

    def is_paused(self, number: int) -> bool: ...

    def signal(self, number: int, signal: Signal) -> None: ...

    def save_stacks(self, numbers: Sequence[int], name: str) -> None:
        """Save the stacks of instances that are killed next, in a file beside their logs."""

    def wipe(self, number: int) -> int: ...

    def close(self) -> None:
        """Kill all instances, and complete their log files."""


@dataclass(slots=True)
class _Slot:
    starts: int = 0
    started_s: float = 0.0
    exited_s: float | None = 0.0
    exit_code: int | None = None
    is_held: bool = False
    is_dumped: bool = False
    """Its stacks were requested, with a signal that looks like a crash."""


class InstanceSet:
    """Implements `harness.core.app.model.Instances`.

    Attributes:
        unexpected_exits: the status of each exit that the harness did not cause.
        crashes: counts the crashes, even those of an instance that was being stopped.
        signalled_ns: when an instance last got a signal, and `exited_s` when one last exited.
    """

    def __init__(
        self, runtime: Runtime, record: Callable[[AppEvent], None], say: Callable[[str], None]
    ) -> None:
        self._runtime, self._record, self._say = runtime, record, say
        self._slots: dict[int, _Slot] = {}
        self._lock = threading.RLock()
        self._is_closed = False
        self.unexpected_exits: list[int] = []
        self.crashes, self.signalled_ns, self.exited_s = 0, 0, 0.0
        self.watcher = Watcher("watch of the program's instances", self._restart, every_s=_POLL_S)

    def running(self) -> list[int]:
        with self._lock:
            numbers = [number for number in self._slots if self.state(number) == "running"]
            return sorted(numbers, key=lambda number: self._slots[number].started_s)

    def state(self, number: int) -> InstanceState:
        with self._lock:
            if self._has_exited(number):
                return "exited"
            return "paused" if self._runtime.is_paused(number) else "running"

    def starts(self, number: int) -> int:
        return self._slots.get(number, _Slot()).starts

    def since_start_s(self) -> float:
        with self._lock:
            return time.monotonic() - max(slot.started_s for slot in self._slots.values())

    def count_older(self, age_s: float) -> int:
        """Count the instances that have been running for a time."""
        with self._lock:
            latest_s = time.monotonic() - age_s
            return sum(self._slots[number].started_s <= latest_s for number in self.running())

    def down_since_ns(self) -> int | None:
        with self._lock:
            if self.running():
                return None
            return max(self.signalled_ns, round(self.exited_s * 1e9))

    def hold_down(self, number: int) -> None:
        with self._lock:
            self._slots.setdefault(number, _Slot()).is_held = True

    def start(self, number: int) -> None:
        with self._lock:
            slot = self._slots.setdefault(number, _Slot())
            if self._has_exited(number) and not self._is_closed:
                self._runtime.start(number)
                slot.starts, slot.started_s, slot.exited_s = slot.starts + 1, time.monotonic(), None
                slot.is_dumped = False
                self._record(
                    InstanceChange(event="started", time_ns=time.monotonic_ns(), instance=number)
                )
            slot.is_held = False

    def signal(self, number: int, signal: Signal) -> None:
        with self._lock:
            if self._has_exited(number):
                return
            self._runtime.signal(number, signal)
            now_ns = self.signalled_ns = time.monotonic_ns()
            if signal == "SIGSTOP":
                self._record(InstanceChange(event="paused", time_ns=now_ns, instance=number))
            elif signal == "SIGCONT":
                self._record(InstanceChange(event="resumed", time_ns=now_ns, instance=number))

    def restart(self, *, stacks: str = "") -> None:
        """Kill the running instances, and start them again.

        Their stacks are first saved under the name `stacks`, if any.
        """
        numbers = self.running()
        for number in numbers:
            self.hold_down(number)
            self._slots[number].is_dumped = bool(stacks)
        if stacks and numbers:
            self._runtime.save_stacks(numbers, stacks)
        for number in numbers:
            self.signal(number, "SIGKILL")
        self._await_exits(numbers)
        for number in numbers:
            self.start(number)

    def wipe(self, number: int) -> int:
        return self._runtime.wipe(number)

    def close(self, *, kills: bool = False) -> None:
        """Shut all instances down, or kill them at once. Later calls do nothing."""
        with self._lock:
            if self._is_closed:
                return
            self._is_closed = True
        self.watcher.stop()
        try:
            for number in self._slots:
                self.hold_down(number)
                self.signal(number, "SIGKILL" if kills else "SIGTERM")
            self._await_exits(list(self._slots))
        finally:
            self._runtime.close()

    def _await_exits(self, numbers: list[int]) -> None:
        occurs(
            lambda: all([self.state(number) == "exited" for number in numbers]),
            timeout_s=_SHUTDOWN_S,
            what="the program to shut down",
        )

    def _has_exited(self, number: int) -> bool:
        """Return whether an instance has no process, and journal its exit the first time."""
        slot = self._slots.get(number, _Slot())
        if slot.exited_s is None and (code := self._runtime.exit_code(number)) is not None:
            crash = "" if slot.is_dumped else self._crash(number, code)
            # A program that fails in a loop would flood the console.
            if not slot.is_held and code != slot.exit_code:
                how = "crashed" if crash else "exited"
                self._say(f"Instance {number} {how} with status {code}, and is restarted.")
            elif slot.is_held and crash:
                self._say(f"Instance {number} crashed with status {code} while it was stopping.")
            self.crashes += bool(crash)
            self.unexpected_exits += [] if slot.is_held else [code]
            slot.exited_s = self.exited_s = time.monotonic()
            slot.exit_code = code
            self._record(
                InstanceChange(
                    event="exited",
                    time_ns=time.monotonic_ns(),
                    instance=number,
                    exit_code=code,
                    is_expected=slot.is_held,
                    crash=crash or None,
                )
            )
        return slot.exited_s is not None

    def _crash(self, number: int, code: int) -> str:
        output = self._runtime.last_output(number).decode(errors="replace")
        return crash_of(code, output, is_first_process=self._runtime.is_first_process(number))

    def _restart(self) -> None:
        with self._lock:
            for number, slot in self._slots.items():
                is_down = self._has_exited(number) and not slot.is_held
                if is_down and time.monotonic() >= (slot.exited_s or 0) + _RESTART_DELAY_S:
                    self.start(number)
