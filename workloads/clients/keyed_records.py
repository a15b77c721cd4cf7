"""The records of a compacted topic, which have keys.

A tombstone has no value, so it carries its payload in a header. The history records it like any
other record.
"""

from collections.abc import Callable, Sequence
from typing import Any

from harness.core.keys import KeySpace, key_bytes
from harness.history.recorder import Delivered, RawRecorder
from workloads.clients.record import HEADER_BYTES, value_in

TOMBSTONE_HEADER = "kch"

Produce = Callable[..., None]


class WithPayload:
    """A client library's message with another value."""

    __slots__ = ("_message", "_payload")

    def __init__(self, message: Delivered, payload: bytes | None) -> None:
        self._message, self._payload = message, payload

    def topic(self) -> str | None:
        return self._message.topic()

    def partition(self) -> int | None:
        return self._message.partition()

    def offset(self) -> int | None:
        return self._message.offset()

    def value(self) -> bytes | None:
        return self._payload


def with_keys(produce: Produce, keys: KeySpace) -> Produce:
    """Wrap `Producer.produce` to add the key, and to send some records as tombstones."""

    def send(topic: str, payload: bytes, _key: None, partition: int, delivered: Produce) -> None:
        def report(error: object, message: Delivered) -> None:
            delivered(error, WithPayload(message, payload))

        value = value_in(payload)
        key = key_bytes(keys.key_of(value))
        if keys.is_tombstone(value):
            produce(topic, None, key, partition, report, headers=[(TOMBSTONE_HEADER, payload)])
        else:
            produce(topic, payload, key, partition, report)

    return send


class KeyedRecorder(RawRecorder):
    """Records tombstones, and records a wrong key or a wrong tombstone as an unreadable record."""

    def __init__(self, keys: KeySpace, *arguments: Any, **options: Any) -> None:  # noqa: ANN401 (RawRecorder's)
        self._keys = keys
        super().__init__(*arguments, **options)

    def polled(self, op: int, messages: Sequence[Delivered]) -> None:
        super().polled(op, [WithPayload(each, payload_of(each, self._keys)) for each in messages])


def payload_of(message: Any, keys: KeySpace) -> bytes | None:  # noqa: ANN401 (any library's message)
    """Return a fetched record's payload, or None if its key or kind does not match the payload."""
    is_tombstone = message.value() is None
    payload: bytes | None = (
        dict(message.headers() or ()).get(TOMBSTONE_HEADER) if is_tombstone else message.value()
    )
    if payload is None or len(payload) < HEADER_BYTES or (value := value_in(payload)) < 0:
        return None
    is_as_sent = message.key() == key_bytes(keys.key_of(value))
    return payload if is_as_sent and is_tombstone == keys.is_tombstone(value) else None
