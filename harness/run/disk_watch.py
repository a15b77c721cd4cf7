"""Stops a run before the disk of its store is full."""

import shutil
import time
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

from harness.core.errors import DiskFull, is_disk_full
from harness.core.support.input_limits import MIB
from harness.run.watcher import Watcher

RESERVE_BYTES = 32 * MIB
"""Room for what a run writes while it heals its faults and ends."""
_STOPPING_S = 3.0
"""The reserve grows by what the disk has lately lost in this time."""


class DiskWatch:
    """Calls `give_up` when the file system of a run folder has only the reserve left."""

    def __init__(self, folder: Path, give_up: Callable[[DiskFull], None]) -> None:
        self._folder, self._give_up = folder, give_up
        self._latest: tuple[float, int] | None = None
        self.watcher = Watcher("disk watch", self.poll, every_s=0.5)

    def poll(self) -> None:
        now_s, free = time.monotonic(), shutil.disk_usage(self._folder).free
        before_s, before = self._latest or (now_s, free)
        self._latest = now_s, free
        lost_per_s = max(0, before - free) / max(now_s - before_s, 1.0)
        if free < RESERVE_BYTES + _STOPPING_S * lost_per_s:
            self._give_up(self._error())

    def note(self, error: BaseException) -> None:
        """Give up if an error is one of the many that a full store causes."""
        with suppress(OSError):
            free = shutil.disk_usage(self._folder).free
            if free < (RESERVE_BYTES if is_disk_full(error) else MIB):
                self._give_up(self._error())

    def _error(self) -> DiskFull:
        sizes = {}
        for path in self._folder.rglob("*"):
            with suppress(OSError):
                sizes[path.relative_to(self._folder)] = path.lstat().st_size
        largest = max(sizes, key=sizes.__getitem__, default=None)
        size = sizes[largest] if largest else 0
        part = f" (the run's largest file is {largest}, with {size / MIB:,.0f} MiB)" * (size >= MIB)
        return DiskFull(
            f"The run was stopped because the disk of the store {self._folder.parent} is nearly "
            f"full{part}: free some space, or choose another disk with --store."
        )
