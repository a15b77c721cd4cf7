"""Decode requests and responses, and build error responses (kafka.apache.org/protocol).

A layout lists fields as `name:type@versions=value`, and an array of structures as `name[ … ]`.
The error codes are `error` and, for a whole request or group, `top`. A structure with an error
takes the values after `=`, where nothing means empty. Tagged fields are dropped.
"""

import re
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any, NamedTuple

from fault_agent.proxy.fields import Reader

Message = dict[str, Any]
"""The bytes of each field by name; None for null, and a list of messages for an array."""

_SIZES = {"i8": 1, "i16": 2, "i32": 4, "i64": 8, "uuid": 16}
_LENGTHS = {"str": (2, 1), "bytes": (4, 1), "ints": (4, 4)}
"""The size of the length before compact fields, and the size of an element."""
_FIELD = re.compile(r"(\w+)(?::(\w+))?(?:@(\d*)(?:-(\d+))?)?(?:=(-?\w*))?\[?")


class _Field(NamedTuple):
    name: str
    type: str
    versions: range
    on_error: str | None
    children: tuple["_Field", ...]


def _parse(tokens: Iterator[str]) -> Iterator[_Field]:
    for token in tokens:
        if (match := _FIELD.fullmatch(token)) is None:
            return
        name, kind, first, last, on_error = match.groups()
        versions = range(int(first or 0), int(last or 99) + 1)
        yield _Field(name, kind, versions, on_error, () if kind else tuple(_parse(tokens)))


@dataclass(frozen=True, slots=True)
class Layout:
    """`request` may end after the last field that matters. Later versions are left alone."""

    first_flexible: int
    last_version: int
    request: str
    response: str

    def read_request(self, frame: bytes) -> Message:
        """Raises EOFError if the frame does not fit the layout."""
        body = Reader(frame, self.first_flexible)
        return _decode(_fields(self.request), body)

    def read_response(self, frame: bytes, version: int) -> Message:
        body = Reader(frame, self.first_flexible, response_to=version)
        return _decode(_fields(self.response), body)

    def response_body(self, source: Message, version: int, errors: dict[str, int]) -> bytes | None:
        """Return all that follows the correlation id; None if nothing could take an error.

        `source` is the request or the real response, and `errors` has the code by field name.
        """
        writer = _Writer(version, errors, is_flexible=version >= self.first_flexible)
        body = writer.tags + writer.structure(_fields(self.response), source)
        return body if writer.has_failed else None


def has_error(message: Message) -> bool:
    return any(
        any(map(has_error, value)) if isinstance(value, list) else any(value)
        for name, value in message.items()
        if isinstance(value, list) or name in ("error", "top")
    )


_PARSED: dict[str, tuple[_Field, ...]] = {}


def _fields(text: str) -> tuple[_Field, ...]:
    return _PARSED.get(text) or _PARSED.setdefault(text, tuple(_parse(iter(text.split()))))


def _decode(fields: tuple[_Field, ...], body: Reader) -> Message:
    message: Message = {}
    for name, kind, versions, _, children in fields:
        if body.version not in versions:
            continue
        if children:
            message[name] = []
            for _ in range(body.length()):
                message[name].append(_decode(children, body))
                body.skip_tags()
        elif kind in _SIZES:
            message[name] = body.take(_SIZES[kind])
        else:
            length = body.length(_LENGTHS[kind][0])
            message[name] = None if length < 0 else body.take(length * _LENGTHS[kind][1])
    return message


class _Writer:
    def __init__(self, version: int, errors: dict[str, int], *, is_flexible: bool) -> None:
        self._version, self._is_flexible, self._errors = version, is_flexible, errors
        self.tags = b"\0" * is_flexible
        self.has_failed = False

    def structure(self, fields: tuple[_Field, ...], message: Message) -> bytes:
        """A `code` in the message overrides the error for that structure."""
        present = [field for field in fields if self._version in field.versions]
        is_failed = any(field.name in self._errors for field in present)
        self.has_failed |= is_failed
        parts = []
        for name, kind, _, on_error, children in present:
            value = message.get(name, b"")
            if name in self._errors:
                value = message.get("code", self._errors[name]).to_bytes(2, signed=True)
            elif on_error is not None and (is_failed or name not in message):
                number = int(on_error or 0) if kind in _SIZES else None
                value = None if on_error == "null" else b""
                value = value if number is None else number.to_bytes(_SIZES[kind], signed=True)
            if children:
                parts += [
                    self._length(len(value), 4),
                    *(self.structure(children, m) for m in value),
                ]
            elif kind in _SIZES:
                parts.append(value or bytes(_SIZES[kind]))
            else:
                size, unit = _LENGTHS[kind]
                parts += [self._length(-1 if value is None else len(value) // unit, size), value]
        return b"".join(filter(None, parts)) + self.tags

    def _length(self, length: int, size: int) -> bytes:
        if not self._is_flexible:
            return length.to_bytes(size, signed=True)
        rest, varint = length + 1, b""
        while rest >= 0x80:
            rest, varint = rest >> 7, varint + bytes([rest & 0x7F | 0x80])
        return varint + bytes([rest])
