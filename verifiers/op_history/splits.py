"""Divides op histories into splits, which workers parse independently."""

import gc
import json
import logging
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack
from itertools import chain
from typing import Any, NamedTuple

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc
import pyarrow.parquet as pq
from pyspark import TaskContext
from pyspark.sql.pandas.types import to_arrow_schema
from pyspark.sql.types import StructType

from harness.core.support.grouping import by_key
from harness.core.support.input_limits import MAX_OP_LINE_BYTES
from verifiers.op_history.bulk import feed_in_bulk
from verifiers.op_history.lags import worst_lags_of
from verifiers.op_history.parser import OP_COLUMNS, VALUE_GROUP_COLUMNS, Parser, Row
from verifiers.op_history.schema import FILE, LAG, MOP, OP, PARSED_SCHEMA, SPLIT
from verifiers.op_history.screening import suspects_of
from verifiers.run_folder.schema import MOPS_SCHEMA, OPS_SCHEMA
from verifiers.spark import storage
from verifiers.spark.columns import BOOL, INT, LONG, TEXT, declared

SPLIT_BYTES = 128 << 20
"""The size of a split. A single-split file is screened in memory, which beats a second core."""
MAX_SUSPECTS = 1_000
"""A file with more suspect keys than this has all of its keys checked."""

_LOG = logging.getLogger(__name__)
_BLOCK_BYTES = 4 << 20

_BATCH_ROWS = 65_536
_FILE_COLUMNS = ("row", "kind", "error")
_SPLIT_COLUMNS = ("row", "error")
_LAG_COLUMNS = ("row", "process", "key", "value", "invoke_ns", "op")
SPLITS_SCHEMA = declared(run=INT, split=INT, path=TEXT, begin=LONG, end=LONG, last=BOOL)


def _arrow(schema: StructType) -> pa.Schema:
    # Each row kind fills only some of the columns.
    return pa.schema([field.with_nullable(nullable=True) for field in to_arrow_schema(schema)])


_PARSED, _OPS, _MOPS = _arrow(PARSED_SCHEMA), _arrow(OPS_SCHEMA), _arrow(MOPS_SCHEMA)


class Split(NamedTuple):
    """The lines of a file that start in the byte range [begin, end).

    `run` is the file's position among those verified together, and `number` the split's position.
    """

    run: int
    number: int
    path: str
    begin: int
    end: int
    last: bool


def splits_of(run: int, *paths: str) -> list[Split]:
    """Return the splits of a history, whose files each have whole keys. An empty file has one."""
    splits: list[Split] = []
    for path in paths:
        size = storage.size_bytes(path)
        for begin in range(0, max(size, 1), SPLIT_BYTES):
            end = min(begin + SPLIT_BYTES, size)
            splits.append(Split(run, len(splits), path, begin, end, last=end == size))
    return splits


def balanced(splits: Sequence[Split], cores: int) -> list[Split]:
    """Order the splits so that each core gets a similar amount of work."""
    # Spark slices the rows into one equal part per core. Each part starts with a large split.
    largest = sorted(splits, key=lambda split: split.begin - split.end)
    return [split for core in range(cores) for split in largest[core::cores]]


def parse(
    scratch: str, batches: Iterator[pa.RecordBatch], *, exact: bool = False
) -> Iterator[pa.RecordBatch]:
    """Parse a task's splits (SPLITS_SCHEMA). Write ops and mops to `scratch`; yield other rows.

    Another attempt of the same task may be running, so each attempt writes separate files. Only the
    files whose names reach the driver are used. `exact` parses every line by itself.
    """
    task = TaskContext.get()
    writers: dict[str, pq.ParquetWriter] = {}
    files: list[Row] = []
    # Parsing creates millions of objects but no reference cycles, so collection is wasted time.
    gc.disable()
    try:
        with ExitStack() as opened:

            def write(kind: str, batch: pa.RecordBatch) -> None:
                if kind not in writers:
                    stem = f"{kind}-{0 if task is None else task.partitionId()}"
                    file = storage.unused(scratch, stem, ".parquet")
                    writer = storage.parquet_writer(file, batch.schema, compression="lz4")
                    writers[kind] = opened.enter_context(writer)
                    files.append((FILE, kind, file))
                writers[kind].write_batch(batch)

            for batch in batches:
                for split in batch.to_pylist():
                    yield from _parse_split(split, write, exact=exact)
    finally:
        gc.enable()
    if files:
        yield _batch(_FILE_COLUMNS, files, {"run": -1, "split": 0}, _PARSED)


def _parse_split(
    split: Mapping[str, Any], write: Callable[[str, pa.RecordBatch], None], *, exact: bool
) -> Iterator[pa.RecordBatch]:
    parser = Parser(first=split["begin"] == 0, last=split["last"])
    is_only_split = split["begin"] == 0 and split["last"]
    retained: dict[str, list[pa.RecordBatch]] = {"ops": [], "mops": []}

    for kind, batch in _parsed(parser, split, exact=exact):
        if kind is None:
            yield batch
            continue
        write(kind, batch)
        if is_only_split:
            retained[kind].append(batch)
    summary = parser.summary()
    # A file with invalid lines is not verified.
    if is_only_split and not parser.problems:
        ops = pa.Table.from_batches(retained["ops"], _OPS)
        mops = pa.Table.from_batches(retained["mops"], _MOPS)
        summary["suspects"] = _suspects(ops, mops)
        if lags := [(LAG, *worst) for worst in worst_lags_of(ops, mops)]:
            yield _batch(_LAG_COLUMNS, lags, split, _PARSED)
    yield _batch(_SPLIT_COLUMNS, [(SPLIT, json.dumps(summary))], split, _PARSED)


