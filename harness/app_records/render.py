"""Turns the values of a run into the input records of a program, and back."""

import re
from collections.abc import Mapping
from dataclasses import dataclass
from datetime import UTC, datetime
from functools import cached_property
from typing import Literal

from harness.app_records import templates
from harness.app_records.schema import load_schema
from harness.core.app import (
    INPUT_HEADER,
    input_mark,
    key_of,
    value_of_mark,
    values_of_ids,
)
from harness.core.app_formats import AppFormats
from harness.core.command_secrets import with_passwords
from harness.core.errors import UsageError

NO_KEY = "none"
BINARY_INTEGER = re.compile(r"int(32|64):(.*)", re.DOTALL)


@dataclass(frozen=True, slots=True, kw_only=True)
class InputRecord:
    """`text` is the filled template, before a schema has encoded it as `value`."""

    key: bytes | None
    value: bytes
    headers: Mapping[str, bytes]
    text: bytes


class Renderer:
    """The records of one topic or feed. Raises UsageError for a template that does not fit."""

    def __init__(self, formats: AppFormats, topic: str, run_id: str) -> None:
        self._formats, self._topic, self._run_id = formats, topic, run_id
        self._format = formats.inputs[topic]
        self._forms = templates.placeholders_in(*self._format.templates) & set(templates.ID_FORMS)
        self._headers = {name: with_passwords(text) for name, text in self._format.headers.items()}
        record = self._format.record
        in_record = templates.placeholders_in(record)
        self._is_marked = in_record.isdisjoint(("id", "uuid"))
        may_vary = templates.is_function(record) or not in_record.isdisjoint(templates.TIMES)
        self._is_repeatable = not may_vary and topic not in formats.schemas

    def __call__(self, value: int) -> InputRecord:
        own, texts = self._format, self._texts(value)
        if templates.is_function(own.record):
            text = self._function(str(texts["id"]), str(texts["key"]))
        else:
            text = templates.fill(own.record, texts).encode()
        content = text
        if path := self._formats.schemas.get(self._topic):
            prefix = bytes.fromhex(self._formats.prefixes.get(self._topic, ""))
            content = prefix + load_schema(path).encode(text)
        headers = {name: _field(template, texts) for name, template in self._headers.items()}
        if self._is_marked:
            headers[INPUT_HEADER] = input_mark(value)
        key = None if own.key == NO_KEY else _field(own.key, texts)
        return InputRecord(key=key, value=content, headers=headers, text=text)

    def decode(
        self, payload: bytes | None, _topic: str
    ) -> tuple[int | None, Literal["run", "format", "checksum"] | None]:
        """Return the value of a consumed input, given its INPUT_HEADER or else its content."""
        if (marked := value_of_mark(payload)) is not None:
            return marked, None
        values = values_of_ids(payload or b"", self._run_id)
        if not values:
            return None, "run" if values_of_ids(payload or b"") else "format"
        is_changed = self._is_repeatable and self(values[0]).value != payload
        return values[0], "checksum" if is_changed else None

    @cached_property
    def _function(self) -> templates.Encode:
        return templates.load_function(self._format.record)

    def _texts(self, value: int) -> dict[str, object]:
        run_id, producers, now = self._run_id, self._formats.producers, datetime.now(UTC)
        return {
            "key": key_of(value),
            "now": now.isoformat(timespec="milliseconds").replace("+00:00", "Z"),
            "now_ms": int(now.timestamp() * 1000),
            **{n: templates.id_as(n, run_id, value, producers) for n in self._forms},
        }


def _field(template: str, texts: Mapping[str, object]) -> bytes:
    """Return a key or header. An integer is big-endian, as from Kafka's IntegerSerializer."""
    text = templates.fill(template, texts)
    if not (binary := BINARY_INTEGER.fullmatch(text)):
        return text.encode()
    try:
        return int(binary[2]).to_bytes(int(binary[1]) // 8, signed=True)
    except (ValueError, OverflowError) as error:
        raise UsageError(
            f"{template} does not give an integer of {binary[1]} bits: use {{key}} or {{number}}."
        ) from error
