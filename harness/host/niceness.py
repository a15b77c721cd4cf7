"""Lower the CPU priority of a process."""

import contextlib
import os
import sys
from pathlib import Path

from tenacity import retry, retry_if_exception_type, stop_after_attempt, wait_fixed

VERIFIER_NICENESS = 5
"""Gives a third of a normal process's CPU share. At 19 (a seventieth), two busy processes on two
cores starve the verifier for minutes."""


def lower_priority(niceness: int, pid: int = 0) -> None:
    """Lower the CPU priority of a process, by default this one, and its future children.

    `niceness` is 0 to 19: 5 gives a third of a normal share, and 10 a tenth. Linux divides CPU time
    among sessions first (sched(7), "The autogroup feature"), and all containers count as one. A
    session leader therefore also lowers its autogroup; otherwise only its own threads are affected.
    """
    pid = pid or os.getpid()
    os.setpriority(os.PRIO_PROCESS, pid, os.getpriority(os.PRIO_PROCESS, pid) + niceness)
    if os.getsid(pid) == pid:
        # The file exists only on Linux kernels with autogroups.
        with contextlib.suppress(OSError):
            _lower_autogroup(niceness, pid)


@retry(
    retry=retry_if_exception_type(BlockingIOError),
    wait=wait_fixed(0.1),
    stop=stop_after_attempt(30),
    reraise=True,
)
def _lower_autogroup(niceness: int, pid: int) -> None:
    """Except from root, Linux accepts one such change per 100 ms on the whole machine."""
    Path(f"/proc/{pid}/autogroup").write_text(str(niceness))


def lower_thread_priority(niceness: int) -> None:
    """Lower the CPU priority of this thread and its future children. Only Linux can."""
    if sys.platform == "linux":
        os.nice(niceness)
