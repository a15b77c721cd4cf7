"""The files and size of a sealed history, read from its Parquet footers."""

from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import pyarrow.compute as pc
import pyarrow.parquet as pq

from harness.core.errors import HistoryUnreadable
from harness.core.support.input_limits import decode_json
from harness.history.seal import INVENTORY
from harness.journals.clients import settings_files
from harness.journals.parsing import as_unreadable
from verifiers.run_folder.large_files import LargeFiles
from verifiers.run_folder.schema import HISTORY_SCHEMAS, OPTIONAL_COLUMNS
from verifiers.spark import storage

Files = Mapping[str, Sequence[str]]
"""The storage names of a history's Parquet files, by dataset."""


@dataclass(frozen=True, slots=True, kw_only=True)
class SealedHistory:
    """A sealed history whose files all have valid footers.

    `rows_by_file` is keyed by dataset and process. `inventory` is sealed.json (`process`, `clock`
    and `rows` for each raw file), or None if it is missing or has no row counts. `processes` is
    above every process number, including those of clients that recorded nothing.
    """

    files: Files
    rows: int
    processes: int
    rows_by_file: Mapping[tuple[str, int], int] = field(default_factory=dict)
    inventory: Mapping[str, Mapping[str, Any]] | None = None


def read_sealed(path: Path) -> SealedHistory:
    """Read the footers of a run's history, or raise HistoryUnreadable naming the bad file.

    This finds a truncated file or a missing column in milliseconds, before Spark would return nulls
    or fail.
    """
    large = LargeFiles.of(path)
    files = {
        dataset: large.within(path / "history" / dataset, ".parquet") for dataset in HISTORY_SCHEMAS
    }
    rows = 0
    by_file: dict[tuple[str, int], int] = {}
    highest = max(settings_files(path), default=-1)
    for dataset, paths in files.items():
        footers = storage.parquet_footers([*map(large.name, paths)])
        for file in paths:
            name = large.name(file)
            with unreadable_named(name):
                footer = next(footers)
                columns = footer.schema.to_arrow_schema().names
                _require_columns(name, dataset, columns)
                rows += footer.num_rows
                if file.stem.isdigit():
                    by_file[dataset, int(file.stem)] = footer.num_rows
                highest = max(highest, _highest_process(name, footer, columns.index("process")))
    return SealedHistory(
        files={dataset: [*map(large.name, paths)] for dataset, paths in files.items()},
        rows=rows,
        processes=highest + 1,
        rows_by_file=by_file,
        inventory=_inventory(path / "history" / INVENTORY),
    )


def _inventory(path: Path) -> Mapping[str, Mapping[str, Any]] | None:
    if not path.is_file():
        return None
    advice = "restore the file, or seal the raw history again"
    with as_unreadable(f"{path} is not a valid inventory", advice):
        entries = decode_json(path.read_text(encoding="utf-8"))
        return None if any(isinstance(entry, int) for entry in entries.values()) else entries


def _require_columns(file: str, dataset: str, columns: Sequence[str]) -> None:
    # The `txn` column is required only in the txn dataset.
    optional = frozenset() if dataset == "txn" else OPTIONAL_COLUMNS
    known = optional.union(columns)
    missing = [name for name in HISTORY_SCHEMAS[dataset].names if name not in known]
    if missing:
        raise HistoryUnreadable(
            f"{file} has no column {', '.join(missing)}: it was not written as "
            "docs/reference/run-folder.md says; seal the raw history again."
        )


def _highest_process(file: str, footer: pq.FileMetaData, column: int) -> int:
    groups = range(footer.num_row_groups)
    known = [footer.row_group(number).column(column).statistics for number in groups]
    if all(statistics is not None and statistics.has_min_max for statistics in known):
        return max((int(statistics.max) for statistics in known), default=-1)
    highest = pc.max(storage.read_parquet(file, ["process"])["process"]).as_py()
    return -1 if highest is None else int(highest)


@contextmanager
def unreadable_named(file: str) -> Iterator[None]:
    """Turn Arrow's error about a damaged file into HistoryUnreadable."""
    try:
        yield
    except storage.ERRORS as error:
        raise HistoryUnreadable(
            f"{file} cannot be read as Parquet ({str(error).splitlines()[0]}): "
            "restore it, or seal the raw history again."
        ) from error
