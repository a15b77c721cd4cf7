"""Decodes the records inside a batch. Only suspect batches are decoded."""

import zlib
from collections.abc import Iterable, Iterator
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from struct import Struct
from struct import error as StructError
from typing import Any

import pyarrow as pa

from harness.core.app.model import INPUT_HEADER, value_of_mark, values_of_ids
from verifiers.facts.replicas.segments import (
    COMPRESSION,
    LEADING,
    LEADING_BYTES,
    OLD_HEADER,
    TIMESTAMP,
    V2_HEADER,
    read_headers,
)
from verifiers.spark import storage

# The payload layout of workloads/clients/record.py: checksum, mark, value. The import layers forbid
# sharing the constant, so a test keeps the two in step.
PAYLOAD_MARK = b"kch\x01"
_VALUE = Struct("<4x4sq")
_LENGTH = Struct(">i")
_SNAPPY_STREAM = b"\x82SNAPPY\x00"
_SNAPPY_HEADER_BYTES = 16
_MAX_BYTES = 256 * 1024**2
PARSE_ERRORS = (StructError, IndexError, ValueError, OSError, zlib.error, pa.ArrowException)
"""The errors that reading a corrupt batch can raise. ValueError includes invalid UTF-8."""


@dataclass(frozen=True, slots=True, kw_only=True)
class LogRecord:
    """One record. The timestamp is from the producer's clock, or the broker's at append time."""

    offset: int
    timestamp_ms: int
    key: bytes | None
    value: bytes | None
    headers: bytes = field(default=b"", compare=False)
    """As they are in the log."""


def read_batch(segment: str, position: int, size: int) -> bytes:
    with storage.open_input(segment) as file:
        file.seek(position)
        return file.read(size)


class Fields:
    """A big-endian cursor over bytes. Reading past the end raises one of PARSE_ERRORS."""

    def __init__(self, content: bytes, at: int = 0) -> None:
        self._content = content
        self.at = at

    def unpack(self, form: Struct) -> tuple[Any, ...]:
        values = form.unpack_from(self._content, self.at)
        self.at += form.size
        return values

    def integer(self) -> int:
        return int(self.unpack(_LENGTH)[0])

    def varint(self) -> int:
        """Read an unsigned varint."""
        content, at, number, shift = self._content, self.at, 0, 0
        while shift <= 63:
            byte = content[at]
            at += 1
            number |= (byte & 0x7F) << shift
            if byte < 0x80:
                self.at = at
                return number
            shift += 7
        raise ValueError("unterminated varint")

    def signed_varint(self) -> int:
        """Read a zigzag varint."""
        number = self.varint()
        return (number >> 1) ^ -(number & 1)

    def integers(self) -> tuple[int, ...]:
        """Read a compact array of int32; a null array is empty."""
        return tuple(self.integer() for _ in range(self.varint() - 1))

    def text(self) -> str:
        """Read a compact string."""
        return self.take(self.varint() - 1).decode()

    def tagged(self) -> dict[int, bytes]:
        """Read the tagged fields, by tag."""
        return {self.varint(): self.take(self.varint()) for _ in range(self.varint())}

    def take(self, size: int) -> bytes:
        part = self._content[self.at : self.at + size]
        if size < 0 or len(part) < size:
            raise ValueError("truncated record")
        self.at += size
        return part

    def nullable(self, size: int) -> bytes | None:
        """Read up to `size` bytes; None if `size` is negative."""
        begin = self.at
        self.at += max(size, 0)
        return None if size < 0 else self._content[begin : self.at]


def read_v2_batches(
    segments: Iterable[Path],
) -> Iterator[tuple[dict[str, Any], Iterator[LogRecord]]]:
    """Yield each v2 batch as its HEADERS row and a lazy iterator over its records.

    A log that was copied while being written may end in a partial batch, which is skipped.
    """
    for segment in segments:
        for rows in read_headers(segment):
            for row in rows.to_pylist():
                if row["problem"] is None and row["magic"] == 2:
                    yield row, _read_records(segment, row)


def _read_records(segment: Path, row: dict[str, Any]) -> Iterator[LogRecord]:
    yield from records_in(read_batch(str(segment), row["position"], row["size"]))


