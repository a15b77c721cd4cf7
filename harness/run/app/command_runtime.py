"""Runs the instances of `--app` as processes of this machine."""

import shutil
import signal as signals
import subprocess
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path

import psutil

from harness.core.app.model import Signal
from harness.host.niceness import lower_priority
from harness.processes.command import ShellCommand
from harness.processes.crashes import OUTPUT_BYTES
from harness.processes.masked_log import MaskedLog
from harness.processes.program_stacks import freeze, stacks_of_frozen


def log_file(folder: Path, number: int) -> Path:
    """Return the file in the run's `app` folder that has the output of an instance."""
    return folder / f"instance-{number}.log"


class CommandRuntime:
    """Implements `harness.run.app.instances.Runtime`. `variables` has APP_STATE_ROOT."""

    def __init__(
        self,
        command: str,
        variables: Mapping[str, str],
        folder: Path,
        niceness: int = 0,
        name: str = "",
    ) -> None:
        self._niceness, self._name = niceness, name
        self._command, self._variables, self._folder = command, variables, folder
        self._running: dict[int, ShellCommand] = {}
        self._logs: dict[int, MaskedLog] = {}

    def start(self, number: int) -> None:
        if earlier := self._running.get(number):
            earlier.close()
        state = self._state_folder(number)
        state.mkdir(parents=True, exist_ok=True)
        own = {"APP_INSTANCE": str(number), "APP_STATE_DIR": str(state), "PYTHONFAULTHANDLER": "1"}
        self._logs[number] = MaskedLog(log_file(self._folder, number))
        with self._logs[number].stream as log:
            self._running[number] = ShellCommand(
                self._command,
                {**self._variables, **own},
                name=self._name,
                stdout=log,
                stderr=subprocess.STDOUT,
            )
        if self._niceness:
            with suppress(OSError):
                lower_priority(self._niceness, self._running[number].process.pid)

    def exit_code(self, number: int) -> int | None:
        return self._running[number].process.poll()

    def last_output(self, number: int) -> bytes:
        if self.exit_code(number) is not None:
            self._logs[number].drain()
        return self._logs[number].tail(OUTPUT_BYTES)

    def is_first_process(self, number: int) -> bool:
        del number
        return False

    def pids(self) -> list[int]:
        return [pid for command in list(self._running.values()) for pid in command.pids()]

    def pids_of(self, number: int) -> list[int]:
        return self._running[number].pids()

    def cpu_s(self) -> float:
        total_s = 0.0
        for pid in self.pids():
            with suppress(psutil.Error):
                total_s += sum(psutil.Process(pid).cpu_times()[:4])
        return total_s

    def addresses(self) -> list[str]:
        return []

    def is_paused(self, number: int) -> bool:
        states = set()
        for pid in self.pids_of(number):
            with suppress(psutil.Error):
                states.add(psutil.Process(pid).status())
        return states - {psutil.STATUS_ZOMBIE} == {psutil.STATUS_STOPPED}

    def signal(self, number: int, signal: Signal) -> None:
        self._running[number].signal(signals.Signals[signal])

    def save_stacks(self, numbers: Sequence[int], name: str) -> None:
        def each(step: Callable[..., str]) -> list[str]:
            def of(number: int) -> str:
                command, log = self._running[number], log_file(self._folder, number)
                return step(list(command.states()), parent=command.process.pid, log=log)

            with ThreadPoolExecutor(thread_name_prefix="stacks") as executor:
                return list(executor.map(of, numbers))

        # All instances stop first, so that none takes over the work of another.
        with suppress(OSError):
            parts = zip(numbers, each(freeze), each(stacks_of_frozen), strict=True)
            text = "".join(f"Instance {number}\n{jvms}{others}" for number, jvms, others in parts)
            (self._folder / name).write_text(text, encoding="utf-8")

    def wipe(self, number: int) -> int:
        state = self._state_folder(number)
        if state.is_symlink():
            # What it points to is not the run's.
            state.unlink()
        state.mkdir(parents=True, exist_ok=True)
        count = sum(1 for _ in state.rglob("*"))
        shutil.rmtree(state)
        state.mkdir()
        return count

    def close(self) -> None:
        for command in self._running.values():
            command.close()
        for log in self._logs.values():
            log.drain()

    def _state_folder(self, number: int) -> Path:
        return Path(self._variables["APP_STATE_ROOT"], str(number))
