"""Decides whether the machine has room for another lane."""

import os
import time
from collections import deque

import psutil

_BUSY_SHARE = 0.8
"""The rest is for the verifier, and for clients that all recover at once."""
_SAMPLES = 4
_START_CPU_S = 3.0
"""About the CPU time after which a new lane's load shows in the samples."""


class CpuRoom:
    """Work at a lower priority, such as the verifier's, counts as room."""

    def __init__(self) -> None:
        self._samples = deque[tuple[float, float]](maxlen=_SAMPLES)
        self._next_s = 0.0

    def take(self) -> None:
        """Note that a lane has started."""
        self._next_s = time.monotonic() + _START_CPU_S / (os.cpu_count() or 1)

    def sample(self) -> bool:
        """Return whether the CPUs had room since the earlier samples."""
        times = psutil.cpu_times()
        free_s = times.idle + times.nice + getattr(times, "iowait", 0.0)
        self._samples.append((sum(times), free_s))
        total_s, spare_s = (
            new - old for new, old in zip(self._samples[-1], self._samples[0], strict=True)
        )
        return spare_s >= (1 - _BUSY_SHARE) * total_s and time.monotonic() >= self._next_s
