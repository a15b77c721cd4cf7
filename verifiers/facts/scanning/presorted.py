"""Selects the rows that the order checks need from presorted files, avoiding a full sort.

A sealed file holds one client's operations in order, so nearly all rows that an order check
compares are adjacent. A *stream* is the rows of one process in one partition. One pass over the
batches keeps:

- each consecutive pair that is out of order: the later offset is not the next one (polls), or is
  not higher (sends);
- each pair of sends that contains or encloses a suspicious value;
- the first and last row of each stream in each batch, to compare across batches.

Each kept row records its batch and its position in the stream, which shows where in-order rows were
dropped. A window over the kept rows therefore finds the same violations as one over all rows.

This requires that the batches of a stream do not overlap. If `are_sorted` detects a file written in
another order, all rows must be sorted instead.
"""

import os
from collections.abc import Iterator, Sequence

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc
from pyspark.sql import DataFrame, Window
from pyspark.sql import functions as F
from pyspark.sql.types import StructType

from verifiers.facts.history.recorded import History
from verifiers.facts.scanning.compacted_gaps import CompactedGaps
from verifiers.facts.scanning.scan import Flags, Numbers, codes, grouped, is_one_of, numbers, scan
from verifiers.run_folder.schema import POLL_SCHEMA, SEND_SCHEMA
from verifiers.spark.arrow import BatchFunction
from verifiers.spark.columns import INT, LONG, struct

UNSORTED = -1
"""The `place` of rows whose stream is not sorted within its batch."""

_STREAM = ("process", "topic", "partition")
_POLL_ORDER = ("time_ns", "op", "position")
_SEND_ORDER = ("op",)

_POLL_COLUMNS = [*_STREAM, "op", "position", "offset", "value", "time_ns"]
_SEND_COLUMNS = [*_STREAM, "op", "offset", "value", "complete_ns", "txn"]


def _kept_of(schema: StructType, columns: Sequence[str]) -> StructType:
    return struct(**{name: schema[name].dataType for name in columns}, batch=LONG, place=INT)


KEPT_POLLS = _kept_of(POLL_SCHEMA, _POLL_COLUMNS)
KEPT_SENDS = _kept_of(SEND_SCHEMA, _SEND_COLUMNS)


def polls(history: History) -> DataFrame:
    """Return the polled records that `turns` needs.

    Columns:
        process, topic, partition, op, position, offset, value, time_ns: as recorded.
        batch: the batch that contained the row.
        place: the row's position in its stream within that batch, or UNSORTED.
    """
    key_blocks = history.removals.key_blocks
    gaps = None if key_blocks is None else CompactedGaps.of(key_blocks)
    kernel = _kernel(_POLL_ORDER, None, gaps)
    return scan(history, "poll", _POLL_COLUMNS, kernel, KEPT_POLLS)


def sends(history: History, suspicious: Sequence[int]) -> DataFrame:
    """Return the ok and info sends that `producing` needs.

    `suspicious` lists the values that may have an anomaly, in any order.

    Columns:
        process, topic, partition, op, offset, value, complete_ns, txn: as recorded; offset is null
            unless the send was acknowledged.
        batch, place: as in `polls`. A send without an offset has no stream and is always kept. It
            can only be a violation if its value was read, and then it is in `suspicious`.
    """
    kernel = _kernel(_SEND_ORDER, np.sort(np.asarray(suspicious, dtype=np.int64)))

    def keep(batches: Iterator[pa.RecordBatch]) -> Iterator[pa.RecordBatch]:
        return kernel(map(_not_refused, batches))

    return scan(history, "send", [*_SEND_COLUMNS, "type"], keep, KEPT_SENDS)


def polls_in(rows: pa.RecordBatch) -> pa.RecordBatch:
    """Like `polls`, for all polls of a history in one batch. An unsorted stream is kept whole."""
    return _kept(rows.select(_POLL_COLUMNS), 0, _POLL_ORDER, None, None)


def sends_in(rows: pa.RecordBatch, suspicious: Numbers) -> pa.RecordBatch:
    """Like `sends`, for all sends of a history in one batch. `suspicious` must be sorted."""
    return _kept(_not_refused(rows), 0, _SEND_ORDER, suspicious, None)


def are_sorted(polls: DataFrame, sends: DataFrame) -> tuple[bool, bool]:
    """Return whether the poll files and the send files are in sealed order.

    Runs one job over the results of `polls` and `sends` (with any suspicious values).
    """
    misordered = _unsorted_parts(polls, _POLL_ORDER).select(F.lit("poll").alias("dataset"))
    others = _unsorted_parts(sends, _SEND_ORDER).select(F.lit("send").alias("dataset"))
    unsorted = {row["dataset"] for row in misordered.unionByName(others).distinct().collect()}
    return "poll" not in unsorted, "send" not in unsorted


