"""The Spark tasks that count sends, latencies, acknowledgement gaps and polls per time bin."""

import math
import pickle
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

import numpy as np
import pyarrow as pa
from pyspark import TaskContext
from pyspark.sql.pandas.types import to_arrow_schema
from pyspark.sql.types import ArrayType, BinaryType

from verifiers.facts.scanning.scan import (
    Numbers,
    codes,
    grouped,
    is_one_of,
    numbers,
    starts_of,
)
from verifiers.facts.scanning.sends import Sends
from verifiers.facts.scanning.time_ranges import BinRange, RunPlan, RunPlans
from verifiers.run_folder.shared_job import MEMBER, number_of
from verifiers.spark.arrow import BatchFunction
from verifiers.spark.columns import INT, LONG, TEXT, struct

FINE_NS = 10_000_000
"""Acknowledgements are first merged at this resolution. A shorter gap is never a run's longest."""
OUTAGE_NS = 1_000_000_000
"""A gap of this length is also reported for the fault during which it occurred."""
_MAX_OUTAGES = 1000
"""Of one partition in one time range, the longest are kept."""
QUANTILES = (0.5, 0.95, 0.99)
"""The latency quantiles reported per bin."""

_OK, _INFO, _FAIL, _RESERVED = range(4)
OUTCOMES = ("ok", "info", "fail", "reserved")
_UNKNOWN = np.iinfo(np.int64).min
"""Marks an unknown latency or bin."""

LATENCY_COLUMNS = tuple(f"latency_{number}" for number in range(len(QUANTILES)))
COUNTED_SCHEMA = struct(
    **{MEMBER: INT},
    **dict.fromkeys(("bin", *OUTCOMES, *LATENCY_COLUMNS, "polled"), LONG),
    topic=TEXT,
    partition=INT,
    time_range=LONG,
    **dict.fromkeys(("acked", "first_ns", "last_ns", "gap_from_ns", "gap_to_ns"), LONG),
    outages=ArrayType(LONG),
    sends=BinaryType(),
)
"""Task output, with three kinds of rows.

A row with `sends` holds a task's pickled send statistics for a run. A row with a topic describes
one partition in one time range, and its `outages` has the start and the end of each long gap.
Any other row describes a bin: its sends (reported once), or the
records that one task counted as polled.
"""

POLLED_SCHEMA = struct(**{MEMBER: INT}, bin=LONG, polled=LONG)


def send_counter(tasks: RunPlans, bounds: BinRange, share: int | None = None) -> BatchFunction:
    """Return a function that counts a time range's sends. `share` defaults to the partition id."""

    def count(batches: Iterator[pa.RecordBatch]) -> Iterator[pa.RecordBatch]:
        sent: dict[int, dict[int, _Bin]] = defaultdict(lambda: defaultdict(_Bin))
        acked: dict[tuple[int, str], list[Numbers]] = defaultdict(list)
        stats: dict[int, Sends] = defaultdict(Sends)
        for batch in batches:
            for number, rows in _by_member(batch, tasks):
                here = rows.filter(_within(rows, tasks[number], bounds))
                if here.num_rows:
                    _add(here, tasks[number], sent[number])
                    stats[number].look_at(pa.Table.from_batches([here]), tasks[number].wanted)
                    for topic, table in _acked(here):
                        acked[number, topic].append(table)
        counted: list[dict[str, Any]] = []
        for number, bins in sent.items():
            counted += (bins[at].cell(number, at) for at in sorted(bins))
            counted.append({MEMBER: number, "sends": pickle.dumps(stats[number])})
        for (number, topic), tables in acked.items():
            time_range = _part_number() if share is None else share
            common = {MEMBER: number, "topic": topic, "time_range": time_range}
            counted += ({**common, **gap} for gap in _gaps(tables, tasks[number].steady_ns))
        yield pa.RecordBatch.from_pylist(counted, schema=to_arrow_schema(COUNTED_SCHEMA))

    return count


def _part_number() -> int:
    context = TaskContext.get()
    return context.partitionId() if context is not None else 0


def _by_member(batch: pa.RecordBatch, tasks: RunPlans) -> Iterator[tuple[int, pa.RecordBatch]]:
    if len(tasks) == 1:
        yield next(iter(tasks)), batch
        return
    number, topics = codes(batch, "topic")
    member = np.array([number_of(topic) for topic in topics.to_pylist()], np.int64)[number]
    for one in np.unique(member).tolist():
        chosen = member == one
        yield one, batch if chosen.all() else batch.filter(pa.array(chosen))


def _within(batch: pa.RecordBatch, task: RunPlan, bounds: BinRange) -> pa.Array:
    """Flag the sends that complete in a time range. Those without an end go to the first range."""
    begin, end = bounds
    complete, completed = numbers(batch, "complete_ns")
    bins = task.bins(complete)
    here = completed & (bins >= begin) if begin is not None else np.ones_like(completed)
    return pa.array(here if end is None else here & (~completed | (bins < end)))


