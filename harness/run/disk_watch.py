"""Stops a run before the disk of its store is full."""

import shutil
import time
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from itertools import pairwise
from pathlib import Path

from harness.core.errors import NoSpace, is_disk_full
from harness.core.support.input_limits import MIB
from harness.run.watcher import Watcher

RESERVE_BYTES = 32 * MIB
"""Room for what a run writes while it heals its faults and ends."""
_POLL_S = 0.5
_STOPPING_S = 3.0
"""The reserve grows by what the disk has lately lost in this time."""


class DiskWatch:
    """Calls `give_up` when the file system of a run folder has only the reserve left."""

    def __init__(self, folder: Path, give_up: Callable[[NoSpace], None]) -> None:
        self._folder, self._give_up = folder, give_up
        self._samples = deque[tuple[float, int]](maxlen=3)
        self.watcher = Watcher("disk watch", self.poll, every_s=_POLL_S)

    def poll(self) -> None:
        free = shutil.disk_usage(self._folder).free
        self._samples.append((time.monotonic(), free))
        # One step may be a file that another program has allocated at once.
        rates = [(a[1] - b[1]) / max(b[0] - a[0], _POLL_S) for a, b in pairwise(self._samples)]
        lost_per_s = max(0.0, min(rates)) if rates[1:] else 0.0
        if free < RESERVE_BYTES + _STOPPING_S * lost_per_s:
            self._give_up(self._error())

    def note(self, error: BaseException) -> None:
        """Give up if an error is one of the many that a full store causes."""
        with suppress(OSError):
            free = shutil.disk_usage(self._folder).free
            if free < (RESERVE_BYTES if is_disk_full(error) else MIB):
                self._give_up(self._error())

    def _error(self) -> NoSpace:
        sizes = {}
        for path in self._folder.rglob("*"):
            with suppress(OSError):
                sizes[path.relative_to(self._folder)] = path.lstat().st_size
        largest = max(sizes, key=sizes.__getitem__, default=None)
        size = sizes[largest] if largest else 0
        part = f" (the run's largest file is {largest}, with {size / MIB:,.0f} MiB)" * (size >= MIB)
        return NoSpace(
            f"The run was stopped because the disk of the store {self._folder.parent} is nearly "
            f"full{part}: free some space, or choose another disk with --store."
        )
