"""The feeder process: writes inputs to the command of `--app-feed`, and records its confirmations.

An input is acknowledged when the command prints its id. Any other has an unknown outcome.
"""

import os
import select
import subprocess
import sys
import time
from collections import deque
from contextlib import suppress
from dataclasses import dataclass, field

from harness.core.app import key_of, values_of_ids
from harness.core.op import OpType, sequence_of
from harness.history.sends import SendRecorder
from harness.processes.command import ShellCommand
from workloads.clients.app_records import renderer
from workloads.clients.control import Control, main
from workloads.clients.producer import Pace
from workloads.clients.settings import SendingSettings

_POLL_S = 0.05
_RESTART_DELAY_S = 1.0
_DRAIN_S = 10.0
_MAX_UNCONFIRMED = 5000
_MAX_LINE_BYTES = 1 << 20


@dataclass(frozen=True, slots=True, kw_only=True)
class FeederSettings(SendingSettings):
    """`variables` are added to the environment of the shell `command`."""

    command: str
    variables: dict[str, str] = field(default_factory=dict)


class Feeder:
    """Runs the command, and starts it again if it exits."""

    def __init__(self, settings: FeederSettings) -> None:
        self._settings = settings
        self.recorder = settings.begin_sends(SendRecorder)
        self.used = 0
        self._render = renderer(settings.app_record or "", settings.run_id)
        self._reserved: deque[int] = deque()
        self._unconfirmed: set[int] = set()
        self._start()

    def _start(self) -> None:
        own, pipe = self._settings, subprocess.PIPE
        self._command = ShellCommand(
            own.command, own.variables, cwd=own.cwd, stdin=pipe, stdout=pipe
        )
        process = self._command.process
        assert process.stdin and process.stdout  # noqa: S101, PT018 (follows from PIPE)
        self._stdin, self._stdout = process.stdin, process.stdout
        os.set_blocking(self._stdin.fileno(), False)
        self._unwritten = self._partial_line = b""
        self.has_ended = False

    def send(self, count: int) -> int:
        """Queue up to `count` inputs, none while the command is behind; return how many."""
        if self._unwritten or len(self._unconfirmed) >= _MAX_UNCONFIRMED:
            return 0
        for _ in range(count):
            if not self._reserved:
                self._reserved += self.recorder.reserve()
            value = self._reserved.popleft()
            self.recorder.pending.add(range(value, value + 1), time.monotonic_ns())
            self._unconfirmed.add(value)
            self._unwritten += self._render(value) + b"\n"
            self.used = sequence_of(value) + 1
        return count

    def poll(self, wait_s: float) -> None:
        """Write what is queued, and record the ids that the command has printed."""
        writing = [self._stdin] if self._unwritten else []
        readable, writable, _ = select.select([self._stdout], writing, [], wait_s)
        if writable:
            # A closed pipe shows as the end of the command's output.
            with suppress(BlockingIOError, BrokenPipeError):
                self._unwritten = self._unwritten[os.write(self._stdin.fileno(), self._unwritten) :]
        if readable:
            chunk = os.read(self._stdout.fileno(), 1 << 16)
            self.has_ended = not chunk
            lines, _, rest = (self._partial_line + (chunk or b"\n")).rpartition(b"\n")
            self._partial_line = rest[-_MAX_LINE_BYTES:]
            for value in values_of_ids(lines, self._settings.run_id):
                self._confirm(value)

    def _confirm(self, value: int) -> None:
        if value in self._unconfirmed:
            self._unconfirmed.remove(value)
            partition = key_of(value) % self._settings.partitions
            self.recorder.completed(value, OpType.OK, partition=partition)

    def restart(self, control: Control) -> None:
        self._end("the feed command exited")
        sys.stderr.write(f"The feed command exited with {self._command.process.returncode}.\n")
        control.stop.wait(_RESTART_DELAY_S)
        self._start()

    def finish(self, control: Control) -> None:
        """Close the command's input, wait for its last confirmations, and close the history."""
        end_s = time.monotonic() + _DRAIN_S
        while not (self.has_ended or control.orphaned.is_set()) and time.monotonic() < end_s:
            if not self._unwritten:
                self._stdin.close()
            self.poll(_POLL_S)
        self._end("the feed command did not confirm it")
        self.recorder.close(used=self.used)

    def _end(self, why: str) -> None:
        self._command.close()
        self._stdin.close()
        self._stdout.close()
        self._unconfirmed.clear()
        self.recorder.abandon(error=why)


def run(settings: FeederSettings, control: Control) -> None:
    """Feed until stopped."""
    feeder, pace = Feeder(settings), Pace(settings.first_rate_per_s)
    while not control.stop.is_set():
        for order in control.taken_orders():
            pace = Pace(settings.first_rate_per_s if order["is_slow"] else settings.rate_per_s)
        due, wait_s = pace.due()
        sent = feeder.send(due)
        pace.sent(sent)
        feeder.poll(_POLL_S if sent < due else min(wait_s, _POLL_S))
        if feeder.has_ended:
            feeder.restart(control)
        feeder.recorder.flush_if_due()
        control.report(feeder.recorder)
    feeder.finish(control)
    control.report(feeder.recorder, force=True)


if __name__ == "__main__":
    main(run, FeederSettings)
