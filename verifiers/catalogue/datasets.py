"""Streams the Parquet datasets of a run on the driver, from local or remote storage."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import pyarrow as pa
import pyarrow.compute as pc

from harness.journals.verdict import ViolationExample
from verifiers.run_folder.large_files import LargeFiles
from verifiers.spark import storage

_ROWS_AT_ONCE = 65_536
_PLACE_COLUMNS = ("topic", "partition", "offset", "value", "process", "time_ns")


def read_rows(
    folder: Path, dataset: str, columns: Sequence[str], where: pc.Expression
) -> Iterator[pa.RecordBatch]:
    """Yield the matching rows of a dataset, such as `history/txn`; none if it does not exist."""
    # The output for a remote run is in its local folder until it is uploaded, unless the workers of
    # a Spark cluster wrote it.
    is_local = any((folder / dataset).glob("*.parquet"))
    name = storage.join(str(folder) if is_local else LargeFiles.of(folder).home, dataset)
    with storage.reachable(name):
        files = storage.files_below(name) if storage.kind_of(name) == "folder" else {}
        for file in files:
            if not file.endswith(".parquet") or file.startswith((".", "_")):
                continue
            with storage.open_parquet(storage.join(name, file)) as content:
                for batch in content.iter_batches(_ROWS_AT_ONCE, columns=list(columns)):
                    if (matching := batch.filter(where)).num_rows:
                        yield matching


def read_violations(folder: Path, anomaly: str, kind: str) -> Iterator[ViolationExample]:
    """Yield every violation of one kind in `anomalies/`; "" means no kind."""
    of_kind = pc.field("kind") == kind if kind else pc.field("kind").is_null()
    columns = ("anomaly", "kind", "detail", *_PLACE_COLUMNS)
    for batch in read_rows(
        folder, "anomalies", columns, (pc.field("anomaly") == anomaly) & of_kind
    ):
        details = _DetailColumns(batch["detail"])
        places = zip(*(batch[name].to_pylist() for name in _PLACE_COLUMNS), strict=True)
        for row, (topic, partition, offset, value, process, time_ns) in enumerate(places):
            yield ViolationExample(
                topic=topic,
                partition=partition,
                offset=offset,
                value=value,
                process=process,
                time_ns=time_ns,
                kind=kind or None,
                detail=_Detail(details, row),
            )


@dataclass(frozen=True, slots=True)
class _DetailColumns:
    """Converts only the keys that are requested, since converting whole maps would dominate."""

    maps: pa.MapArray
    by_key: dict[str, list[str | None]] = field(default_factory=dict)

    def column(self, key: str) -> list[str | None]:
        if key not in self.by_key:
            wanted = pa.scalar(key, self.maps.type.key_type)
            self.by_key[key] = pc.map_lookup(self.maps, wanted, "first").to_pylist()
        return self.by_key[key]


class _Detail(Mapping[str, str]):
    __slots__ = ("_columns", "_row")

    def __init__(self, columns: _DetailColumns, row: int) -> None:
        self._columns, self._row = columns, row

    def __getitem__(self, key: str) -> str:
        value = self._columns.column(key)[self._row]
        if value is None:
            raise KeyError(key)
        return value

    def get(self, key: str, default: Any = None) -> Any:  # noqa: ANN401 (as `Mapping.get`)
        value = self._columns.column(key)[self._row]
        return default if value is None else value

    def __iter__(self) -> Iterator[str]:
        return (key for key, _ in self._columns.maps[self._row].as_py())

    def __len__(self) -> int:
        return len(self._columns.maps[self._row])
