"""A process that heals a fault if the harness does not, where the fault agent cannot.

The first line on stdin is JSON: `command`, its environment `variables`, and the lease's `limit_s`.
A second line dismisses the guard. If stdin closes or the lease expires first, the guard runs the
command, with retries.
"""

import io
import json
import os
import select
import subprocess
import sys
import threading
from collections.abc import Mapping, Sequence

from harness.core.wait import pause
from harness.processes.child import ChildProcess

_RETRY_S = 5.0
_TRIES = 60


class HealGuard:
    """Starts a guard that runs `command` when the harness dies, or after `limit_s`."""

    def __init__(
        self, command: Sequence[str], variables: Mapping[str, str], *, limit_s: float
    ) -> None:
        self._child = ChildProcess([sys.executable, "-m", __name__])
        self._child.send(
            {"command": list(command), "variables": dict(variables), "limit_s": limit_s}
        )

    def dismiss(self) -> None:
        """End the guard without running its command."""
        self._child.send("healed")
        self._child.close(grace_s=None)

    def trigger(self) -> None:
        """Make the guard run its command now. Does not wait."""
        threading.Thread(
            target=self._child.close, kwargs={"grace_s": None}, name="guard", daemon=True
        ).start()


def main() -> None:
    # Unbuffered, so that `select` sees the second line.
    requests = io.FileIO(sys.stdin.fileno(), closefd=False)
    request = json.loads(requests.readline())
    if select.select([requests], [], [], request["limit_s"])[0] and requests.readline():
        return
    for _ in range(_TRIES):
        result = subprocess.run(  # noqa: S603 (the user's command)
            request["command"],
            env={**os.environ, **request["variables"]},
            check=False,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
        )
        if result.returncode == 0:
            return
        pause(_RETRY_S)


if __name__ == "__main__":
    main()
