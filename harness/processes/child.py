"""Starts, asks and ends one of our own programs, which reads and writes one JSON value per line."""

import json
import os
import select
import signal
import subprocess
import threading
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from tempfile import TemporaryFile
from typing import IO, Any, cast

import psutil

from harness.core.wait import SIGNAL_CHECK_S, occurs


class ChildFailed(Exception):
    """A request got no response. The message is the child's own reason, if it gave one."""


class ChildTimeout(ChildFailed):
    """The child was killed, because a late response would be taken for that of the next request."""


class ChildProcess:
    """A child in its own session, so that Ctrl-C reaches only the harness.

    It responds on stdout. If `output` is given, that gets its stdout, and it responds on stderr.
    """

    def __init__(
        self, command: Sequence[str], *, cwd: Path | None = None, output: IO[bytes] | None = None
    ) -> None:
        # In append mode, reading it does not move the place where the child writes.
        self._errors = TemporaryFile("a+b")  # noqa: SIM115 (see `close`)
        self._process = subprocess.Popen(  # noqa: S603 (our own programs)
            command,
            cwd=cwd,
            stdin=subprocess.PIPE,
            stdout=output or subprocess.PIPE,
            stderr=subprocess.PIPE if output else self._errors,
            start_new_session=True,
        )
        self.pid = self._process.pid
        self._requests = cast(IO[bytes], self._process.stdin)
        self._responses = cast(IO[bytes], self._process.stdout or self._process.stderr)
        self._unread = b""
        self._asking = threading.Lock()

    def cpu_s(self) -> float:
        with suppress(psutil.Error):
            return float(sum(psutil.Process(self._process.pid).cpu_times()[:2]))
        return 0.0

    @property
    def is_running(self) -> bool:
        return self._process.poll() is None

    def send(self, request: object) -> None:
        """Send a request without waiting. It is lost if the child has exited."""
        with suppress(BrokenPipeError):
            self._requests.write(json.dumps(request).encode() + b"\n")
            self._requests.flush()

    def ask(
        self, request: object, *, timeout_s: float, what: str, stop: threading.Event | None = None
    ) -> Any:  # noqa: ANN401 (any JSON value)
        """Return the response, or raise ChildFailed. The options are those of `wait_until`."""
        with self._asking:
            self.send(request)
            if not occurs(self._read, timeout_s=timeout_s, what=what, interval_s=0, stop=stop):
                self._kill()
                raise ChildTimeout(self.last_error() or "it does not respond")
            line, _, self._unread = self._unread.partition(b"\n")
            try:
                return json.loads(line)
            except ValueError:
                reason = line.decode(errors="replace").strip()
                raise ChildFailed(reason or self.last_error() or "it has exited") from None

    def error_lines(self) -> list[str]:
        self._errors.seek(0)
        return self._errors.read().decode(errors="replace").strip().splitlines()

    def last_error(self) -> str:
        return ("", *self.error_lines())[-1]

    def close(self, *, grace_s: float | None = 0.0) -> None:
        """End the child's input, and kill its process group after `grace_s`; never for None."""
        with suppress(BrokenPipeError):
            self._requests.close()
        with suppress(subprocess.TimeoutExpired):
            self._process.wait(grace_s)
        self._kill()
        with self._asking:
            self._responses.close()
            self._errors.close()

    def _read(self) -> bool:
        """Return whether a whole line, or the end of the output, has arrived."""
        # select() takes no descriptor above 1023, and a search with lanes has more.
        (readable := select.poll()).register(self._responses, select.POLLIN)
        while b"\n" not in self._unread:
            if not readable.poll(1000 * SIGNAL_CHECK_S):
                return False
            self._unread += os.read(self._responses.fileno(), 1 << 16) or b"\n"
        return True

    def _kill(self) -> None:
        if self.is_running:
            os.killpg(self.pid, signal.SIGKILL)
            self._process.wait()
