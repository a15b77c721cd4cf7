"""A user's shell command, running under a supervisor."""

import os
import signal
import subprocess
import sys
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from typing import IO

import psutil

from harness.core.secrets.commands import with_passwords
from harness.host.environment import users_environment
from harness.processes import supervisor
from harness.processes.guarded import GUARD
from harness.processes.launchers import privileged_in

Stream = int | IO[bytes] | None

_NO_DAEMON = "-Dorg.gradle.daemon=false"
_KILL_S = 10.0
_ROOT = Path(__file__).resolve().parents[2]


class ShellCommand:
    """Starts a command with `sh -c`, in its own session so that Ctrl-C reaches only the harness.

    `variables` are added to the environment, and may name the run's guard. Its messages call the
    command `name`. `process` is the supervisor, which has the command's streams and exit status.
    """

    def __init__(  # noqa: PLR0913 (those of subprocess.Popen)
        self,
        command: str,
        variables: Mapping[str, str],
        *,
        name: str = "",
        cwd: str | None = None,
        stdin: Stream = subprocess.DEVNULL,
        stdout: Stream = None,
        stderr: Stream = None,
    ) -> None:
        command = with_passwords(command)
        guard = "" if privileged_in(command) else variables.get(GUARD, "")
        self._is_own: dict[int, bool] = {}
        watched, held = os.pipe()
        self._held = os.fdopen(held, "wb")
        arguments = [str(watched), command, os.path.abspath(cwd or "."), guard, name]
        # Buffered lines would be late, or lost when the program is killed.
        environment = {"PYTHONUNBUFFERED": "1", **users_environment(), **variables}
        # In a daemon of Gradle, the program would be out of reach of the guard and of faults.
        environment["GRADLE_OPTS"] = f"{environment.get('GRADLE_OPTS', '')} {_NO_DAEMON}".strip()
        try:
            self.process = subprocess.Popen(  # noqa: S603 (the user's command)
                [sys.executable, "-m", supervisor.__name__, *arguments],
                env=environment,
                cwd=_ROOT,
                stdin=stdin,
                stdout=stdout,
                stderr=stderr,
                pass_fds=(watched,),
                start_new_session=True,
            )
        finally:
            os.close(watched)

    def states(self) -> Mapping[int, str]:
        """Return psutil's status of each of its processes, by pid."""
        return supervisor.descendants(self.process.pid) if self.process.poll() is None else {}

    def pids(self) -> list[int]:
        """Return its processes, for watching them. It examines each pid of the machine only once.

        A pid may have been used again since the last call, so send no signal to these.
        """
        if self.process.poll() is not None:
            return []
        root, known, present = self.process.pid, dict(self._is_own), psutil.pids()

        def is_own(pid: int) -> bool:
            if pid not in known:
                known[pid] = False
                with suppress(OSError, psutil.Error):
                    parent = psutil.Process(pid).ppid()
                    known[pid] = root in (parent, os.getsid(pid)) or is_own(parent)
            return known[pid]

        known |= {0: False, root: False}
        self._is_own = {pid: is_own(pid) for pid in present}
        return [pid for pid in present if known[pid]]

    def signal(self, number: int) -> None:
        """Send a signal to all of its processes."""
        if self.process.poll() is not None:
            return
        if number == signal.SIGKILL:
            self._held.close()
        elif number == signal.SIGTERM:
            self.process.terminate()
        else:
            supervisor.signal_descendants(self.process.pid, number)

    def close(self) -> None:
        """Kill all of its processes, and wait until they are gone."""
        self._held.close()
        with suppress(subprocess.TimeoutExpired):
            self.process.wait(_KILL_S)
        if self.process.returncode is None or self.process.returncode < 0:
            # The supervisor was killed or hangs, and its processes may still run.
            with suppress(ProcessLookupError):
                os.killpg(self.process.pid, signal.SIGKILL)
