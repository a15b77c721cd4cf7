"""Computes digests per source for blocks of 64 offsets, and for blocks of 64 sent values.

One NumPy pass over the files replaces a Spark aggregation, so Spark receives only one row per 64
records. Spark merges the rows of blocks that span batches.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import partial
from itertools import chain

import numpy as np
import numpy.typing as npt
import pyarrow as pa
from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F
from pyspark.sql.pandas.types import to_arrow_schema
from pyspark.sql.types import ArrayType, StructType

from verifiers.facts.history.recorded import FOREIGN_PROBLEMS, History
from verifiers.facts.scanning.scan import (
    Numbers,
    codes,
    grouped,
    is_one_of,
    numbers,
    scan,
    starts_of,
)
from verifiers.spark.arrow import BatchFunction
from verifiers.spark.columns import INT, LONG, TEXT, struct

BLOCK_BITS = 6
"""A block has 2^6 = 64 offsets or values, one per bit of a long."""

PRODUCERS, FINAL_READ = -1, -2
"""Source ids of all producers together and of the final read. Consumers use their process."""

Hashes = npt.NDArray[np.uint64]

BLOCK_SCHEMA = struct(
    topic=TEXT,
    partition=INT,
    block=LONG,
    source=INT,
    bits=LONG,
    records=LONG,
    legible=LONG,
    digest=LONG,
)
"""One source's view of the offsets from `block << 6`.

`bits` marks the offsets, `records` counts the records, `legible` counts those with a value from
this run, and `digest` is the XOR of their hashes.
"""

HASHES_SCHEMA = struct(topic=TEXT, partition=INT, block=LONG, source=INT, hashes=ArrayType(LONG))
"""The hashes of some of a source's records in a block; 0 for a record that is not legible."""

VALUE_BLOCK_SCHEMA = struct(
    topic=TEXT, value_block=LONG, sends=LONG, values=LONG, without_offset=LONG
)
"""Sends of the values from `value_block << 6`.

`values` is a bit mask, `sends` counts the sends, and `without_offset` counts those that were
acknowledged without an offset.
"""

_Fold = tuple[np.ufunc, Callable[[str], Column]]
"""The NumPy and Spark functions that merge a column across rows with the same key."""

_UNION: _Fold = (np.bitwise_or, F.bit_or)
_SUM: _Fold = (np.add, F.sum)
_BLOCK_FOLDS: Mapping[str, _Fold] = {
    "bits": _UNION,
    "records": _SUM,
    "legible": _SUM,
    "digest": (np.bitwise_xor, F.bit_xor),
}
_VALUE_BLOCK_FOLDS: Mapping[str, _Fold] = {"sends": _SUM, "values": _UNION, "without_offset": _SUM}
_MAX_ROWS = 1_000_000
"""A worker merges its buffered rows when it has this many."""
_SEEN = ["topic", "partition", "offset", "value"]
_ONE = np.uint64(1)
_LAST = np.uint64((1 << BLOCK_BITS) - 1)


def blocks(history: History) -> DataFrame:
    """Return the digests of all acknowledgements, polls and final reads (BLOCK_SCHEMA)."""

    def kernel(source: int | None) -> BatchFunction:
        return _merging(partial(_blocks_of, source=source), BLOCK_SCHEMA, _BLOCK_FOLDS)

    sent, read = _scan_sources(history, kernel, BLOCK_SCHEMA)
    # The later aggregation over all sources of a block reuses this partitioning.
    parts = sent.unionByName(read).repartition("topic", "partition", "block")
    return _merged_by_spark(parts, _BLOCK_FOLDS)


def blocks_in(
    sends: pa.RecordBatch, polls: pa.RecordBatch, final: pa.RecordBatch
) -> pa.RecordBatch:
    """Return the rows of `blocks` for a history that is in memory."""
    sources = ((sends, PRODUCERS), (polls, None), (final, FINAL_READ))
    parts = [part for rows, source in sources for part in _blocks_of(rows, source=source)]
    if not parts:
        return pa.RecordBatch.from_pylist([], to_arrow_schema(BLOCK_SCHEMA))
    return _folded(parts, BLOCK_SCHEMA, _BLOCK_FOLDS)


