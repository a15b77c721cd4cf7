"""Finds Kafka's size-prefixed frames in a byte stream, and the requests among them."""

from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import dataclass, field
from functools import cached_property

from harness.gateway.codec import API_VERSIONS, REQUEST_HEADER, Buffer, Codec, Message, Undecodable

SIZE_BYTES = 4
_MAX_FRAME_BYTES = 1 << 28
"""A TLS record starts with a byte from 20 to 23, which as a size prefix is above this."""
_MAX_API_KEY = 127
_MAX_API_VERSION = 63


class Framer:
    """Splits one direction of a connection. A stream that has no frames `is_opaque`."""

    def __init__(self) -> None:
        self.is_opaque = False
        self._parts: list[Buffer] = []
        self._lacking = SIZE_BYTES

    def feed(self, data: bytes) -> Iterator[memoryview]:
        """Yield each frame without its size; from an opaque stream, all bytes as they come."""
        self._parts.append(data)
        self._lacking -= len(data)
        if self._lacking > 0:
            return
        rest = memoryview(b"".join(self._parts))
        while True:
            size = int.from_bytes(rest[:SIZE_BYTES]) if len(rest) >= SIZE_BYTES else 0
            self.is_opaque |= size > _MAX_FRAME_BYTES
            if self.is_opaque:
                self._parts = []
                yield rest
                return
            if len(rest) < (end := SIZE_BYTES + size):
                self._parts, self._lacking = [rest] if rest else [], end - len(rest)
                return
            yield rest[SIZE_BYTES:end]
            rest = rest[end:]


@dataclass(frozen=True)
class Request:
    """A request's header, and its whole frame."""

    api_key: int
    version: int
    correlation_id: int
    client_id: str
    frame: Buffer = field(repr=False)
    codec: Codec = field(repr=False)

    @property
    def api(self) -> str:
        return self.codec.definitions.names.get(self.api_key, "")

    @cached_property
    def body(self) -> Message:
        """Its fields, which must not be changed; empty if it cannot be decoded."""
        with suppress(Undecodable):
            return self.codec.decode_request(self.frame)
        return {}

    def with_body(self, body: Message) -> "Request":
        return self.instead(self.api_key, self.version, body)

    def instead(self, api_key: int, version: int, body: Message) -> "Request":
        """Return another request of the same sender, whose response takes the place of its own."""
        header = api_key, version, self.correlation_id, self.client_id
        return Request(*header, self.codec.encode_request(*header, body), self.codec)

    def placeholder(self) -> "Request":
        """Return a request that does nothing, to keep the order of the responses."""
        return self.instead(API_VERSIONS, 0, {})

    def decode_response(self, frame: Buffer) -> Message:
        return self.codec.decode_response(self.api_key, self.version, frame)

    def encode_response(self, body: Message) -> bytes:
        return self.codec.encode_response(self.api_key, self.version, self.correlation_id, body)


Restore = Callable[[Buffer], Buffer]
"""Takes the response to a request that was changed, and returns the response to the original."""
Change = tuple[Request, Restore]


def parse_request(frame: Buffer, codec: Codec) -> Request | None:
    """Return None for a frame that has no request's header."""
    if len(frame) < REQUEST_HEADER.size:
        return None
    api_key, version, correlation_id, id_bytes = REQUEST_HEADER.unpack_from(frame)
    fits = -1 <= id_bytes <= len(frame) - REQUEST_HEADER.size
    if not (fits and 0 <= api_key <= _MAX_API_KEY and 0 <= version <= _MAX_API_VERSION):
        return None
    start = REQUEST_HEADER.size
    client_id = str(frame[start : start + max(0, id_bytes)], "utf-8", "replace")
    return Request(api_key, version, correlation_id, client_id, frame, codec)
