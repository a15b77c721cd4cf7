"""Scans: Spark workers read a dataset's Parquet files and apply a function to the Arrow batches.

Computations that need only a few numbers from every record run as NumPy in the workers. Reading the
row groups there avoids the most expensive step: the JVM reading rows and passing them to Python.
"""

from collections.abc import Callable, Iterator, Sequence

import numpy as np
import numpy.typing as npt
import pyarrow as pa
import pyarrow.parquet as pq
from pyspark.sql import DataFrame, SparkSession
from pyspark.sql.pandas.types import to_arrow_schema
from pyspark.sql.types import StructType

from harness.core.errors import HistoryUnreadable
from verifiers.facts.cycles.arrays import changes
from verifiers.facts.history.recorded import History
from verifiers.spark import storage
from verifiers.spark.arrow import BatchFunction, frame_of, map_in_arrow

BATCH_ROWS = 131_072
"""Rows per batch, chosen so that the columns fit in the CPU cache."""

_SHARES_EACH = 2
_TIMES = ("complete_ns", "time_ns")
_MIN_ROWS, _MAX_ROWS = 500_000, 8_000_000

Numbers = npt.NDArray[np.int64]
Flags = npt.NDArray[np.bool_]

Part = tuple[str, int]
"""A file name and a row group number."""


def scan(
    history: History,
    dataset: str,
    columns: Sequence[str],
    kernel: BatchFunction,
    schema: StructType,
) -> DataFrame:
    """Apply `kernel` to the `columns` of a dataset (send, poll, final or output).

    The batches of a row group arrive in order, but row groups arrive in any order. String columns
    may be dictionary-encoded. The result has `schema`, and must not depend on how the rows are
    divided.
    """
    reads = {"poll": history.polls, "final": history.final, "output": history.outputs}
    frame = {"send": history.sends, **reads}[dataset]
    assert frame is not None  # noqa: S101 (only a run folder has an application)
    files = history.files.get(dataset)
    if files is None:
        return map_in_arrow(frame.select(*columns), kernel, schema)
    session = frame.sparkSession
    wanted = StructType([frame.schema[name] for name in columns])
    shares = _shares(files, session.sparkContext.defaultParallelism)
    return scan_shares(session, shares, wanted, lambda _: kernel, schema)


def scan_shares(
    session: SparkSession,
    shares: Sequence[Sequence[Part]],
    columns: StructType,
    kernel: Callable[[int], BatchFunction],
    schema: StructType,
) -> DataFrame:
    """Like `scan`, but each task reads one of `shares` and applies `kernel(share_number)`."""
    if not shares:
        return frame_of(session, [], schema)
    wanted = to_arrow_schema(columns, timezone="UTC")
    given = to_arrow_schema(schema, timezone="UTC")

    def read(numbers: Iterator[pa.RecordBatch]) -> Iterator[pa.RecordBatch]:
        for batch in numbers:
            for number in batch.column(0).to_pylist():
                rows = (rows for part in shares[number] for rows in rows_of(part, wanted))
                for result in kernel(number)(rows):
                    yield result.cast(given) if result.schema != given else result

    # One row, and so one share, for each task.
    return map_in_arrow(session.range(0, len(shares), 1, len(shares)), read, schema)


