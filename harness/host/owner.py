"""Identifies the process that has created a Docker object or runs a campaign.

An owner is `pid@start@place`. A pid means something only in its place: one pid namespace of one
boot of one machine. Earlier releases wrote no place.
"""

import fcntl
import hashlib
import os
import platform
import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from functools import cache
from pathlib import Path

import psutil

from harness.journals.clock import clock_name


def owner() -> str:
    """Return this process's identity, which differs from that of a later one with its pid."""
    return _identity(os.getpid())


def is_foreign(owner: str) -> bool:
    """Return whether an owner is on another machine or in another container, or was."""
    return owner.split("@")[2:] not in ([], [_place()])


def is_running(owner: str) -> bool:
    """Return whether an owner runs here. Nothing on this machine shows that of a foreign one."""
    pid, start, *_ = *owner.split("@"), ""
    return pid.isdecimal() and not is_foreign(owner) and start == _start(int(pid)) != ""


@contextmanager
def owning(file: Path) -> Iterator[None]:
    """Name this process in a file, which it locks meanwhile and removes at the end."""
    draft = file.with_suffix(".draft")
    with draft.open("w", encoding="utf-8") as held:
        # Some network file systems have no locks.
        with suppress(OSError):
            fcntl.flock(held, fcntl.LOCK_EX)
        held.write(owner())
        held.flush()
        draft.replace(file)
        try:
            yield
        finally:
            file.unlink(missing_ok=True)


def is_owned(file: Path) -> bool:
    """Return whether the process in a file of `owning` runs, here or in another job."""
    try:
        with file.open(encoding="utf-8") as held:
            if not is_foreign(named := held.read()):
                return is_running(named)
            fcntl.flock(held, fcntl.LOCK_SH | fcntl.LOCK_NB)
    except OSError as error:
        return not isinstance(error, FileNotFoundError)
    return False


@cache
def _identity(pid: int) -> str:
    return f"{pid}@{_start(pid)}@{_place()}"


@cache
def _place() -> str:
    parts = [clock_name() if sys.platform == "linux" else platform.node().partition(".")[0]]
    with suppress(OSError):
        parts.append(os.readlink("/proc/self/ns/pid"))
    return hashlib.sha256(" ".join(parts).encode()).hexdigest()[:8]


def _start(pid: int) -> str:
    """Return a process's start time in hundredths of a second; empty if it has ended."""
    try:
        # Linux counts from the boot. psutil adds the time of that, which moves with the clock.
        boot_s = psutil.boot_time() if sys.platform == "linux" else 0
        process = psutil.Process(pid)
        # In a container without an init process, nothing may ever reap a killed harness.
        is_dead = process.status() == psutil.STATUS_ZOMBIE
        return "" if is_dead else str(round((process.create_time() - boot_s) * 100))
    except psutil.Error:
        return ""