def values_in(batch: bytes) -> list[tuple[int, int | None]]:
    """Return the offset and value of every record in a batch of any format, header included.

    The value is None for transaction markers and for records from outside the run. Reading stops at
    corruption or an unknown codec, and the records before that are returned.
    """
    values: list[tuple[int, int | None]] = []
    with suppress(*PARSE_ERRORS):
        is_old = batch[16] != 2
        for offset, content in _messages(batch) if is_old else ():
            values.append((offset, _value(content)))
        for record in () if is_old else records_in(batch):
            # The run adds this header last, and one byte has the length of its value.
            marked = value_of_mark(record.headers.partition(INPUT_HEADER.encode())[2][1:])
            values.append((record.offset, _value(record.value) if marked is None else marked))
    return values


def _value(content: bytes | None) -> int | None:
    if content is None or len(content) < _VALUE.size:
        return None
    mark, value = _VALUE.unpack_from(content)
    # The input of a user's application has its value in an id.
    return int(value) if mark == PAYLOAD_MARK else next(iter(values_of_ids(content)), None)


def records_in(batch: bytes) -> Iterator[LogRecord]:
    """Yield the records of a v2 batch. A corrupt batch raises one of PARSE_ERRORS."""
    header = V2_HEADER.unpack_from(batch)
    base, size, attributes, begin_ms, count = (header[i] for i in (0, 1, 5, 7, 12))
    body = decompress(batch[V2_HEADER.size : LEADING_BYTES + size], attributes & COMPRESSION)
    fields = Fields(body)
    for _ in range(count):
        length = fields.signed_varint()
        end = fields.at + length
        # Skip the unused attributes byte.
        fields.at += 1
        since_ms, delta = fields.signed_varint(), fields.signed_varint()
        key = fields.nullable(fields.signed_varint())
        value = fields.nullable(fields.signed_varint())
        yield LogRecord(
            offset=base + delta,
            timestamp_ms=begin_ms + since_ms,
            key=key,
            value=value,
            headers=body[fields.at : end],
        )
        if length <= 0:
            raise ValueError("record of non-positive length")
        fields.at = end


def _messages(entries: bytes) -> Iterator[tuple[int, bytes | None]]:
    fields = Fields(entries)
    while (begin := fields.at) < len(entries):
        offset, size, _, magic, attributes = fields.unpack(OLD_HEADER)
        if magic == 1:
            fields.unpack(TIMESTAMP)
        fields.nullable(fields.integer())
        value = fields.nullable(fields.integer())
        if attributes & COMPRESSION:
            inner = list(_messages(decompress(value or b"", attributes & COMPRESSION)))
            # Inner offsets are relative in v1 (KIP-31), and absolute in v0.
            shift = offset - inner[-1][0] if magic == 1 and inner else 0
            yield from ((shift + inside, content) for inside, content in inner)
        else:
            yield offset, value
        if size <= 0:
            raise ValueError("message of non-positive length")
        fields.at = begin + LEADING.size + size


def decompress(content: bytes, codec: int) -> bytes:
    if codec == 0:
        return content
    if codec == 1:
        return zlib.decompress(content, wbits=47)
    if codec == 2:
        return _decompress_snappy(content)
    name = {3: "lz4", 4: "zstd"}.get(codec)
    if name is None:
        raise ValueError(f"unknown compression codec {codec}")
    stream = pa.CompressedInputStream(pa.BufferReader(content), name)
    return bytes(stream.read(_MAX_BYTES))


def _decompress_snappy(content: bytes) -> bytes:
    """Decompress a raw snappy block, or the framed stream that Java clients write."""
    if not content.startswith(_SNAPPY_STREAM):
        return _decompress_snappy_block(content)
    parts, fields = [], Fields(content, _SNAPPY_HEADER_BYTES)
    while fields.at < len(content):
        length = fields.integer()
        if length <= 0:
            raise ValueError("snappy block of non-positive length")
        parts.append(_decompress_snappy_block(fields.take(length)))
    return b"".join(parts)


def _decompress_snappy_block(block: bytes) -> bytes:
    size = Fields(block).varint()
    if size > _MAX_BYTES:
        raise ValueError("snappy block too large")
    return bytes(pa.decompress(block, decompressed_size=size, codec="snappy", asbytes=True))
