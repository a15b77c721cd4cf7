"""Decodes records, dumps and requests for the tables of `--app-expect`.

A decoded value is its content as it is stored, in JSON if it has fields, and its Python object.
"""

import csv
import json
import re
from base64 import b64encode
from collections.abc import Iterator
from contextlib import suppress
from decimal import Decimal

from harness.app_records.columns import INTEGER, NUMBER
from harness.app_records.registry import PREFIX_BYTES, Registry
from harness.app_records.schema import Undecodable, load_schema, schema_module
from harness.core.app import values_of_ids
from harness.core.app_formats import AppFormats
from harness.core.errors import UsageError

Decoded = tuple[bytes, object]

_DELIMITERS = ",\t|;"


class ValueDecoder:
    """The first value of a topic shows whether they name a schema, as an integer may seem to."""

    def __init__(self, formats: AppFormats, topic: str) -> None:
        path = formats.schemas.get(topic)
        self._schema = load_schema(path) if path else None
        self._registry = Registry(formats.registry, has_names=True) if formats.registry else None
        self._is_framed: bool | None = None

    def __call__(self, content: bytes) -> Decoded:
        if self._is_framed is not False:
            with suppress(Undecodable):
                decoded, self._is_framed = self._framed(content), True
                return _stored(decoded)
            self._is_framed = bool(self._is_framed)
        if self._schema:
            with suppress(Undecodable):
                return _stored(self._schema.decode(content))
        return plain(content)

    def _framed(self, content: bytes) -> object:
        is_prefix = len(content) >= PREFIX_BYTES and not content[0] and any(content[:PREFIX_BYTES])
        if self._registry is None or not is_prefix:
            raise Undecodable
        if self._schema and self._schema.source.kind == "PROTOBUF":
            _, message = schema_module("protobuf").split_position(content[PREFIX_BYTES:])
            return self._schema.decode(message)
        return self._registry.decode(content, is_key=not self._is_framed)


def plain(content: bytes) -> Decoded:
    """Decode a value without a schema. Only a JSON object has fields."""
    with suppress(ValueError, RecursionError):
        if content.lstrip().startswith(b"{"):
            return content, json.loads(content)
    return content, None


def _stored(decoded: object) -> Decoded:
    def as_json(value: object) -> object:
        if isinstance(value, bytes):
            return b64encode(value).decode()
        return float(value) if isinstance(value, Decimal) else str(value)

    text = decoded if isinstance(decoded, str) else json.dumps(decoded, default=as_json)
    return text.encode(errors="replace"), decoded


def request_row(line: bytes) -> tuple[bytes, Decoded]:
    """Return the method and path of a request in the endpoint's log, and its JSON body."""
    bodies = (plain(line[start.start() :]) for start in re.finditer(rb"\{", line))
    body = next((each for each in bodies if each[1] is not None), (line, None))
    return b" ".join(line.split(b" ", 2)[:2]), body


def dump_rows(content: bytes) -> list[Decoded]:
    """Decode JSON lines, a JSON array or CSV, or raise UsageError."""
    lines = [line for line in content.splitlines() if line.strip()]
    if all(line.lstrip().startswith(b"{") for line in lines):
        return list(map(plain, lines))
    with suppress(ValueError, RecursionError):
        if isinstance(array := json.loads(content), list):
            return list(map(_stored, array))
    try:
        return list(map(_stored, _csv_rows(content.decode("utf-8-sig", errors="replace"))))
    except csv.Error as error:
        raise UsageError(f"The dump is neither JSON lines nor CSV: {error}.") from error


def _csv_rows(text: str) -> Iterator[dict[str, object]]:
    """A first row with a number, an id or an empty cell is no header: the names are c1, c2, …."""
    lines = text.lstrip("\r\n").splitlines(keepends=True)
    rows = [row for row in csv.reader(lines, delimiter=max(_DELIMITERS, key=lines[0].count)) if row]
    names = [f"c{number}" for number in range(1, 1 + max(map(len, rows)))]
    first = [cell.strip().encode() for cell in rows[0]]
    if all(cell and not NUMBER.fullmatch(cell) and not values_of_ids(cell) for cell in first):
        names[: len(first)] = [cell.strip() for cell in rows.pop(0)]
    for row in rows:
        yield dict(zip(names, map(_cell, row), strict=False))


def _cell(text: str) -> object:
    if INTEGER.fullmatch(text.encode()):
        return int(text)
    return float(text) if NUMBER.fullmatch(text.encode()) else text or None