def block_hashes(history: History) -> tuple[DataFrame, DataFrame]:
    """Return the hashes of the acknowledgements, and those of all reads (HASHES_SCHEMA)."""

    def kernel(source: int | None) -> BatchFunction:
        rows_of = partial(_blocks_of, source=source, schema=HASHES_SCHEMA)
        return lambda batches: chain.from_iterable(map(rows_of, batches))

    return _scan_sources(history, kernel, HASHES_SCHEMA)


def _scan_sources(
    history: History, kernel: Callable[[int | None], BatchFunction], schema: StructType
) -> tuple[DataFrame, DataFrame]:
    sent = scan(history, "send", [*_SEEN, "type"], kernel(PRODUCERS), schema)
    polled = scan(history, "poll", [*_SEEN, "problem", "process"], kernel(None), schema)
    final = scan(history, "final", [*_SEEN, "problem"], kernel(FINAL_READ), schema)
    return sent, polled.unionByName(final)


def value_blocks(history: History) -> DataFrame:
    """Return the digests of the values of all sends (VALUE_BLOCK_SCHEMA)."""
    kernel = _merging(_value_blocks_of, VALUE_BLOCK_SCHEMA, _VALUE_BLOCK_FOLDS)
    parts = scan(history, "send", [*_SEEN, "type"], kernel, VALUE_BLOCK_SCHEMA)
    return _merged_by_spark(parts.repartition("topic", "value_block"), _VALUE_BLOCK_FOLDS)


def _merged_by_spark(parts: DataFrame, folds: Mapping[str, _Fold]) -> DataFrame:
    keys = [name for name in parts.columns if name not in folds]
    merged = [merge(name).alias(name) for name, (_, merge) in folds.items()]
    return parts.groupBy(*keys).agg(*merged)


def _blocks_of(
    batch: pa.RecordBatch, *, source: int | None, schema: StructType = BLOCK_SCHEMA
) -> Iterator[pa.RecordBatch]:
    """Yield the block digests of a batch. If `source` is None, the process column is used."""
    partition, has_partition = numbers(batch, "partition")
    offset, has_offset = numbers(batch, "offset")
    value, legible = numbers(batch, "value")
    kept = has_partition & has_offset
    if source == PRODUCERS:
        kept &= is_one_of(batch, "type", ("ok",))
    else:
        legible &= ~is_one_of(batch, "problem", FOREIGN_PROBLEMS)
    topic, texts = codes(batch, "topic")
    process = None if source is not None else numbers(batch, "process")[0]
    rows = np.flatnonzero(kept)
    if not len(rows):
        return
    rows = rows[
        grouped([column[rows] for column in (topic, process, partition) if column is not None])
    ]
    stream = [column[rows] for column in (topic, process, partition) if column is not None]
    offset, value, legible = offset[rows], value[rows], legible[rows]
    block = offset >> BLOCK_BITS
    starts = starts_of([*stream, block])
    bits = _ONE << (offset.view(np.uint64) & _LAST)
    hashes = np.where(legible, _hashes(offset, value), np.uint64(0))
    firsts = rows[starts]
    yield _batch(
        schema,
        {
            "topic": texts.take(pa.array(topic[firsts])),
            "partition": partition[firsts],
            "block": block[starts],
            "source": process[firsts] if process is not None else np.full(len(firsts), source),
            "bits": np.bitwise_or.reduceat(bits, starts).view(np.int64),
            "records": np.diff(starts, append=len(rows)),
            "legible": np.add.reduceat(legible.astype(np.int64), starts),
            "digest": np.bitwise_xor.reduceat(hashes, starts).view(np.int64),
            "hashes": pa.ListArray.from_arrays(
                np.append(starts, len(rows)).astype(np.int32), hashes.view(np.int64)
            ),
        },
    )


