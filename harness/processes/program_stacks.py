"""Saves the stacks of a user's program that is about to be killed, without letting it react.

A program may shut down cleanly on SIGQUIT, and so commit or flush. Only a JVM gets that signal,
because it keeps it from the program. All processes are then stopped, and none of them resumes
except to die.
"""

import mmap
import os
import resource
import signal
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

from harness.core.secrets.masking import MASKS
from harness.processes.stacks import is_jvm, native_stacks, printed_on

_MAX_PROCESSES = 3
"""Bounds the delay of the restart."""
_SHELLS = frozenset({"sh", "bash", "dash", "ash", "busybox"})
_GO_MARKER = b"\xff Go buildinf:"
_NO_CORE = (1, 1)
"""With this limit, the kernel writes no core dump, even to a pipe (core(5))."""


def freeze(pids: Sequence[int], *, parent: int, log: Path) -> str:
    """Stop the processes of an instance, and return the thread dumps of its JVMs."""
    jvms = [pid for pid in pids if is_jvm(pid) and _writes_to_log(pid, 1, parent)]
    dumps = [
        f"Process {pid}\n{printed_on(signal.SIGQUIT, pid, log)}\n" for pid in jvms[:_MAX_PROCESSES]
    ]
    for pid in sorted(pids):
        with suppress(OSError):
            os.kill(pid, signal.SIGSTOP)
    return "".join(dumps)


def stacks_of_frozen(pids: Sequence[int], *, parent: int, log: Path) -> str:
    """Return the stacks of the other processes. Those of Go and Python die as they print them."""
    programs = [pid for pid in sorted(pids) if _name(pid) not in _SHELLS and not is_jvm(pid)]
    stacks = []
    for pid in programs[:_MAX_PROCESSES]:
        stacks.append(f"Process {pid} ({_name(pid)})\n{MASKS.apply(native_stacks(pid))}\n")
        with suppress(OSError):
            if (_name(pid).startswith("python") or _is_go(pid)) and _writes_to_log(pid, 2, parent):
                resource.prlimit(pid, resource.RLIMIT_CORE, _NO_CORE)
                stacks.append(printed_on(signal.SIGILL, pid, log, resumes=True))
    return "".join(stacks)


def _writes_to_log(pid: int, descriptor: int, parent: int) -> bool:
    """Return whether a stream is still the instance's log, and no pipe to another program."""
    with suppress(OSError):
        return Path(f"/proc/{pid}/fd/{descriptor}").samefile(f"/proc/{parent}/fd/1")
    return False


def _name(pid: int) -> str:
    with suppress(OSError):
        return Path(f"/proc/{pid}/exe").readlink().name
    return "sh"


def _is_go(pid: int) -> bool:
    with (
        Path(f"/proc/{pid}/exe").open("rb") as file,
        mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_READ) as content,
    ):
        return content.find(_GO_MARKER) >= 0
