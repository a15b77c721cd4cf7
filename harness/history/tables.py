"""history/tables: the inputs and outputs that a user's queries read, in one Parquet file each."""

import os
from pathlib import Path
from typing import NamedTuple

import numpy as np
import pyarrow as pa
import pyarrow.parquet as pq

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
        pa.repeat(partition, size), pa.array(np.arange(size)), pa.nulls(size), pa.nulls(size),
        values, ids, pa.array(np.zeros(size, bool)),
    ]  # fmt: skip
    batches: list[pa.RecordBatch] = (
        pa.table(columns, TABLE_SCHEMA.names).cast(TABLE_SCHEMA).to_batches()
    )
    return batches


def write_table(file: Path, batches: list[pa.RecordBatch]) -> None:
    file.parent.mkdir(parents=True, exist_ok=True)
    draft, table = (
        file.with_name(f".{file.name}.draft"),
        pa.Table.from_batches(batches, TABLE_SCHEMA),
    )
    pq.write_table(table, draft, compression="zstd", row_group_size=500_000)
    os.replace(draft, file)