class _Bin:
    """One bin's send counts by outcome, and its acknowledgement latencies."""

    def __init__(self) -> None:
        self._kinds = np.zeros(len(OUTCOMES), np.int64)
        self._latencies: list[Numbers] = []

    def add(self, kind: Numbers, latency: Numbers) -> None:
        self._kinds += np.bincount(kind, minlength=len(OUTCOMES))
        self._latencies.append(latency[latency != _UNKNOWN])

    def cell(self, member: int, at: int) -> dict[str, Any]:
        cell: dict[str, Any] = dict(zip(OUTCOMES, self._kinds.tolist(), strict=True))
        cell |= {MEMBER: member, "bin": None if at == _UNKNOWN else at}
        known = np.concatenate(self._latencies)
        if len(known):
            ranks = [math.ceil(quantile * len(known)) - 1 for quantile in QUANTILES]
            known.partition(sorted(set(ranks)))
            cell |= {
                name: int(known[rank]) for name, rank in zip(LATENCY_COLUMNS, ranks, strict=True)
            }
        return cell


def _add(batch: pa.RecordBatch, task: RunPlan, bins: Mapping[int, _Bin]) -> None:
    """Add sends to their bins. Those without a completion time go to the bin _UNKNOWN."""
    complete, completed = numbers(batch, "complete_ns")
    invoke, invoked = numbers(batch, "invoke_ns")
    number, names = codes(batch, "type")
    kinds = [OUTCOMES.index(name) for name in names.to_pylist()]
    kind = np.array(kinds, dtype=np.int64)[number]
    latency = np.where(completed & invoked & (kind == _OK), complete - invoke, _UNKNOWN)
    kind = np.where((kind == _INFO) & ~invoked, np.int64(_RESERVED), kind)
    at = task.bins(complete)
    low = int(at[completed].min()) if completed.any() else 0
    # Sends of an unknown bin come first.
    within = np.where(completed, at - low + 1, 0)
    order = grouped([within])
    at, kind, latency = np.where(completed, at, _UNKNOWN)[order], kind[order], latency[order]
    starts = starts_of([at])
    for begin, end in zip(starts, np.append(starts[1:], len(at)), strict=True):
        bins[int(at[begin])].add(kind[begin:end], latency[begin:end])


def _acked(batch: pa.RecordBatch) -> Iterator[tuple[str, Numbers]]:
    """Yield the acknowledgements of each topic, merged into bins of FINE_NS.

    The matrix rows are partition, fine bin number, count, first time and last time.
    """
    complete, completed = numbers(batch, "complete_ns")
    partition, placed = numbers(batch, "partition")
    topic, topics = codes(batch, "topic")
    rows = np.flatnonzero(is_one_of(batch, "type", ("ok",)) & completed & placed)
    if not len(rows):
        return
    rows = rows[grouped([topic[rows], partition[rows]])]
    topic, partition, complete = topic[rows], partition[rows], complete[rows]
    fine = complete // FINE_NS
    starts = starts_of([topic, partition, fine])
    table = np.stack(
        [
            partition[starts],
            fine[starts],
            np.diff(starts, append=len(rows)),
            np.minimum.reduceat(complete, starts),
            np.maximum.reduceat(complete, starts),
        ]
    )
    for number, name in enumerate(topics.to_pylist()):
        of_topic = topic[starts] == number
        if of_topic.any():
            yield name, table[:, of_topic]


def _gaps(tables: Sequence[Numbers], since_ns: int) -> Iterator[dict[str, Any]]:
    partition, fine, acked, first, last = np.concatenate(tables, axis=1)
    order = np.lexsort((fine, partition))
    starts = starts_of([partition[order], fine[order]])
    partition, fine = partition[order][starts], fine[order][starts]
    acked = np.add.reduceat(acked[order], starts)
    first = np.minimum.reduceat(first[order], starts).clip(min=since_ns)
    last = np.maximum.reduceat(last[order], starts).clip(min=since_ns)
    partition_starts = starts_of([partition])
    for begin, end in zip(
        partition_starts, np.append(partition_starts[1:], len(partition)), strict=True
    ):
        row: dict[str, Any] = {
            "partition": int(partition[begin]),
            "acked": int(acked[begin:end].sum()),
            "first_ns": int(first[begin]),
            "last_ns": int(last[end - 1]),
        }
        if end - begin > 1:
            length = first[begin + 1 : end] - last[begin : end - 1]
            widest = np.flatnonzero(length == length.max())[-1]
            row["gap_from_ns"] = int(last[begin + widest])
            row["gap_to_ns"] = int(first[begin + 1 + widest])
            long = np.flatnonzero(length >= OUTAGE_NS)
            long = begin + long[np.argsort(length[long])[-_MAX_OUTAGES:]]
            row["outages"] = np.stack([last[long], first[long + 1]], axis=1).ravel().tolist()
        yield row


def poll_counter(tasks: RunPlans) -> BatchFunction:
    def count(batches: Iterator[pa.RecordBatch]) -> Iterator[pa.RecordBatch]:
        schema = to_arrow_schema(POLLED_SCHEMA)
        for batch in batches:
            for number, rows in _by_member(batch, tasks):
                time, known = numbers(rows, "time_ns")
                bins, polled = np.unique(tasks[number].bins(time[known]), return_counts=True)
                columns = {MEMBER: np.full(len(bins), number), "bin": bins, "polled": polled}
                yield pa.RecordBatch.from_pydict(columns, schema=schema)

    return count