def _shares(files: Sequence[str], cores: int) -> list[list[Part]]:
    """Sort the row groups by time, and divide them into shares of about equal size.

    A task's overhead equals a few hundred thousand rows, so there are only a few per core. A very
    long history gets more, to keep retries short. Clients touch similar offsets at similar times,
    so time order lets a worker merge more rows.
    """
    # Only speed depends on the times.
    groups = [
        (0 if times is None else int(times.min), rows, part)
        for part, rows, times in row_groups(files)
    ]
    rows = sum(count for _, count, _ in groups)
    most = min(max(rows // (_SHARES_EACH * cores), _MIN_ROWS), _MAX_ROWS)
    shares: list[list[Part]] = []
    filled = most
    for _, count, part in sorted(groups):
        if filled >= most:
            shares.append([])
            filled = 0
        shares[-1].append(part)
        filled += count
    return shares


def row_groups(files: Sequence[str]) -> Iterator[tuple[Part, int, pq.Statistics | None]]:
    """Yield each row group with its row count and, if present, its time column's statistics."""
    for file, metadata in zip(files, storage.parquet_footers(files), strict=True):
        names = metadata.schema.names
        where = next((names.index(name) for name in names if name in _TIMES), None)
        for number in range(metadata.num_row_groups):
            group = metadata.row_group(number)
            times = None if where is None else group.column(where).statistics
            known = times is not None and times.has_min_max
            yield (file, number), group.num_rows, times if known else None


def rows_of(part: Part, wanted: pa.Schema) -> Iterator[pa.RecordBatch]:
    """Return the rows of a row group; a column that the file lacks is null.

    Raises:
        HistoryUnreadable: the file is corrupt or missing.
    """
    file, group = part
    texts = [field.name for field in wanted if pa.types.is_string(field.type)]
    try:
        with storage.open_parquet(file, read_dictionary=texts) as opened:
            present = set(opened.schema_arrow.names)
            names = [name for name in wanted.names if name in present]
            for batch in opened.iter_batches(BATCH_ROWS, row_groups=[group], columns=names):
                columns = [
                    _cast(batch.column(field.name), field.type)
                    if field.name in present
                    else pa.nulls(batch.num_rows, field.type)
                    for field in wanted
                ]
                yield pa.RecordBatch.from_arrays(columns, names=wanted.names)
    except storage.ERRORS as error:
        reason = str(error).splitlines()[0]
        raise HistoryUnreadable(f"{file} cannot be read ({reason})") from error


def _cast(column: pa.Array, kind: pa.DataType) -> pa.Array:
    if column.type == kind or pa.types.is_dictionary(column.type):
        return column
    return column.cast(kind)


def numbers(batch: pa.RecordBatch, name: str) -> tuple[Numbers, Flags]:
    """Return an integer column with 0 for null, and a mask of the non-null rows."""
    column = batch.column(name)
    known = np.ones(batch.num_rows, dtype=np.bool_)
    if column.null_count:
        known = column.is_valid().to_numpy(zero_copy_only=False)
        column = column.fill_null(0)
    return column.to_numpy(zero_copy_only=False).astype(np.int64, copy=False), known


def codes(batch: pa.RecordBatch, name: str) -> tuple[Numbers, pa.Array]:
    """Dictionary-encode a string column: each row's code (-1 for null), and the dictionary."""
    encoded = batch.column(name).dictionary_encode()
    indices = encoded.indices
    if indices.null_count:
        indices = indices.fill_null(-1)
    return indices.to_numpy(zero_copy_only=False).astype(np.int64), encoded.dictionary


def is_one_of(batch: pa.RecordBatch, name: str, wanted: Sequence[str]) -> Flags:
    number, texts = codes(batch, name)
    chosen = np.array([text in wanted for text in texts.to_pylist()] + [False], dtype=np.bool_)
    # The last entry is for null, whose number is -1.
    return chosen[number]


def grouped(keys: Sequence[Numbers]) -> Numbers:
    """Return a stable row order that groups equal keys.

    `keys` holds one array of small non-negative integers per key column.
    """
    (first, *others) = keys
    code = first
    for more in others:
        code = code * (int(more.max(initial=0)) + 1) + more
    if len(code) < 2 or bool((code[1:] >= code[:-1]).all()):
        return np.arange(len(code))
    # A stable sort of 16-bit numbers is a radix sort.
    small = code.astype(np.uint16) if int(code.max()) < 1 << 16 else code
    return np.argsort(small, kind="stable")


def starts_of(keys: Sequence[Numbers]) -> Numbers:
    """Return the index of each row that starts a new key."""
    return np.flatnonzero(changes(*keys))
