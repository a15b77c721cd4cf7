"""A copy of a stored run for one injection to change.

The copy is a tree of symbolic links. Only changed files are written, and the run is left intact.
"""

import json
import os
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any, TypeVar, Unpack

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc
import pyarrow.parquet as pq

from harness.core.support.grouping import by_key
from harness.history.seal import INVENTORY
from harness.journals.files import JsonFile, LinesFile
from harness.journals.final_read import ENDS, FinalReadRange
from harness.journals.parsing import parse
from harness.journals.records import as_json
from harness.journals.run_dir import RunFields
from verifiers.facts.replicas.segments import read_headers
from verifiers.run_folder.folder import TopicPartition
from verifiers.self_test.run_contents import Flags, NotInjectable, RunContents

_R = TypeVar("_R")

_OUTPUT = frozenset(
    {
        "anomalies",
        "replicas",
        "lanes.json",
        "verdict.json",
        "report.html",
        "junit.xml",
        "summary.md",
        "spells.jsonl",
        "claim.json",
    }
)
"""The output of verification, which a copy starts without."""


def copy_run(source: Path, target: Path, *, raw: bool) -> None:
    """Link all evidence of the run at the absolute path `source` into `target`.

    With `raw`, the raw history is included, and the copy can be sealed again.
    """
    for folder, folders, files in os.walk(source):
        here = Path(folder)
        below = here.relative_to(source)
        if here == source:
            folders[:] = [name for name in folders if name not in _OUTPUT]
            files = [f for f in files if f not in _OUTPUT and not f.startswith("crash-")]
        if below == Path("history") and not raw:
            folders[:] = [name for name in folders if name != "raw"]
        (target / below).mkdir(parents=True, exist_ok=True)
        for name in files:
            if not name.startswith(".") and not name.endswith(".draft"):
                (target / below / name).symlink_to((here / name).resolve())


