"""Saves the stacks of a stuck client's threads. The caller must kill the client afterwards."""

import os
import re
import shutil
import signal
import subprocess
import threading
import time
from collections import defaultdict
from contextlib import suppress
from pathlib import Path

from harness.core.secrets.masking import MASKS
from harness.core.wait import occurs

DUMP_S = 2.0
"""How long a runtime may take to print its threads."""
_QUIET_S = 0.3
_GDB_S = 45.0
# gdb must download and execute nothing, and an argument of a function can be a password.
_GDB_FLAGS = (
    "-nx",
    "-batch",
    "-iex",
    "set auto-load off",
    "-iex",
    "set print frame-arguments none",
    "-ex",
    "thread apply all backtrace 40",
)
_ATTACHING: defaultdict[int, threading.Lock] = defaultdict(threading.Lock)
"""By pid. Only one debugger can attach to a process."""


def save_stacks(leader: int, *, log: Path, stacks: Path, is_shared: bool = False) -> None:
    """Save the stacks of a process group, whose standard error goes to `log`.

    `stacks` gets the native stacks, or the reason why there are none, and a copy of what each
    runtime prints to `log`. The leader is left stopped, unless it `is_shared` with clients that
    must continue.
    """
    with _ATTACHING[leader], suppress(OSError), stacks.open("w", encoding="utf-8") as file:
        for pid in (leader, *_other_members(leader)):
            file.write(f"Process {pid}\n{MASKS.apply(native_stacks(pid))}\n")
            file.write(printed_on(signal.SIGQUIT, pid, log))
            if pid == leader and not is_shared:
                # A Go program exits after its dump, which the leader would record as a fatal error.
                os.kill(leader, signal.SIGSTOP)


def printed_on(number: int, pid: int, log: Path, *, resumes: bool = False) -> str:
    """Return what a process prints to its log after `request_dump`. `resumes` a stopped one."""
    size_bytes = log.stat().st_size
    if not request_dump(pid, number):
        return ""
    if resumes:
        os.kill(pid, signal.SIGCONT)
    _await_output(log, size_bytes)
    with log.open("rb") as printed:
        printed.seek(size_bytes)
        return printed.read().decode(errors="replace") + "\n"


def request_dump(pid: int, number: int = signal.SIGQUIT) -> bool:
    """Send a signal. On SIGQUIT, a JVM, Go and our other clients print their threads.

    Returns False for a process without a handler, which the signal would only end.
    """
    with suppress(OSError):
        caught = re.search(r"SigCgt:\s*(\w+)", Path(f"/proc/{pid}/status").read_text())
        if caught and int(caught[1], 16) >> (number - 1) & 1:
            os.kill(pid, number)
            return True
    return False


def cpu_waits_ns(leader: int) -> dict[int, int]:
    """Return how long each thread of a process group has waited for a CPU; empty if unknown."""
    waits_ns = {}
    for pid in (leader, *_other_members(leader)):
        with suppress(OSError):
            for thread in Path(f"/proc/{pid}/task").iterdir():
                waits_ns[int(thread.name)] = int((thread / "schedstat").read_text().split()[1])
    return waits_ns


def is_jvm(pid: int) -> bool:
    with suppress(OSError):
        return b"/libjvm.so" in Path(f"/proc/{pid}/maps").read_bytes()
    return False


def _other_members(leader: int) -> list[int]:
    members = []
    for pid in (int(entry.name) for entry in Path("/proc").glob("[0-9]*")):
        with suppress(OSError):
            if pid != leader and os.getpgid(pid) == leader:
                members.append(pid)
    return members


def native_stacks(pid: int) -> str:
    """Return gdb's backtraces, or the reason why there are none."""
    if is_jvm(pid):
        return "No native stacks: a JVM prints its own."
    if (gdb := shutil.which("gdb")) is None:
        return "No native stacks: gdb is not installed."
    try:
        return subprocess.run(  # noqa: S603 (fixed arguments)
            [gdb, *_GDB_FLAGS, "-p", str(pid)],
            env={**os.environ, "DEBUGINFOD_URLS": ""},
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            timeout=_GDB_S,
            check=False,
        ).stdout.decode(errors="replace")
    except (OSError, subprocess.TimeoutExpired) as error:
        return f"No native stacks: {error}"


def _await_output(log: Path, size_bytes: int) -> None:
    """Wait until a log has grown beyond a size, and then stopped growing."""
    first_seen_s: dict[int, float] = {}

    def is_complete() -> bool:
        size, now_s = log.stat().st_size, time.monotonic()
        return size > size_bytes and now_s - first_seen_s.setdefault(size, now_s) >= _QUIET_S

    occurs(is_complete, timeout_s=DUMP_S, what="a client's thread dump")
