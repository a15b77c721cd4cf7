"""Finds the ids of a run in the outputs of a program."""

from collections.abc import Iterable, Iterator
from contextlib import suppress
from typing import Any

from harness.app_records.numbers import NUMBER_FORMS, integers_in
from harness.app_records.registry import Registry, is_framed
from harness.app_records.schema import Undecodable, load_schema, schema_module
from harness.app_records.templates import placeholders_in
from harness.core.app.formats import AppFormats
from harness.core.app.model import values_of_ids

_MAX_LOOKALIKES = 8
"""About one in 283 passes the checksum, so only a few are tolerated."""


class IdFinder:
    """`forms` are the placeholders of the numbers that the inputs have. No others are found."""

    def __init__(self, formats: AppFormats, run_id: str) -> None:
        self._formats, self.run_id = formats, run_id
        used = placeholders_in(*(t for each in formats.inputs.values() for t in each.templates))
        self.forms = sorted(used & set(NUMBER_FORMS))
        self._registry = Registry(formats.registry) if formats.registry and self.forms else None
        self._lookalikes: set[int] = set()

    @property
    def doubt(self) -> str:
        """Why `{number}` is unsafe for the outputs so far; empty if it is not."""
        if len(self._lookalikes) < _MAX_LOOKALIKES:
            return ""
        return (
            f"The output has other numbers that look like a {{number}}, such as "
            f"{min(self._lookalikes)}. Use {{number64}}, {{uuid}} or {{id}} instead, or leave them "
            "out of the dump."
        )

    def in_text(self, text: bytes) -> list[int]:
        """Return the distinct values whose ids are in a line."""
        values = values_of_ids(text, self.run_id)
        if self.forms:
            values += self._of_numbers(integers_in(text))
        return list(dict.fromkeys(values))

    def in_record(self, message: Any) -> list[int]:  # noqa: ANN401 (the client's type)
        """Return the distinct values in the key, value or headers of a consumed record."""
        key, value = message.key() or b"", message.value() or b""
        parts = [key, value, *(content or b"" for _, content in message.headers() or ())]
        if not self.forms:
            return self.in_text(b"\0".join(parts))
        decoded = []
        with suppress(Undecodable):
            decoded.append(self._registry and self._registry.decode(key, is_key=True))
        with suppress(Undecodable):
            decoded.append(self._decode(message))
        # Four letters can have the bits of an id, so binary integers are the last resort.
        binary = (int.from_bytes(part) for part in parts if len(part) in (4, 8))
        return self.in_fields([parts, decoded]) or list(dict.fromkeys(self._of_numbers(binary)))

    def in_fields(self, record: object) -> list[int]:
        """Return the distinct values in a result of `Schema.decode`."""
        return self.in_text(b"\0".join(_texts(record)))

    def _decode(self, message: Any) -> object:  # noqa: ANN401 (as above)
        value, schemas = message.value() or b"", self._formats.schemas
        if self._registry and is_framed(value):
            return self._registry.decode(value)
        if path := schemas.get(message.topic()):
            return load_schema(path).decode(value)
        is_protobuf = any(load_schema(path).source.kind == "PROTOBUF" for path in schemas.values())
        return schema_module("protobuf").fields_of(value) if is_protobuf else None

    def _of_numbers(self, numbers: Iterable[int]) -> list[int]:
        values = []
        for number in numbers:
            for name in (name for name in self.forms if number in NUMBER_FORMS[name].span):
                value = NUMBER_FORMS[name].value_of(number, self.run_id, self._formats.producers)
                if value is not None:
                    values.append(value)
                elif name == "number" and not self.doubt:
                    self._lookalikes.add(number)
        return values


def _texts(value: object) -> Iterator[bytes]:
    if isinstance(value, bytes):
        yield value
    elif isinstance(value, dict | list):
        for part in (*value, *value.values()) if isinstance(value, dict) else value:
            yield from _texts(part)
    else:
        # A double holds an id exactly, and Protobuf's Struct has no other numbers.
        is_whole = isinstance(value, float) and value.is_integer()
        yield (f"{value:.0f}" if is_whole else str(value)).encode(errors="replace")
