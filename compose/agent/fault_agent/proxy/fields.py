"""Read a client's settings from the first bytes of its requests (kafka.apache.org/protocol)."""

from base64 import urlsafe_b64encode
from collections.abc import Callable, Iterator
from contextlib import suppress

from fault_agent.proxy.framing import RESPONSE_HEAD_BYTES

PRODUCE, _FETCH, _LIST_OFFSETS = 0, 1, 2

Fields = Iterator[tuple[str, str | int | None]]

_VERSION_AT, _CLIENT_ID_AT = 6, 12
_UUID_BYTES = 16
_MAGIC_AT, _PRODUCER_ID_AT = 16, 43
"""In a record batch."""


class Reader:
    """Starts at the body of a request, or of the response to a version of one.

    Raises EOFError beyond the bytes that it was given.
    """

    def __init__(self, head: bytes, first_flexible: int, response_to: int | None = None) -> None:
        self.version = int.from_bytes(head[_VERSION_AT : _VERSION_AT + 2])
        self._head, self.position, self._is_flexible = head, _CLIENT_ID_AT, False
        if response_to is None:
            self.text()
        else:
            self.version, self.position = response_to, RESPONSE_HEAD_BYTES
        self._is_flexible = self.version >= first_flexible
        self.skip_tags()

    def skip_tags(self) -> None:
        for _ in range(self._varint() if self._is_flexible else 0):
            self._varint()
            self.take(self._varint())

    def take(self, size: int) -> bytes:
        self.position += size
        if self.position > len(self._head):
            raise EOFError
        return self._head[self.position - size : self.position]

    def number(self, size: int) -> int:
        return int.from_bytes(self.take(size), signed=True)

    def length(self, size: int = 4) -> int:
        return self._varint() - 1 if self._is_flexible else self.number(size)

    def text(self) -> str | None:
        return self.take(max(0, self.length(2))).decode(errors="replace") or None

    def _varint(self) -> int:
        value = shift = 0
        while (byte := self.take(1)[0]) & 0x80:
            value, shift = value | (byte & 0x7F) << shift, shift + 7
        return value | byte << shift


def _produce(body: Reader) -> Fields:
    yield "transactional_id", body.text() if body.version >= 3 else None
    yield "acks_at", body.position
    yield "acks", body.number(2)
    body.take(4)
    body.length()
    body.take(_UUID_BYTES if body.version >= 13 else max(0, body.length(2)))
    body.length()
    body.take(4)
    body.length()
    has_producer_id = body.take(_MAGIC_AT + 1)[-1] >= 2
    body.take(_PRODUCER_ID_AT - _MAGIC_AT - 1 if has_producer_id else 0)
    yield "idempotence", has_producer_id and body.number(8) >= 0


def _fetch(body: Reader) -> Fields:
    body.take(12 if body.version >= 15 else 16)
    yield "isolation", body.number(1) if body.version >= 4 else 0


def _join_group(body: Reader) -> Fields:
    yield "group", body.text()
    yield "session_timeout_ms", body.number(4)
    body.take(4 if body.version >= 1 else 0)
    yield from _member(body, first_static=5)
    body.text()
    yield "assignor", body.text() if body.length() > 0 else None


def _heartbeat(body: Reader) -> Fields:
    yield "group", body.text()
    body.take(4)
    yield from _member(body, first_static=3)


def _member(body: Reader, first_static: int) -> Fields:
    member = body.text()
    yield "instance_id", body.text() if body.version >= first_static else None
    yield "member", member


def _consumer_group_heartbeat(body: Reader) -> Fields:
    yield "group", body.text()
    member = body.text()
    body.take(4)
    yield "instance_id", body.text()
    yield "member", member


def _group(body: Reader) -> Fields:
    yield "group", body.text()


def _other_heartbeat(body: Reader) -> Fields:
    yield "group", body.text()
    yield "other_member", body.text() or None


def _api_versions(body: Reader) -> Fields:
    yield "library", f"{body.text()} {body.text()}" if body.version >= 3 else None


def _init_producer_id(body: Reader) -> Fields:
    if transactional_id := body.text():
        yield "transactional_id", transactional_id
        yield "transaction_timeout_ms", body.number(4)


_PARSERS: dict[int, tuple[int, Callable[[Reader], Fields]]] = {
    PRODUCE: (9, _produce),
    _FETCH: (12, _fetch),
    8: (8, _group),  # OffsetCommit
    11: (6, _join_group),
    12: (4, _heartbeat),
    14: (4, _heartbeat),  # SyncGroup
    18: (3, _api_versions),
    22: (2, _init_producer_id),
    68: (0, _consumer_group_heartbeat),
    76: (0, _other_heartbeat),  # ShareGroupHeartbeat
    88: (0, _other_heartbeat),  # StreamsGroupHeartbeat
}
"""By API key, with the first version that has compact fields (KIP-482)."""


def fields_of(api_key: int, head: bytes) -> dict[str, str | int]:
    """Return the fields that are within a request's first bytes. `acks_at` is a position."""
    fields: dict[str, str | int] = {}
    if api_key in _PARSERS:
        first_flexible, parse = _PARSERS[api_key]
        with suppress(EOFError):
            pairs = parse(Reader(head, first_flexible))
            fields.update((name, value) for name, value in pairs if value is not None)
    return fields


def partitions_read(api_key: int, head: bytes) -> Iterator[tuple[str, int]]:
    """Yield the topic, or else its id, and each partition in the first bytes of a read request."""
    if api_key not in (_FETCH, _LIST_OFFSETS):
        return
    with suppress(EOFError):
        body = Reader(head, 12 if api_key == _FETCH else 6)
        version = body.version
        if api_key == _FETCH:
            before = 8 + 4 * (version < 15) + 4 * (version >= 3) + (version >= 4)
            before += 8 * (version >= 7)
            after = 12 + 8 * (version >= 5) + 4 * (version >= 9) + 4 * (version >= 12)
        else:
            before, after = 4 + (version >= 2), 8 + 4 * (version >= 4 or version == 0)
        body.take(before)
        for _ in range(body.length()):
            if api_key == _FETCH and version >= 13:
                topic = urlsafe_b64encode(body.take(_UUID_BYTES)).decode().rstrip("=")
            else:
                topic = body.text() or ""
            for _ in range(body.length()):
                yield topic, body.number(4)
                body.take(after)
                body.skip_tags()
            body.skip_tags()
