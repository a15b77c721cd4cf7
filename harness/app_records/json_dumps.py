"""Reads a dump in JSON: one object per line, or documents that span lines."""

import json
import re
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Any, Self

from harness.app_records.bulk_dumps import Bulk, json_lines
from harness.app_records.rows import Decoded, json_documents, plain, stored

_EXTENDED: Mapping[str, Callable[[Any], object]] = {
    "$numberInt": int,
    "$numberLong": int,
    "$numberDouble": float,
    "$numberDecimal": float,
    "$oid": str,
    "$uuid": str,
    "$date": lambda at: at if isinstance(at, str) else datetime.fromtimestamp(at / 1000, UTC),
}
"""MongoDB's Extended JSON writes these values as objects with one field."""
_ODD_SPACE = re.compile(r"\n[ \r]*[^\S \r\n]|\A[ \r]*[^\S \r\n]")
"""Other white space than that of the bulk reader, at the start of a line."""


def is_json(text: str) -> bool:
    """Return whether a dump is meant as JSON. A first cell such as `[1,2]` or `[a]` is not."""
    return bool(re.match(r'\s*(\{|\[\s*(\{|\Z|\[|"[^\t]*\Z|[^\t|]*\]\s*\Z))', text))


def unique_names(names: Iterable[str]) -> list[str]:
    """Rename the second `sum` to `sum_2`. Spark ignores the case of names."""
    names = list(names)
    taken, unique = {name.lower() for name in names}, dict[str, str]()
    for name in names:
        own, number = name, 1
        while own.lower() in (unique if number == 1 else taken | set(unique)):
            own = f"{name}_{(number := number + 1)}"
        unique[own.lower()] = own
    return list(unique.values())


@dataclass(slots=True, kw_only=True)
class JsonFormat:
    """`queries` is their text. A field of Extended JSON that they name stays a field."""

    is_lines: bool
    queries: str
    _is_changed: bool = False

    @classmethod
    def of(cls, lines: Sequence[str], queries: str) -> Self:
        return cls(is_lines=plain(lines[0].encode())[1] is not None, queries=queries)

    def __str__(self) -> str:
        return "JSON lines" if self.is_lines else "JSON"

    def read(self, text: str) -> list[Decoded]:
        decoder = json.JSONDecoder(object_pairs_hook=self._object)
        if self.is_lines:
            return [self._line(line.strip(), decoder) for line in text.split("\n") if line.strip()]
        documents, rest = json_documents(text, decoder)
        rows = [row for document in documents for row in _rows(document)]
        if documents[1:] and not any(isinstance(row, dict) for row in rows):
            # Each array is a row without names.
            rows = documents
        return [
            *((stored(row)[0], None) if isinstance(row, list) else stored(row) for row in rows),
            *((line.encode(), None) for line in rest.split("\n") if line.strip()),
        ]

    def read_bulk(self, text: str) -> Bulk | None:
        """Return the same rows as `read`; None if it has to be called instead."""
        if not self.is_lines or _ODD_SPACE.search(text):
            return None
        decoder = json.JSONDecoder(object_pairs_hook=self._object)
        return json_lines(text, lambda line: self._line(line, decoder))

    def _line(self, line: str, decoder: json.JSONDecoder) -> Decoded:
        self._is_changed = False
        with suppress(ValueError, RecursionError):
            if isinstance(decoded := decoder.decode(line), dict):
                return stored(decoded) if self._is_changed else (line.encode(), decoded)
        return line.encode(), None

    def _object(self, pairs: list[tuple[str, Any]]) -> object:
        fields = dict(pairs)
        if len(fields) < len(pairs):
            self._is_changed = True
            return dict(zip(unique_names(n for n, _ in pairs), (v for _, v in pairs), strict=True))
        if len(pairs) == 1 and (name := pairs[0][0]) in _EXTENDED and name not in self.queries:
            with suppress(ValueError, TypeError, OverflowError, OSError):
                value, self._is_changed = _EXTENDED[name](fields[name]), True
                return (
                    value.isoformat().replace("+00:00", "Z")
                    if isinstance(value, datetime)
                    else value
                )
        return fields


def _rows(document: object) -> Iterator[object]:
    """Unwrap an array, ClickHouse's format JSON, and a page of Elasticsearch or OpenSearch."""
    match document:
        case list(rows) | {"meta": list(), "data": list(rows)} | {"hits": {"hits": list(rows)}}:
            yield from rows
        case _:
            yield document
