"""Decodes and encodes any message of Kafka by its definition (kafka.apache.org/protocol).

A message is a dict with the definition's field names. A UUID is 16 bytes, and records are a view of
their frame. Encoding gives a missing field its default, and ignores one that the version lacks.
Unknown tagged fields are dropped.
"""

import json
import struct
from collections.abc import Callable
from pathlib import Path
from typing import Any, cast

from harness.gateway.definitions import Definitions, Field, Side

Message = dict[str, Any]
Buffer = bytes | bytearray | memoryview

API_VERSIONS = 18

_Read = Callable[[memoryview, int], tuple[Any, int]]
"""Takes a frame and a position, and returns a value and the position after it."""
_Write = Callable[[Any, list[Buffer]], None]

_FORMATS = {
    "bool": "?", "int8": "b", "int16": "h", "uint16": "H", "int32": "i", "uint32": "I",
    "int64": "q", "float64": "d", "uuid": "16s",
}  # fmt: skip
REQUEST_HEADER = struct.Struct(">hhih")
"""API key, version, correlation id, and the length of the client id."""


class Undecodable(ValueError):
    """A frame has an unknown API or version, or does not fit its definition."""


class Codec:
    """Frames are without their size prefix. `path` has a JSON list of definitions."""

    def __init__(self, path: Path) -> None:
        self.definitions = Definitions(json.loads(path.read_bytes()))
        self._coders: dict[tuple[int, int, Side], tuple[bool, _Read, _Write]] = {}

    def decode_request(self, frame: Buffer) -> Message:
        try:
            api_key, version, _, id_bytes = REQUEST_HEADER.unpack_from(frame)
        except struct.error as error:
            raise Undecodable("The frame is shorter than a request's header.") from error
        start = REQUEST_HEADER.size + max(0, id_bytes)
        return self._decode((api_key, version, "request"), frame, start)

    def decode_response(self, api_key: int, version: int, frame: Buffer) -> Message:
        return self._decode((api_key, version, "response"), frame, 4)

    def encode_request(
        self, api_key: int, version: int, correlation_id: int, client_id: str | None, body: Message
    ) -> bytes:
        name = (client_id or "").encode(errors="surrogateescape")
        length = -1 if client_id is None else len(name)
        header = REQUEST_HEADER.pack(api_key, version, correlation_id, length) + name
        return self._encode((api_key, version, "request"), header, body)

    def encode_response(
        self, api_key: int, version: int, correlation_id: int, body: Message
    ) -> bytes:
        header = correlation_id.to_bytes(4, signed=True)
        return self._encode((api_key, version, "response"), header, body)

    def _decode(self, kind: tuple[int, int, Side], frame: Buffer, position: int) -> Message:
        has_header_tags, read, _ = self._coder(kind)
        view = memoryview(frame)
        try:
            if has_header_tags:
                position = _read_tags({}, {}, view, position)
            message, position = read(view, position)
        except (IndexError, struct.error) as error:
            raise Undecodable(f"{self._name(kind)} is truncated.") from error
        if position > len(view):
            raise Undecodable(f"{self._name(kind)} is truncated.")
        return cast(Message, message)

    def _encode(self, kind: tuple[int, int, Side], header: bytes, body: Message) -> bytes:
        has_header_tags, _, write = self._coder(kind)
        parts: list[Buffer] = [header, b"\0" * has_header_tags]
        write(body, parts)
        return b"".join(parts)

    def _coder(self, kind: tuple[int, int, Side]) -> tuple[bool, _Read, _Write]:
        if kind not in self._coders:
            try:
                message = self.definitions.message(*kind)
            except KeyError:
                raise Undecodable(f"{self._name(kind)} has no known definition.") from None
            # A client must be able to read this response before it knows any version (KIP-511).
            has_tags = message.is_flexible and (kind[0], kind[2]) != (API_VERSIONS, "response")
            self._coders[kind] = has_tags, *_structure(message)
        return self._coders[kind]

    def _name(self, kind: tuple[int, int, Side]) -> str:
        api_key, version, side = kind
        return f"A {side} of {self.definitions.names.get(api_key, f'API {api_key}')} v{version}"


def _coders(field: Field) -> tuple[_Read, _Write]:
    if field.fields is not None:
        element = _structure(field)
    else:
        element = _fixed(_FORMATS[field.type]) if field.type in _FORMATS else _sized(field)
    if field.is_array:
        return _array(field, *element)
    return _nullable(*element) if field.fields is not None and field.is_nullable else element


def _default(field: Field) -> object:
    if field.default == "null" and field.is_nullable:
        return None
    if field.is_array or field.fields is not None:
        return [] if field.is_array else {}
    if "int" in field.type:
        return int(field.default or "0", 0)
    others = {"bool": field.default == "true", "float64": 0.0, "uuid": bytes(16), "string": ""}
    return others.get(field.type, b"")


