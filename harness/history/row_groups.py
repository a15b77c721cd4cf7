"""Writes Parquet files whose row groups are small enough for the writer's and Spark's memory."""

import os
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pyarrow as pa
import pyarrow.parquet as pq

BATCH_BYTES = 16 << 20
"""The keys and values in a row group, or in any other batch of records that is held in memory."""
ROW_GROUP_ROWS = 1_000_000


class RowGroupWriter:
    """A Parquet file that is moved into place only when it is complete."""

    def __init__(self, path: Path, schema: pa.Schema, **options: Any) -> None:  # noqa: ANN401 (pyarrow's own)
        self._path, self._schema = path, schema
        # Spark and pyarrow ignore names that begin with a dot.
        self._draft = path.with_name(f".{path.name}.draft")
        self._batches: list[pa.RecordBatch] = []
        self._rows = self._bytes = 0
        self._writer = pq.ParquetWriter(self._draft, schema, compression="zstd", **options)

    def add(self, batch: pa.RecordBatch) -> None:
        for part in _parts(batch):
            self._batches.append(part)
            self._rows += part.num_rows
            self._bytes += _content_bytes(part)
            if self._rows >= ROW_GROUP_ROWS or self._bytes >= BATCH_BYTES:
                self._spill()

    def publish(self) -> None:
        self._spill()
        self._writer.close()
        os.replace(self._draft, self._path)

    def discard(self) -> None:
        self._draft.unlink(missing_ok=True)
        self._writer.close()

    def _spill(self) -> None:
        if self._batches:
            table = pa.Table.from_batches(self._batches, schema=self._schema)
            self._writer.write_table(table, row_group_size=ROW_GROUP_ROWS)
            self._batches.clear()
            self._rows = self._bytes = 0


def _content_bytes(batch: pa.RecordBatch) -> int:
    return sum(column.nbytes for column in batch.columns if column.type == pa.binary())


def _parts(batch: pa.RecordBatch) -> Iterator[pa.RecordBatch]:
    if batch.num_rows < 2 or _content_bytes(batch) <= BATCH_BYTES:
        yield batch
    else:
        yield from _parts(batch.slice(0, batch.num_rows // 2))
        yield from _parts(batch.slice(batch.num_rows // 2))
