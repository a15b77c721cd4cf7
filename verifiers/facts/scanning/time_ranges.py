"""Divides a run's sends into time ranges of similar size, one for each Spark task."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from itertools import pairwise

import numpy as np

from verifiers.facts.scanning.scan import (
    Numbers,
    Part,
    row_groups,
)
from verifiers.facts.scanning.sends import SendsWanted
from verifiers.run_folder.shared_job import JobRun

_MAX_RANGE_ROWS = 4_000_000
_MIN_RANGE_ROWS = 500_000
"""Approximate maximum and minimum number of sends in a time range."""
_MAX_STEPS = 100_000


@dataclass(frozen=True, slots=True, kw_only=True)
class RunPlan:
    """One run's time bins, and when to count its sends in flight.

    Gaps between acknowledgements count from `steady_ns`, when all clients had started.
    """

    origin_ns: int
    bin_ns: int
    wanted: SendsWanted
    steady_ns: int = 0

    def bins(self, time_ns: Numbers) -> Numbers:
        return (time_ns - self.origin_ns) // self.bin_ns


RunPlans = Mapping[int, RunPlan]

BinRange = tuple[int | None, int | None]
"""The half-open range of bins in a time range. None means unbounded."""

ALL_BINS: BinRange = (None, None)


@dataclass(frozen=True, slots=True, kw_only=True)
class _RowGroup:
    """A row group's send count, and the bins of its first and last send.

    The bins are valid only if `known`. `has_all_times` means that no row lacks a time.
    """

    part: Part
    rows: int
    low: int
    high: int
    known: bool
    has_all_times: bool


def task_shares(
    files: Sequence[str], members: Sequence[JobRun], tasks: RunPlans, cores: int
) -> tuple[list[list[Part]], list[BinRange]]:
    """Return each task's row groups and time range."""
    if len(members) == 1:
        groups = _groups(files, next(iter(tasks.values())))
        bounds = list(pairwise([None, *_split_bins(groups, cores), None]))
        return [_share(groups, begin, end) for begin, end in bounds], bounds
    # All sends of a member are in one file (run_folder/merged_histories.py).
    shares = [[(file, group) for (file, group), _, _ in row_groups([name])] for name in files]
    return shares, [ALL_BINS] * len(shares)


def _groups(files: Sequence[str], task: RunPlan) -> list[_RowGroup]:
    return [
        _RowGroup(
            part=part,
            rows=rows,
            low=0 if times is None else (times.min - task.origin_ns) // task.bin_ns,
            high=0 if times is None else (times.max - task.origin_ns) // task.bin_ns,
            known=times is not None,
            has_all_times=times is not None and times.has_null_count and times.null_count == 0,
        )
        for part, rows, times in row_groups(files)
    ]


def _split_bins(groups: Sequence[_RowGroup], cores: int) -> list[int]:
    """Return the bins at which to split the run into time ranges with about equal send counts.

    They are estimated from row group statistics. A poor estimate only costs time.
    """
    rows = sum(group.rows for group in groups)
    most = min(max(rows // (2 * cores), _MIN_RANGE_ROWS), _MAX_RANGE_ROWS)
    time_ranges = -(-rows // most)
    if time_ranges < 2:
        return []
    low, high = min(group.low for group in groups), max(group.high for group in groups)
    step = max(1, -(-(high + 1 - low) // _MAX_STEPS))
    density = np.zeros((high - low) // step + 2)
    for group in groups:
        begin, end = (group.low - low) // step, (group.high - low) // step + 1
        density[begin] += group.rows / (end - begin)
        density[end] -= group.rows / (end - begin)
    sent = np.cumsum(np.cumsum(density))
    at = np.searchsorted(sent, rows * np.arange(1, time_ranges) / time_ranges)
    return [low + int(step_number) * step for step_number in np.unique(at) if step_number > 0]


def _share(groups: Sequence[_RowGroup], begin: int | None, end: int | None) -> list[Part]:
    """Return the row groups that may overlap a time range. Unknown times go to the first range."""
    return [
        group.part
        for group in groups
        if not group.known
        or (begin is None and not group.has_all_times)
        or ((begin is None or group.high >= begin) and (end is None or group.low < end))
    ]
