"""Scratch Parquet files of integer columns, through which tasks pass records to later tasks."""

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager

import pyarrow as pa

from verifiers.facts.cycles.arrays import Longs
from verifiers.spark import storage


@contextmanager
def long_writer(path: str, names: Sequence[str]) -> Iterator[Callable[..., None]]:
    """Provide a function that writes its arguments, one array per name, as one row group."""
    schema = pa.schema([pa.field(name, pa.int64(), nullable=False) for name in names])
    options = {"use_dictionary": False, "column_encoding": "DELTA_BINARY_PACKED"}
    with storage.parquet_writer(path, schema, compression="none", **options) as writer:

        def write(*columns: Longs) -> None:
            table = pa.Table.from_arrays([*map(pa.array, columns)], schema=schema)
            # pyarrow also limits a row group to 64 Mi rows, which no task could hold.
            writer.write_table(table, row_group_size=max(len(table), 1))

        yield write


def read_longs(path: str, row_groups: Sequence[int] = (0,)) -> list[Longs]:
    with storage.open_parquet(path) as file:
        return [column.to_numpy() for column in file.read_row_groups(row_groups).columns]
