"""The feeder process: writes inputs to the command of `--app-feed`, and records its confirmations.

An input is acknowledged when the command prints its id. Any other has an unknown outcome.
"""

import os
import select
import subprocess
import sys
import time
from contextlib import suppress
from dataclasses import dataclass, field

from harness.processes.command import ShellCommand
from harness.security.client_files import with_credentials
from workloads.clients.app_feed import DRAIN_S, POLL_S, Feed, FeedSettings
from workloads.clients.control import Control, main

_RESTART_DELAY_S = 1.0
_MAX_UNCONFIRMED = 5000
_MAX_LINE_BYTES = 1 << 20


@dataclass(frozen=True, slots=True, kw_only=True)
class FeederSettings(FeedSettings):
    """`variables` are added to the environment of the shell `command`."""

    command: str
    variables: dict[str, str] = field(default_factory=dict)


class Feeder(Feed):
    """Runs the command, and starts it again if it exits."""

    def __init__(self, settings: FeederSettings) -> None:
        super().__init__(settings)
        self._settings, self._finder = settings, settings.id_finder()
        self._start()

    def _start(self) -> None:
        own, pipe = self._settings, subprocess.PIPE
        self._command = ShellCommand(
            own.command,
            with_credentials(own.variables),
            name="--app-feed",
            cwd=own.cwd,
            stdin=pipe,
            stdout=pipe,
        )
        process = self._command.process
        assert process.stdin and process.stdout  # noqa: S101, PT018 (follows from PIPE)
        self._stdin, self._stdout = process.stdin, process.stdout
        os.set_blocking(self._stdin.fileno(), False)
        self._unwritten = self._partial_line = b""
        self.has_ended = False

    def send(self, count: int) -> int:
        if self._unwritten or len(self._unconfirmed) >= _MAX_UNCONFIRMED:
            return 0
        for _ in range(count):
            self._unwritten += self._invoke()[1].value + b"\n"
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
            for value in self._finder.in_text(lines):
                self._complete(value)

    def serve(self, wait_s: float, control: Control) -> None:
        self.poll(wait_s)
        if self.has_ended:
            self.restart(control)

    def restart(self, control: Control) -> None:
        self._end("the feed command exited")
        sys.stderr.write(f"The feed command exited with {self._command.process.returncode}.\n")
        control.stop.wait(_RESTART_DELAY_S)
        self._start()

    def finish(self, control: Control) -> None:
        """Close the command's input, wait for its last confirmations, and close the history."""
        end_s = time.monotonic() + DRAIN_S
        while not (self.has_ended or control.orphaned.is_set()) and time.monotonic() < end_s:
            if not self._unwritten:
                self._stdin.close()
            self.poll(POLL_S)
        self._end("the feed command did not confirm it")
        self.recorder.close(used=self.used)

    def _end(self, why: str) -> None:
        self._command.close()
        self._stdin.close()
        self._stdout.close()
        self._unconfirmed.clear()
        self.recorder.abandon(error=why)


def run(settings: FeederSettings, control: Control) -> None:
    Feeder(settings).run(control)


if __name__ == "__main__":
    main(run, FeederSettings)