def _fixed(code: str) -> tuple[_Read, _Write]:
    layout = struct.Struct(f">{code}")
    unpack, pack, size = layout.unpack_from, layout.pack, layout.size
    return (
        lambda frame, at: (unpack(frame, at)[0], at + size),
        lambda value, parts: parts.append(pack(value)),
    )


def read_varint(frame: Buffer, at: int) -> tuple[int, int]:
    value = shift = 0
    while frame[at] & 0x80:
        value, shift, at = value | (frame[at] & 0x7F) << shift, shift + 7, at + 1
    return value | frame[at] << shift, at + 1


def varint(value: int) -> bytes:
    return bytes([value]) if value < 0x80 else bytes([value & 0x7F | 0x80]) + varint(value >> 7)


def _length(field: Field, code: str) -> tuple[_Read, _Write]:
    """A length of -1 is null. A flexible version stores it plus one, as a varint (KIP-482)."""

    def read(frame: memoryview, at: int) -> tuple[int, int]:
        value, at = read_varint(frame, at)
        return value - 1, at

    if not field.is_flexible:
        return _fixed(code)
    return read, lambda value, parts: parts.append(varint(value + 1))


def _sized(field: Field) -> tuple[_Read, _Write]:
    is_text = field.type == "string"
    read_length, write_length = _length(field, "h" if is_text else "i")

    def read(frame: memoryview, at: int) -> tuple[object, int]:
        length, at = read_length(frame, at)
        if length < 0:
            return None, at
        data = frame[at : at + length]
        return str(data, "utf-8", "surrogateescape") if is_text else data, at + length

    def write(value: str | Buffer | None, parts: list[Buffer]) -> None:
        data = value.encode(errors="surrogateescape") if isinstance(value, str) else value
        write_length(-1 if data is None else len(data), parts)
        parts.append(data or b"")

    return read, write


def _array(field: Field, read_element: _Read, write_element: _Write) -> tuple[_Read, _Write]:
    read_length, write_length = _length(field, "i")

    def read(frame: memoryview, at: int) -> tuple[list[Any] | None, int]:
        length, at = read_length(frame, at)
        if length > len(frame) - at:
            raise IndexError
        values = []
        for _ in range(length):
            value, at = read_element(frame, at)
            values.append(value)
        return None if length < 0 else values, at

    def write(values: list[Any] | None, parts: list[Buffer]) -> None:
        write_length(-1 if values is None else len(values), parts)
        for value in values or ():
            write_element(value, parts)

    return read, write


def _nullable(read_value: _Read, write_value: _Write) -> tuple[_Read, _Write]:
    def read(frame: memoryview, at: int) -> tuple[Message | None, int]:
        return (None, at + 1) if frame[at] & 0x80 else read_value(frame, at + 1)

    def write(value: Message | None, parts: list[Buffer]) -> None:
        parts.append(b"\xff" if value is None else b"\1")
        if value is not None:
            write_value(value, parts)

    return read, write


def _structure(structure: Field) -> tuple[_Read, _Write]:
    fields = [(each, *_coders(each)) for each in structure.fields or ()]
    reads = [(each.name, read) for each, read, _ in fields if each.tag is None]
    writes = [(each.name, write, _default(each)) for each, _, write in fields if each.tag is None]
    tagged = {f.tag: (f.name, read, write) for f, read, write in fields if f.tag is not None}

    def read(frame: memoryview, at: int) -> tuple[Message, int]:
        message: Message = {}
        for name, read_field in reads:
            message[name], at = read_field(frame, at)
        return message, _read_tags(tagged, message, frame, at) if structure.is_flexible else at

    def write(message: Message, parts: list[Buffer]) -> None:
        for name, write_field, default in writes:
            write_field(message.get(name, default), parts)
        if structure.is_flexible:
            present = sorted(tag for tag, (name, _, _) in tagged.items() if name in message)
            parts.append(varint(len(present)))
            for tag in present:
                name, _, write_field = tagged[tag]
                own: list[Buffer] = []
                write_field(message[name], own)
                parts += varint(tag), varint(sum(map(len, own))), *own

    return read, write


def _read_tags(
    known: dict[int, tuple[str, _Read, _Write]], message: Message, frame: memoryview, at: int
) -> int:
    count, at = read_varint(frame, at)
    for _ in range(count):
        tag, at = read_varint(frame, at)
        size, at = read_varint(frame, at)
        if tag in known:
            name, read, _ = known[tag]
            message[name], _ = read(frame, at)
        at += size
    return at
