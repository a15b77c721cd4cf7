"""Turns the values of a run into the input records of a program, and back."""

import json
import re
import struct
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass
from datetime import UTC, datetime
from functools import cached_property
from typing import Literal

from harness.app_records import templates
from harness.app_records.placement import partition_of
from harness.app_records.schema import load_schema
from harness.core.app.event_clock import EventClock
from harness.core.app.formats import AppFormats
from harness.core.app.model import (
    INPUT_HEADER,
    input_mark,
    key_of,
    value_of_mark,
    values_of_ids,
)
from harness.core.errors import UsageError
from harness.core.op import sequence_of
from harness.core.secrets.commands import with_passwords

NO_KEY = "none"
BINARY_NUMBER = re.compile(r"(int32|int64|double):(.*)", re.DOTALL)
_LAYOUTS = {"int32": ">i", "int64": ">q", "double": ">d"}
"""As from Kafka's IntegerSerializer, LongSerializer and DoubleSerializer."""


@dataclass(frozen=True, slots=True, kw_only=True)
class InputRecord:
    """`text` is the filled template, before a schema has encoded it as `value`.

    `time_ms` is its event time, or 0, for which a producer takes the current time.
    """

    key: bytes | None
    value: bytes
    headers: Mapping[str, bytes]
    text: bytes
    time_ms: int = 0


class Renderer:
    """The records of one topic or feed. Raises UsageError for a template that does not fit."""

    def __init__(self, formats: AppFormats, topic: str, run_id: str) -> None:
        self._formats, self._topic, self._run_id = formats, topic, run_id
        self._format, self.clock = formats.inputs[topic], formats.clock
        self._forms = templates.placeholders_in(*self._format.templates) & set(templates.ID_FORMS)
        self._headers = {name: with_passwords(text) for name, text in self._format.headers.items()}
        record = self._format.record
        in_record = templates.placeholders_in(record)
        self._is_marked = in_record.isdisjoint(("id", "uuid"))
        may_vary = templates.is_function(record) or in_record - {"key", *templates.ID_FORMS}
        self._is_repeatable = not may_vary and topic not in formats.schemas

    def __call__(self, value: int) -> InputRecord:
        own, texts, seed = self._format, self._texts(value), f"{self._formats.seed} {value}"
        if templates.is_function(own.record):
            text = self._function(str(texts["id"]), str(texts["key"]))
        else:
            text = templates.fill(own.record, texts, seed).encode()
        content = text
        if path := self._formats.schemas.get(self._topic):
            prefix = bytes.fromhex(self._formats.prefixes.get(self._topic, ""))
            content = prefix + load_schema(path).encode(text)
        elif own.record.startswith("double:") and self._is_marked:
            content = _field(own.record, texts, seed)
        headers = {name: _field(text, texts, seed) for name, text in self._headers.items()}
        if self._is_marked:
            headers[INPUT_HEADER] = input_mark(value)
        key = None if own.key == NO_KEY else _field(own.key, texts, seed)
        if key is not None and (path := self._formats.key_schemas.get(self._topic)):
            prefix = bytes.fromhex(self._formats.key_prefixes.get(self._topic, ""))
            key = prefix + _encoded_key(key, path)
        time_ms = self.clock.time_ms(sequence_of(value)) if self.clock else 0
        return InputRecord(key=key, value=content, headers=headers, text=text, time_ms=time_ms)

    def partition_of(self, key: bytes | None, value: int, partitions: int) -> int:
        return partition_of(key, value, partitions, self._formats.partitioner)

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
        event_ms = (self.clock or EventClock()).time_ms(sequence_of(value))
        return {
            "key": key_of(value),
            "now": _iso(now),
            "now_ms": int(now.timestamp() * 1000),
            "event_time": _iso(datetime.fromtimestamp(event_ms / 1000, UTC)),
            "event_time_ms": event_ms,
            **{n: templates.id_as(n, run_id, value, producers) for n in self._forms},
        }


def _iso(moment: datetime) -> str:
    return moment.isoformat(timespec="milliseconds").replace("+00:00", "Z")


def _encoded_key(text: bytes, path: str) -> bytes:
    """A key of the type string needs no quotes."""
    schema = load_schema(path)
    with suppress(UsageError, ValueError):
        return schema.encode(text)
    is_json = templates.LIKE_JSON.match(text.decode())
    return schema.encode(text if is_json else json.dumps(text.decode()).encode())


def _field(template: str, texts: Mapping[str, object], seed: str) -> bytes:
    """Return a key or header, which may be a binary number."""
    text = templates.fill(template, texts, seed)
    if not (binary := BINARY_NUMBER.fullmatch(text)):
        return text.encode()
    kind, digits = binary.groups()
    try:
        return struct.pack(_LAYOUTS[kind], float(digits) if kind == "double" else int(digits))
    except (ValueError, struct.error) as error:
        what = "a number" if kind == "double" else f"an integer of {kind[3:]} bits"
        raise UsageError(f"{template} does not give {what}: use {{key}} or {{number}}.") from error
