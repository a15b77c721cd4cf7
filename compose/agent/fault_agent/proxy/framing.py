"""Find Kafka's size-prefixed frames and request headers in a byte stream, without buffering it."""

import struct
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import NamedTuple

_SIZE_BYTES = 4
_MAX_FRAME_BYTES = 1 << 28
"""A TLS record starts with a byte from 20 to 23, which as a size prefix is above this."""
_HEADER = struct.Struct(">ihhih")
"""Size, API key, API version, correlation id, length of the client id."""
_MAX_API_KEY = 127
_MAX_API_VERSION = 63

_MAX_ID_BYTES = 256
"""Longer client ids are truncated."""

REQUEST_HEAD_BYTES = 1024
"""Enough for the header of the first batch of a Produce request."""
RESPONSE_HEAD_BYTES = 8


class Piece(NamedTuple):
    """Consecutive bytes of one frame.

    `head` holds the frame's first bytes, in the one piece that completes them. It is empty if the
    stream turns out not to consist of frames.
    """

    data: memoryview
    is_first: bool = False
    head: bytes | None = None
    is_last: bool = False


class Framer:
    """Splits one direction of a connection at frame boundaries."""

    def __init__(self, head_bytes: int) -> None:
        self.is_opaque = False
        self._head_bytes = head_bytes
        self._head = b""
        self._position = 0

    def feed(self, data: bytes) -> Iterator[Piece]:
        """Yield pieces that add up to `data`."""
        rest = memoryview(data)
        while rest:
            piece = Piece(rest) if self.is_opaque else self._next_piece(rest)
            rest = rest[len(piece.data) :]
            yield piece

    def _next_piece(self, data: memoryview) -> Piece:
        start = self._position
        if start < self._head_bytes:
            self._head = self._head[:start] + data[: self._head_bytes - start]
        if len(self._head) < _SIZE_BYTES:
            self._position += len(data)
            return Piece(data, start == 0)
        length = _SIZE_BYTES + int.from_bytes(self._head[:_SIZE_BYTES])
        if length > _MAX_FRAME_BYTES:
            self.is_opaque = True
            return Piece(data, start == 0, b"")
        end = min(length, start + len(data))
        head_end = min(length, self._head_bytes)
        head = self._head[:head_end] if start < head_end <= end else None
        self._position = 0 if end == length else end
        return Piece(data[: end - start], start == 0, head, end == length)


@dataclass(frozen=True, slots=True)
class Request:
    """A request's header. `size` is in bytes, and `head` has its first bytes."""

    size: int
    api_key: int
    correlation_id: int
    client_id: str
    head: bytes = field(default=b"", compare=False, repr=False)

    @property
    def version(self) -> int:
        return int.from_bytes(self.head[6:8])


def parse_request(head: bytes) -> Request | None:
    """Return the header in a frame's first bytes; None for other frames, such as SASL tokens."""
    if len(head) < _HEADER.size:
        return None
    size, api_key, version, correlation_id, id_bytes = _HEADER.unpack_from(head)
    fits = -1 <= id_bytes <= size + _SIZE_BYTES - _HEADER.size
    if not (fits and 0 <= api_key <= _MAX_API_KEY and 0 <= version <= _MAX_API_VERSION):
        return None
    client_id = head[_HEADER.size : _HEADER.size + max(0, id_bytes)][:_MAX_ID_BYTES]
    return Request(size, api_key, correlation_id, client_id.decode(errors="replace"), head)


def correlation_id_of(head: bytes) -> int | None:
    """Return the correlation id in a response's first bytes."""
    if len(head) < RESPONSE_HEAD_BYTES:
        return None
    return int.from_bytes(head[_SIZE_BYTES:RESPONSE_HEAD_BYTES], signed=True)