def _parsed(
    parser: Parser, split: Mapping[str, Any], *, exact: bool
) -> Iterator[tuple[str | None, pa.RecordBatch]]:
    """Feed a split to the parser, and yield its rows, labelled as by `_batches`."""
    for lines in _lines_of(split):
        if exact:
            parser.feed(lines)
        elif bulk := feed_in_bulk(parser, lines):
            yield "ops", _of_arrays(bulk.ops, split, _OPS)
            if bulk.mops:
                yield "mops", _of_arrays(bulk.mops, split, _MOPS)
        if len(parser.ops) + len(parser.mops) >= _BATCH_ROWS:
            yield from _batches(parser, split)
            parser.ops.clear()
            parser.mops.clear()
    parser.finish()
    yield from _batches(parser, split)


def _suspects(ops: pa.Table, mops: pa.Table) -> list[tuple[str | None, bool]]:
    """Return the suspect keys of a single-split file, as in `FileSummary.suspects`."""
    try:
        suspects = suspects_of(ops, mops)
    except Exception:  # noqa: BLE001  (logged)
        # Screening is only an optimisation.
        _LOG.exception("Key screening crashed, so all keys are checked.")
        return [(None, False)]
    return [(None, False)] if len(suspects) > MAX_SUSPECTS else [*suspects]


def _lines_of(split: Mapping[str, Any]) -> Iterator[list[bytes]]:
    """Yield the lines that begin in a split, many at a time.

    A line over the limit is truncated, but stays long enough for the parser to reject it.
    """
    # The bytes up to the first line break belong to the previous split's last line.
    is_skipping = split["begin"] > 0
    position, end = max(split["begin"] - 1, 0), split["end"]
    with storage.open_input(split["path"]) as file:
        file.seek(position)
        rest = b""
        while position < end and (block := file.read(min(end - position, _BLOCK_BYTES))):
            position += len(block)
            if is_skipping:
                _, line_break, block = block.partition(b"\n")
                is_skipping = not line_break
            *lines, rest = (rest + block).split(b"\n")
            if len(rest) > MAX_OP_LINE_BYTES:
                lines.append(rest)
                rest, is_skipping = b"", True
            yield lines
        if rest:
            yield [rest + file.readline(MAX_OP_LINE_BYTES + 1).removesuffix(b"\n")]


def _batches(
    parser: Parser, split: Mapping[str, Any]
) -> Iterator[tuple[str | None, pa.RecordBatch]]:
    """Yield the parsed rows, labelled "ops", "mops", or None for rows that go to the driver."""
    for kind, rows in by_key(parser.ops, lambda row: "ops" if row[0] == OP else None).items():
        yield kind, _batch(OP_COLUMNS, rows, split, _OPS if kind else _PARSED)
    for kind, rows in by_key(parser.mops, lambda row: "mops" if row[0] == MOP else None).items():
        yield kind, _values(rows, split, _MOPS if kind else _PARSED)


def _values(groups: Sequence[Row], split: Mapping[str, Any], schema: pa.Schema) -> pa.RecordBatch:
    lengths = np.array([len(group[-1]) for group in groups], np.int64)
    group_of = pa.array(np.repeat(np.arange(len(groups)), lengths))
    count = len(group_of)
    begins = np.repeat(np.cumsum(lengths) - lengths, lengths)
    columns = dict(zip(VALUE_GROUP_COLUMNS, zip(*groups, strict=True), strict=True))
    arrays = []
    for column in schema:
        if column.name in ("offset", "value"):
            each = list(chain.from_iterable(columns.get(column.name, ())))
            arrays.append(pa.array(each, column.type))
        elif column.name in columns:
            taken = pa.array(columns[column.name], column.type).take(group_of)
            if column.name == "position":
                within = pa.array(np.arange(count) - begins)
                taken = pc.add(taken, within.cast(column.type))
            arrays.append(taken)
        else:
            arrays.append(_constant(split, column, count))
    return pa.RecordBatch.from_arrays(arrays, schema=schema)


def _constant(split: Mapping[str, Any], column: pa.Field, count: int) -> pa.Array:
    if column.name in ("run", "split"):
        return pa.repeat(pa.scalar(split[column.name], column.type), count)
    return pa.nulls(count, column.type)


def _of_arrays(
    given: Mapping[str, pa.Array], split: Mapping[str, Any], schema: pa.Schema
) -> pa.RecordBatch:
    count = len(next(iter(given.values())))
    arrays = [
        given[column.name].cast(column.type)
        if column.name in given
        else _constant(split, column, count)
        for column in schema
    ]
    return pa.RecordBatch.from_arrays(arrays, schema=schema)


def _batch(
    columns: Sequence[str], rows: Sequence[Row], split: Mapping[str, Any], schema: pa.Schema
) -> pa.RecordBatch:
    by_column = zip(columns, zip(*rows, strict=True), strict=True)
    given = {
        name: pa.array(cells, schema.field(name).type)
        for name, cells in by_column
        if name in schema.names
    }
    return _of_arrays(given, split, schema)
