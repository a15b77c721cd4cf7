"""The parent of all processes of one shell command: `python supervisor.py DESCRIPTOR COMMAND`.

It kills them all when the descriptor's pipe is closed, which the kernel does when the process that
holds its other end dies. It also does when the shell exits, as a service manager would. SIGTERM is
passed on to all of them, and they may then take their time. The exit status is the shell's.

It is started as a script without site packages, so it imports only the standard library.
"""

import ctypes
import os
import signal
import sys
import threading
from contextlib import suppress
from pathlib import Path

_PR_SET_CHILD_SUBREAPER = 36
"""Orphans become children of this process, so even a daemon stays a descendant (prctl(2))."""


def descendants(pid: int) -> dict[int, str]:
    """Return the state of each living descendant of a process, such as R or T, by pid."""
    children: dict[int, list[tuple[int, str]]] = {}
    for entry in os.listdir("/proc"):
        if entry.isdecimal():
            with suppress(OSError, ValueError):
                # The command name in parentheses may contain spaces.
                stat = Path(f"/proc/{entry}/stat").read_bytes().rpartition(b")")[2]
                state, parent = stat.split()[:2]
                children.setdefault(int(parent), []).append((int(entry), state.decode()))
    states, parents = {}, [pid]
    while parents:
        for child, state_name in children.pop(parents.pop(), ()):
            parents.append(child)
            if state_name != "Z":
                states[child] = state_name
    return states


def signal_descendants(pid: int, number: int) -> bool:
    """Send a signal to all descendants of a process; return whether any could be signalled."""
    has_sent = False
    for child in descendants(pid):
        with suppress(ProcessLookupError, PermissionError):
            os.kill(child, number)
            has_sent = True
    return has_sent


def _kill_all() -> None:
    # A process may fork between the listing and the signal.
    while signal_descendants(os.getpid(), signal.SIGKILL):
        pass


def main(watched: int, command: str) -> int:
    """Run the command, and return its exit status once all of its processes have exited."""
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
    shell = os.posix_spawn("/bin/sh", ["sh", "-c", command], os.environ, setsigdef=defaults)
    threading.Thread(target=kill_when_closed, daemon=True).start()
    code = 0
    with suppress(ChildProcessError):
        while True:
            pid, status = os.wait()
            if pid == shell:
                code = os.waitstatus_to_exitcode(status)
                if not is_stopping.is_set():
                    _kill_all()
    return code if code >= 0 else 128 - code


if __name__ == "__main__":
    os._exit(main(int(sys.argv[1]), sys.argv[2]))
