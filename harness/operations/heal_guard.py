"""A process that heals a fault if the harness does not, where the fault agent cannot.

The first line on stdin is JSON: `command`, its environment `variables`, and the lease's `limit_s`.
A second line dismisses the guard. If stdin closes or the lease expires first, the guard runs the
command, with retries.
"""

import json
import os
import select
import subprocess
import sys
import threading
from collections.abc import Mapping, Sequence
from contextlib import suppress

from harness.core.wait import pause

_RETRY_S = 5.0
_TRIES = 60


class HealGuard:
    """Starts a guard that runs `command` when the harness dies, or after `limit_s`."""

    def __init__(
        self, command: Sequence[str], variables: Mapping[str, str], *, limit_s: float
    ) -> None:
        request = {"command": list(command), "variables": dict(variables), "limit_s": limit_s}
        # A new session, so that signals to the harness do not reach the guard.
        self._process = subprocess.Popen(  # noqa: S603 (this module)
            [sys.executable, "-m", __name__], text=True, stdin=subprocess.PIPE,
            stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL, start_new_session=True,
        )  # fmt: skip
        assert self._process.stdin is not None  # noqa: S101 (stdin=PIPE)
        self._stdin = self._process.stdin
        self._stdin.write(json.dumps(request) + "\n")
        self._stdin.flush()

    def dismiss(self) -> None:
        """End the guard without running its command."""
        with suppress(BrokenPipeError):
            self._process.communicate("healed\n")

    def trigger(self) -> None:
        """Make the guard run its command now. Does not wait."""
        with suppress(BrokenPipeError):
            self._stdin.close()
        threading.Thread(target=self._process.wait, name="guard", daemon=True).start()


def main() -> None:
    request = json.loads(_line())
    ready, _, _ = select.select([sys.stdin], [], [], request["limit_s"])
    if ready and _line():
        return
    for _ in range(_TRIES):
        result = subprocess.run(  # noqa: S603 (the user's command)
            request["command"], env={**os.environ, **request["variables"]}, check=False,
            stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL,
        )  # fmt: skip
        if result.returncode == 0:
            return
        pause(_RETRY_S)


def _line() -> bytes:
    """Read one line from stdin without buffering past it; empty at end of input."""
    read = bytearray()
    while not read.endswith(b"\n") and (byte := os.read(sys.stdin.fileno(), 1)):
        read += byte
    return bytes(read)


if __name__ == "__main__":
    main()