def _unsorted_parts(kept: DataFrame, order: Sequence[str]) -> DataFrame:
    """Return a row for each part of a stream that is unsorted or overlaps an earlier part."""
    in_streams = kept.where(F.col("partition").isNotNull() & F.col("offset").isNotNull())
    key = F.struct(*order)
    spans = in_streams.groupBy(*_STREAM, "batch").agg(
        F.min(key).alias("begin"), F.max(key).alias("end"), F.min("place").alias("place")
    )
    before = F.max("end").over(
        Window.partitionBy(*_STREAM).orderBy("begin").rowsBetween(Window.unboundedPreceding, -1)
    )
    return spans.select("place", "begin", before.alias("before")).where(
        (F.col("place") == UNSORTED) | (F.col("before") >= F.col("begin"))
    )


def _not_refused(batch: pa.RecordBatch) -> pa.RecordBatch:
    """Return the ok and info sends, with a null offset unless acknowledged."""
    acked = is_one_of(batch, "type", ("ok",))
    rows = batch.select(_SEND_COLUMNS)
    if acked.all():
        return rows
    wanted = acked | is_one_of(batch, "type", ("info",))
    offset = pc.if_else(pa.array(acked), rows["offset"], pa.scalar(None, rows["offset"].type))
    place = rows.schema.get_field_index("offset")
    return rows.set_column(place, rows.schema.field(place), offset).filter(pa.array(wanted))


def _kernel(
    order: Sequence[str], suspicious: Numbers | None, gaps: CompactedGaps | None = None
) -> BatchFunction:
    """Return the batch function that selects rows.

    Args:
        order: the columns that a stream is sorted by.
        suspicious: sorted values whose sends are kept; None if the rows are polls.
        gaps: the gaps between polled records that count as in order.
    """

    def keep(batches: Iterator[pa.RecordBatch]) -> Iterator[pa.RecordBatch]:
        # Unique among all tasks of a job, and their attempts.
        base = int.from_bytes(os.urandom(5), "little") << 22
        for number, batch in enumerate(batches):
            if batch.num_rows:
                yield _kept(batch, base + number, order, suspicious, gaps)

    return keep


def _kept(
    batch: pa.RecordBatch,
    number: int,
    order: Sequence[str],
    suspicious: Numbers | None,
    gaps: CompactedGaps | None,
) -> pa.RecordBatch:
    if not batch.num_rows:
        return _with_places(batch, number, np.zeros(0, np.int64))
    by_stream, stream = _streams(batch)
    same = stream[1:] == stream[:-1]
    first = np.concatenate(([True], ~same))
    starts = np.flatnonzero(first)
    place = np.arange(len(stream)) - np.repeat(starts, np.diff(np.append(starts, len(stream))))

    offset_delta = np.diff(numbers(batch, "offset")[0][by_stream])
    is_normal = (offset_delta == 1) if suspicious is None else (offset_delta > 0)
    if gaps is not None:
        is_normal |= gaps.between(batch, by_stream)
    if suspicious is not None:
        value = numbers(batch, "value")[0][by_stream]
        # Keep the pair if a suspicious value is in [before, after].
        is_normal &= np.searchsorted(suspicious, value[:-1]) == np.searchsorted(
            suspicious, value[1:], "right"
        )

    wanted = first | np.append(~same, True)
    out_of_order = same & ~is_normal
    wanted[1:] |= out_of_order
    wanted[:-1] |= out_of_order
    wanted |= stream < 0

    unsorted = np.unique(stream[1:][same & ~_rising(batch, by_stream, order)])
    misordered = np.isin(stream, unsorted[unsorted >= 0])
    wanted |= misordered
    place[misordered] = UNSORTED

    return _with_places(batch.take(pa.array(by_stream[wanted])), number, place[wanted])


def _with_places(kept: pa.RecordBatch, number: int, places: Numbers) -> pa.RecordBatch:
    kept = kept.append_column("batch", pa.repeat(pa.scalar(number, pa.int64()), kept.num_rows))
    return kept.append_column("place", pa.array(places, pa.int32()))


def _streams(batch: pa.RecordBatch) -> tuple[Numbers, Numbers]:
    """Return a row order that groups the streams, and each row's stream id in that order.

    The id is -1 if the partition or offset is unknown.
    """
    process = numbers(batch, "process")[0]
    topic = codes(batch, "topic")[0]
    partition, known = numbers(batch, "partition")
    known &= numbers(batch, "offset")[1]
    order = grouped([known.astype(np.int64), topic, process - process.min(), partition])
    # 24 bits for the partition, 16 for the batch's topic code, and the rest for the process.
    streams = (process << 40) | (topic << 24) | partition
    return order, np.where(known, streams, -1)[order]


def _rising(batch: pa.RecordBatch, by_stream: Numbers, order: Sequence[str]) -> Flags:
    """Flag each row, in stream order, that is strictly before the next by the `order` columns."""
    rising = np.zeros(len(by_stream) - 1, dtype=np.bool_)
    is_tied = np.ones(len(by_stream) - 1, dtype=np.bool_)
    for name in order:
        column = numbers(batch, name)[0][by_stream]
        rising |= is_tied & (column[1:] > column[:-1])
        is_tied &= column[1:] == column[:-1]
    return rising