def _value_blocks_of(batch: pa.RecordBatch) -> Iterator[pa.RecordBatch]:
    topic, texts = codes(batch, "topic")
    values = numbers(batch, "value")[0]
    placed = numbers(batch, "partition")[1] & numbers(batch, "offset")[1]
    without_offset = is_one_of(batch, "type", ("ok",)) & ~placed
    for number, name in enumerate(texts.to_pylist()):
        of_topic = topic == number
        value, no_offset = values[of_topic], without_offset[of_topic]
        if not len(value):
            continue
        if bool((value[1:] < value[:-1]).any()):
            order = np.argsort(value)
            value, no_offset = value[order], no_offset[order]
        value_block = value >> BLOCK_BITS
        starts = starts_of([value_block])
        bits = _ONE << (value.view(np.uint64) & _LAST)
        yield _batch(
            VALUE_BLOCK_SCHEMA,
            {
                "topic": pa.repeat(name, len(starts)),
                "value_block": value_block[starts],
                "sends": np.diff(starts, append=len(value)),
                "values": np.bitwise_or.reduceat(bits, starts).view(np.int64),
                "without_offset": np.add.reduceat(no_offset.astype(np.int64), starts),
            },
        )


def _merging(
    rows_of: Callable[[pa.RecordBatch], Iterator[pa.RecordBatch]],
    schema: StructType,
    folds: Mapping[str, _Fold],
) -> BatchFunction:
    """Return a batch function that merges a worker's rows by key."""

    def merge(batches: Iterator[pa.RecordBatch]) -> Iterator[pa.RecordBatch]:
        pending: list[pa.RecordBatch] = []
        rows = 0
        for part in chain.from_iterable(map(rows_of, batches)):
            pending.append(part)
            rows += part.num_rows
            if rows >= _MAX_ROWS:
                yield _folded(pending, schema, folds)
                pending, rows = [], 0
        if rows:
            yield _folded(pending, schema, folds)

    return merge


def _folded(
    batches: Sequence[pa.RecordBatch], schema: StructType, folds: Mapping[str, _Fold]
) -> pa.RecordBatch:
    (batch,) = pa.Table.from_batches(batches).combine_chunks().to_batches()
    topic, texts = codes(batch, "topic")
    keys = [name for name in schema.names if name not in folds and name != "topic"]
    key = [topic, *(numbers(batch, name)[0] for name in keys)]
    order = np.lexsort(key[::-1])
    key = [column[order] for column in key]
    starts = starts_of(key)
    columns = {name: column[starts] for name, column in zip(["topic", *keys], key, strict=True)}
    for name, (fold, _) in folds.items():
        columns[name] = fold.reduceat(numbers(batch, name)[0][order], starts)
    columns["topic"] = texts.take(pa.array(columns["topic"]))
    return _batch(schema, columns)


def _batch(schema: StructType, columns: Mapping[str, pa.Array | Numbers]) -> pa.RecordBatch:
    return pa.RecordBatch.from_pydict(columns, schema=to_arrow_schema(schema))


def _hashes(offset: Numbers, value: Numbers) -> Hashes:
    """Return a 64-bit hash of each pair: the MurmurHash3 finaliser, applied twice."""
    return _mixed(
        _mixed(offset.view(np.uint64) + np.uint64(0x9E3779B97F4A7C15)) + value.view(np.uint64)
    )


def _mixed(bits: Hashes) -> Hashes:
    bits = bits ^ (bits >> np.uint64(33))
    bits *= np.uint64(0xFF51AFD7ED558CCD)
    bits ^= bits >> np.uint64(33)
    bits *= np.uint64(0xC4CEB9FE1A85EC53)
    bits ^= bits >> np.uint64(33)
    return bits
