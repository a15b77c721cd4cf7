"""history/tables: the inputs and outputs that a user's queries read, in one Parquet file each."""

import weakref
from collections.abc import Iterable, Iterator
from itertools import pairwise
from pathlib import Path
from tempfile import TemporaryFile
from typing import NamedTuple

import numpy as np
import pyarrow as pa

from harness.history.row_groups import BATCH_BYTES, RowGroupWriter

_BATCH_ROWS = 50_000
_COMPRESSED = pa.ipc.IpcWriteOptions(compression="lz4")

TABLE_SCHEMA = pa.schema(
    [
        ("partition", pa.int32()),
        ("offset", pa.int64()),
        ("time_ms", pa.int64()),
        ("key", pa.binary()),
        ("value", pa.binary()),
        ("ids", pa.list_(pa.string())),
        ("is_unknown", pa.bool_()),
    ]
)


class TableRow(NamedTuple):
    """`value` is JSON if it has fields. An input `is_unknown` if the feed has not confirmed it."""

    partition: int
    offset: int
    time_ms: int | None
    key: bytes | None
    value: bytes | None
    ids: list[str]
    is_unknown: bool = False


def table_file(run: Path, number: int) -> Path:
    """`number` is the index in `AppSpec.tables`."""
    return run / "history" / "tables" / f"{number}.parquet"


def batch_of(rows: list[TableRow]) -> pa.RecordBatch:
    columns = zip(*rows, strict=True) if rows else [()] * len(TABLE_SCHEMA)
    return pa.record_batch(list(map(list, columns)), schema=TABLE_SCHEMA)


def state_batches(partition: int, values: pa.Array, ids: pa.Array) -> list[pa.RecordBatch]:
    """Return rows without a key or a time, whose offsets count from 0."""
    size = len(values)
    columns = [
        pa.repeat(partition, size),
        pa.array(np.arange(size)),
        pa.nulls(size),
        pa.nulls(size),
        values,
        ids,
        pa.array(np.zeros(size, bool)),
    ]
    batches: list[pa.RecordBatch] = (
        pa.table(columns, TABLE_SCHEMA.names).cast(TABLE_SCHEMA).to_batches()
    )
    return batches


def batches_of(rows: Iterable[TableRow]) -> Iterator[pa.RecordBatch]:
    """Return batches that are bounded in rows and in bytes."""
    some, size = [], 0
    for row in rows:
        some.append(row)
        size += len(row.key or b"") + len(row.value or b"")
        if size >= BATCH_BYTES or len(some) >= _BATCH_ROWS:
            yield batch_of(some)
            some, size = [], 0
    if some:
        yield batch_of(some)


class TableFile:
    """A table that grows. Its batches wait in a temporary file, since they may exceed memory."""

    def __init__(self, file: Path) -> None:
        file.parent.mkdir(parents=True, exist_ok=True)
        self._file, self._frames = file, TemporaryFile(dir=file.parent)  # noqa: SIM115 (closed with this object)
        weakref.finalize(self, self._frames.close)
        self._ends = [0]

    def __len__(self) -> int:
        """Return the number of batches."""
        return len(self._ends) - 1

    def append(self, batch: pa.RecordBatch) -> None:
        self._frames.seek(self._ends[-1])
        with pa.ipc.new_stream(self._frames, TABLE_SCHEMA, options=_COMPRESSED) as stream:
            stream.write_batch(batch)
        self._ends.append(self._frames.tell())

    def truncate(self, batches: int) -> None:
        del self._ends[batches + 1 :]

    def write(self) -> None:
        """Replace the Parquet file."""
        writer = RowGroupWriter(self._file, TABLE_SCHEMA)
        for start, end in pairwise(self._ends):
            self._frames.seek(start)
            writer.add(pa.ipc.open_stream(self._frames.read(end - start)).read_next_batch())
        writer.publish()
