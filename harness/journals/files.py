"""Describes a file of the run folder once, for its writer and all its readers."""

from collections.abc import Iterable
from contextlib import closing
from dataclasses import dataclass
from pathlib import Path
from typing import Generic, TypeVar

from harness.core.support.input_limits import decode_json
from harness.journals.parsing import as_unreadable, parse
from harness.journals.records import as_json
from harness.journals.run_dir import Journal, canonical_json, read_lines, write_atomically

R = TypeVar("R")


@dataclass(frozen=True)
class LinesFile(Generic[R]):
    """A JSON-lines file. `name` is its path in the run folder, and `what` describes a line.

    If there are several `types` of record, the key `tag` selects one. A line with a tag that none
    of them has is skipped.
    """

    name: str
    what: str
    types: tuple[type[R], ...]
    tag: str = ""

    def open(self, run: Path) -> Journal[R]:
        """Open the file for appending."""
        return Journal(run / self.name)

    def append(self, run: Path, records: Iterable[R]) -> None:
        with closing(self.open(run)) as journal:
            for record in records:
                journal.append(record)

    def read(self, run: Path) -> list[R]:
        """Return the records, or raise HistoryUnreadable. A missing file has none."""
        return self.parse(read_lines(run / self.name), source=str(run / self.name))

    def parse(self, lines: Iterable[object], *, source: str = "") -> list[R]:
        """Return the records of lines that are JSON data, or raise HistoryUnreadable."""
        records = []
        for number, line in enumerate(lines, start=1):
            with as_unreadable(f"{source or self.name}, line {number} is not {self.what}"):
                records += self._records_of(line)
        return records

    def salvage(self, run: Path, problems: list[str] | None = None) -> list[R]:
        """Return the valid records, and add a message to `problems` if there are others."""
        path, problems = run / self.name, [] if problems is None else problems
        if not path.is_file():
            problems.append(f"{path.name}: not found, so its chart is missing.")
            return []
        records, unreadable = [], 0
        for line in path.read_text(encoding="utf-8", errors="replace").split("\n"):
            try:
                records += self._records_of(decode_json(line)) if line.strip() else []
            except ValueError:
                unreadable += 1
        if unreadable:
            were = "line was" if unreadable == 1 else "lines were"
            problems.append(f"{path.name}: {unreadable:,} unreadable {were} skipped.")
        return records

    def _records_of(self, line: object) -> list[R]:
        if not self.tag:
            return [parse(self.types[0], line)]
        if not isinstance(line, dict) or self.tag not in line:
            raise ValueError(f"{self.tag} is missing")
        return [parse(kind, line) for kind in self.types if line[self.tag] in _tags(kind, self.tag)]


def _tags(record_type: type, tag: str) -> tuple[str, ...]:
    """Return the values of the `Literal` that annotates a record's tag."""
    tags: tuple[str, ...] = record_type.__annotations__[tag].__args__
    return tags


@dataclass(frozen=True)
class JsonFile(Generic[R]):
    """A file with one JSON document. `problem` follows its path in the message if it is invalid."""

    name: str
    problem: str
    type: type[R]

    def write(self, run: Path, record: R) -> None:
        """Replace the file atomically."""
        write_atomically(run / self.name, canonical_json(as_json(record)))

    def read(self, run: Path) -> R | None:
        """Return the record, or raise HistoryUnreadable; None if there is no such file."""
        path = run / self.name
        if not path.is_file():
            return None
        with as_unreadable(f"{path} {self.problem}"):
            return parse(self.type, decode_json(path.read_text(encoding="utf-8")))
