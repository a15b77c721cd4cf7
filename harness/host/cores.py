"""How many cores this process may use."""

import os
from contextlib import suppress
from pathlib import Path


def usable_cores(quota: Path = Path("/sys/fs/cgroup/cpu.max")) -> float:
    """A job in a container sees all cores of its host, but may have a quota of a few."""
    cores = len(os.sched_getaffinity(0)) if hasattr(os, "sched_getaffinity") else os.cpu_count()
    with suppress(OSError, ValueError):
        time_us, period_us = map(int, quota.read_text().split())
        return min(cores or 1, time_us / period_us)
    return cores or 1