class RunCopy:
    """One copy of a run. Changes to its history are written by `finish`."""

    def __init__(self, path: Path, contents: RunContents) -> None:
        self.path = path
        self.contents = contents
        self._dropped: dict[str, Flags] = {}
        self._put: dict[str, list[tuple[Flags, dict[str, Any]]]] = {}
        self._added: dict[str, list[dict[str, Any]]] = {}

    # -- the history -------------------------------------------------------------------------------

    def drop(self, dataset: str, rows: Flags) -> None:
        self._dropped[dataset] = self._dropped.get(dataset, np.zeros_like(rows)) | rows

    def drop_row(self, dataset: str, row: int) -> None:
        self.drop(dataset, np.arange(self.contents.rows(dataset).table.num_rows) == row)

    def put(self, dataset: str, rows: Flags, **values: Any) -> None:  # noqa: ANN401  (cells)
        """Replace the values of columns in the rows for which `rows` is true."""
        self._put.setdefault(dataset, []).append((rows, values))

    def add(self, dataset: str, **columns: Any) -> None:  # noqa: ANN401  (cells)
        """Append a row to its process's file. Omitted columns are null."""
        self._added.setdefault(dataset, []).append(columns)

    def finish(self) -> None:
        """Write the changed history files, one per process and dataset."""
        for dataset in {*self._dropped, *self._put, *self._added}:
            rows = self.contents.rows(dataset)
            table, processes = rows.table, rows.numbers("process")
            dropped = self._dropped.get(dataset, np.zeros(table.num_rows, dtype=np.bool_))
            added = by_key(self._added.get(dataset, ()), lambda row: int(row["process"]))
            changed = {*processes[dropped].tolist(), *added}
            for mask, values in self._put.get(dataset, ()):
                changed.update(processes[mask].tolist())
                table = _with_values(table, mask, values)
            for process in changed:
                kept = table.filter(pa.array((processes == process) & ~dropped))
                new = pa.Table.from_pylist(added.get(process, []), schema=table.schema)
                written = pa.concat_tables([kept, new])
                self._write_table(f"history/{dataset}/{process}.parquet", written)
                self._note_rows(dataset, process, written.num_rows)

    def _write_table(self, name: str, table: pa.Table) -> None:
        path = self.path / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.unlink(missing_ok=True)
        pq.write_table(table, path)

    def _note_rows(self, dataset: str, process: int, rows: int) -> None:
        """Update the inventory, so that the change appears to predate sealing.

        A new client takes the clock of the existing ones, which is None in older runs.
        """
        if not (self.path / "history" / INVENTORY).is_file():
            return

        def updated(entries: dict[str, Any]) -> dict[str, Any]:
            if not any(isinstance(entry, int) for entry in entries.values()):
                clock = next((entry["clock"] for entry in entries.values()), None)
                entry = entries.setdefault(
                    f"process-{process}.arrows",
                    {"bytes": 0, "process": process, "clock": clock, "rows": {}},
                )
                entry["rows"][dataset] = rows
            return entries

        self.edit_json(f"history/{INVENTORY}", updated)

    def remove_last_row(self, name: str) -> None:
        """Remove the last row of a Parquet file without updating the inventory."""
        table = pq.read_table(self.path / name)
        self._write_table(name, table.slice(0, table.num_rows - 1))

    def append_rows(self, name: str, rows: Sequence[Mapping[str, object]]) -> None:
        """Add rows to a Parquet file that is not in the inventory."""
        table = pq.read_table(self.path / name)
        self._write_table(name, pa.concat_tables([table, pa.Table.from_pylist(rows, table.schema)]))

    # -- everything else ---------------------------------------------------------------------------

    def write(self, name: str, content: bytes) -> None:
        path = self.path / name
        # It may be a link to the run's own file.
        path.unlink(missing_ok=True)
        path.write_bytes(content)

    def edit_bytes(self, name: str, edit: Callable[[bytes], bytes]) -> None:
        """Rewrite a file. Raises NotInjectable if it is missing, as in a run that ended early."""
        path = self.path / name
        if not path.is_file():
            raise NotInjectable(f"the run has no {name}")
        self.write(name, edit(path.read_bytes()))

    def edit_batch(
        self, segment: str, batch: Mapping[str, Any], edit: Callable[[bytes], bytes]
    ) -> None:
        """Rewrite the bytes of one batch, given as a row of HEADERS."""
        begin, end = batch["position"], batch["position"] + batch["size"]
        self.edit_bytes(segment, lambda old: old[:begin] + edit(old[begin:end]) + old[end:])

    def edit_json(self, name: str, edit: Callable[[Any], Any]) -> None:
        self.edit_bytes(name, lambda old: json.dumps(edit(json.loads(old))).encode())

    def edit_run(self, **fields: Unpack[RunFields]) -> None:
        self.edit_json("run.json", lambda old: {**old, **as_json(fields)})

    def edit_record(self, file: JsonFile[_R], edit: Callable[[_R], _R]) -> None:
        self.edit_json(file.name, lambda old: as_json(edit(parse(file.type, old))))

    def edit_end(
        self, tp: TopicPartition, edit: Callable[[FinalReadRange], FinalReadRange]
    ) -> None:
        """Change how far the final read of a partition got."""
        self.edit_record(
            ENDS, lambda ends: tuple(edit(e) if (e.topic, e.partition) == tp else e for e in ends)
        )

    def edit_lines(
        self, file: LinesFile[_R] | str, edit: Callable[[list[_R]], Iterable[_R]]
    ) -> None:
        """Rewrite a journal's records. For a file name, the records are JSON objects."""
        if isinstance(file, str):
            file = LinesFile[Any](file, "a JSON object", (dict,))
        self.edit_bytes(file.name, lambda _: _as_lines(edit(file.read(self.path))))

    def keep_lines(self, file: LinesFile[_R] | str, is_kept: Callable[[_R], bool]) -> None:
        self.edit_lines(file, lambda lines: filter(is_kept, lines))

    def add_lines(self, file: LinesFile[_R] | str, added: Sequence[_R]) -> None:
        self.edit_lines(file, lambda lines: [*lines, *added])


def _as_lines(records: Iterable[object]) -> bytes:
    return "".join(json.dumps(as_json(record)) + "\n" for record in records).encode()


def batches_in(segment: Path) -> Iterator[dict[str, Any]]:
    """Yield the batches of a segment, and any invalid bytes, as rows of HEADERS."""
    for rows in read_headers(segment):
        yield from rows.to_pylist()


def _with_values(table: pa.Table, mask: Flags, values: Mapping[str, Any]) -> pa.Table:
    for name, value in values.items():
        at = table.schema.get_field_index(name)
        field = table.schema.field(at)
        cells = pc.if_else(pa.array(mask), pa.scalar(value, field.type), table.column(at))
        table = table.set_column(at, field, cells)
    return table
