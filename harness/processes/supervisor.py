"""The parent of all processes of one shell command.

Its arguments are a descriptor, the command, its folder, the guard's socket and the command's name.

It kills them all when the descriptor's pipe is closed, which the kernel does when the process that
holds its other end dies. It also does when the shell exits, as a service manager would. SIGTERM is
passed on to all of them, and they may then take their time. The exit status is the shell's, or
after SIGTERM that of the program which the shell has left behind.
"""

import ctypes
import os
import signal
import sys
import threading
import time
from contextlib import suppress

import psutil

from harness.processes.guarded import start_guarded

_PR_SET_CHILD_SUBREAPER = 36
"""Orphans become children of this process, so even a daemon stays a descendant (prctl(2))."""
_POLL_S = 0.02
_SHELL_EXIT_S = 0.25
_ORDINARY_SIGNALS = (signal.SIGTERM, signal.SIGKILL, signal.SIGPIPE, signal.SIGHUP, signal.SIGINT)


def descendants(pid: int) -> dict[int, str]:
    """Return psutil's status of each living descendant of a process, by pid.

    Only Linux keeps orphans in the tree, so the members of a session that it leads count too.
    """
    members: set[psutil.Process] = set()
    with suppress(psutil.Error):
        members.update(psutil.Process(pid).children(recursive=True))
    for other in psutil.pids():
        with suppress(OSError, psutil.Error):
            if other not in (0, pid) and os.getsid(other) == pid:
                members.add(psutil.Process(other))
    states = {}
    for member in members:
        with suppress(psutil.Error):
            if (status := member.status()) != psutil.STATUS_ZOMBIE:
                states[member.pid] = str(status)
    return states


def signal_descendants(pid: int, number: int) -> bool:
    """Send a signal to all descendants of a process; return whether any could be signalled."""
    has_sent = False
    # Parents first, so that a shell does not see its child end.
    for child in sorted(descendants(pid)):
        with suppress(ProcessLookupError, PermissionError):
            os.kill(child, number)
            has_sent = True
            if number == signal.SIGTERM:
                _await_shell(child)
    return has_sent


def _await_shell(pid: int) -> None:
    """Let a shell die first: until it does, it can still collect and discard its child's status."""
    with suppress(psutil.Error):
        process, limit_s = psutil.Process(pid), time.monotonic() + _SHELL_EXIT_S
        is_shell = os.path.basename(process.exe()) in ("sh", "bash", "dash", "busybox")
        while is_shell and process.status() != psutil.STATUS_ZOMBIE and time.monotonic() < limit_s:
            threading.Event().wait(_POLL_S / 10)


def _status(shell: int, orphans: list[int]) -> int:
    """Return a stopped command's status, given its processes' codes; -n is signal n."""
    crashes = [code for code in orphans if code < 0 and -code not in _ORDINARY_SIGNALS]
    was_terminated = shell in (-signal.SIGTERM, 128 + signal.SIGTERM)
    exits = [code for code in orphans if code >= 0 and was_terminated]
    # A panic in Go exits with 2, which the status of a helper must not hide.
    return crashes[0] if crashes else 2 if 2 in exits else max(exits, default=shell)


def _kill_all() -> None:
    # A process may fork between the listing and the signal.
    while signal_descendants(os.getpid(), signal.SIGKILL):
        pass


def main(watched: int, command: str, folder: str, guard: str, name: str) -> int:
    """Run the command, and return its exit status once all of its processes have exited."""
    with suppress(AttributeError):
        ctypes.CDLL(None).prctl(_PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
    is_stopping = threading.Event()

    def stop(*_: object) -> None:
        is_stopping.set()
        signal_descendants(os.getpid(), signal.SIGTERM)

    def kill_when_closed() -> None:
        os.read(watched, 1)
        _kill_all()

    os.set_inheritable(watched, False)  # noqa: FBT003 (the standard library's signature)
    signal.signal(signal.SIGTERM, stop)
    # Python ignores some signals, and the harness's clients ignore SIGINT.
    defaults = (signal.SIGPIPE, signal.SIGXFSZ, signal.SIGINT)
    os.chdir(folder)
    shell = start_guarded(
        lambda: os.posix_spawn("/bin/sh", ["sh", "-c", command], os.environ, setsigdef=defaults),
        guard,
        name,
    )
    threading.Thread(target=kill_when_closed, daemon=True).start()
    code, orphans = 0, []
    with suppress(ChildProcessError):
        while True:
            pid, status = os.wait()
            if pid == shell:
                code = os.waitstatus_to_exitcode(status)
                if not is_stopping.is_set():
                    _kill_all()
            elif is_stopping.is_set():
                orphans.append(os.waitstatus_to_exitcode(status))
    code = _status(code, orphans)
    # Without prctl, an orphan may still be shutting down.
    while descendants(os.getpid()):
        threading.Event().wait(_POLL_S)
    return code if code >= 0 else 128 - code


if __name__ == "__main__":
    os._exit(main(int(sys.argv[1]), *sys.argv[2:]))
