"""Wrappers that record a user's confluent-kafka clients as an op history."""

import hashlib
import logging
import threading
import time
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial
from itertools import count
from typing import Any

from confluent_kafka import (
    Consumer,
    KafkaError,
    KafkaException,
    Message,
    Producer,
    SerializingProducer,
    TopicPartition,
)

from harness.core.errors import UsageError
from harness.core.op import OpType, value_of
from harness.history.op_history import NAMES, OpHistoryFile, key_of, pair
from workloads.clients.errors import underlying_error
from workloads.clients.outcome import REFUSED
from workloads.clients.txn_outcome import txn_outcome

_LOG = logging.getLogger(__name__)

HEADER = "kafka-chaos-id"
"""The header that identifies a record, as a decimal integer in ASCII."""
METADATA_S = 10.0
"""How long the first send to a topic waits for its partition count."""

Identify = Callable[[str, Any, Any], int | str | None]
"""Maps a record's topic, key and value to its unique identity."""
Delivery = Callable[[KafkaError | None, Message], None]
Rebalance = Callable[[Any, list[TopicPartition]], None]

_LIMIT = 1 << 63
_PRODUCE_PARAMETERS = (
    "value",
    "key",
    "partition",
    "callback",
    "on_delivery",
    "timestamp",
    "headers",
)
_SERIALIZING_PARAMETERS = ("key", "value", "partition", "on_delivery", "timestamp", "headers")


class Identities:
    """Identifies records by a numbered header, or by the user's `identify` function.

    A record whose identity is None is left out of the history.
    """

    def __init__(self, recording: int, identify: Identify | None) -> None:
        self._recording = recording
        self._identify = identify
        self._numbers = count()

    def assign(self, topic: str, record: dict[str, Any]) -> int | str | None:
        """Return an outgoing record's identity, and set its header, replacing a forwarded one."""
        if self._identify is not None:
            return self._identify_checked(topic, record.get("key"), record.get("value"))
        headers = record.get("headers") or []
        pairs = headers.items() if isinstance(headers, Mapping) else headers
        # next() on a count is atomic.
        value = value_of(self._recording, next(self._numbers))
        kept = [pair for pair in pairs if pair[0] != HEADER]
        record["headers"] = [*kept, (HEADER, str(value).encode())]
        return value

    def recognize(self, message: Message) -> int | str | None:
        """Return a polled record's identity, and remove its header."""
        if self._identify is not None:
            return self._identify_checked(message.topic() or "", message.key(), message.value())
        headers: Any = message.headers() or ()
        numbers = [content for name, content in headers if name == HEADER]
        if numbers:
            kept: Any = [pair for pair in headers if pair[0] != HEADER] or None
            message.set_headers(kept)
        is_valid = bool(numbers) and isinstance(numbers[-1], bytes) and numbers[-1].isdigit()
        value = int(numbers[-1]) if is_valid else _LIMIT
        return value if value < _LIMIT else None

    def _identify_checked(self, topic: str, key: object, value: object) -> int | str | None:
        assert self._identify is not None  # noqa: S101 (both callers check)
        identity = self._identify(topic, key, value)
        is_number = type(identity) is int and -_LIMIT <= identity < _LIMIT
        if identity is None or isinstance(identity, str) or is_number:
            return identity
        raise UsageError(
            f"identify returned {identity!r} for a record of {topic!r}: it must return a string, a "
            "64-bit integer, or None to ignore the record."
        )


def _number(identity: int | str) -> int:
    """Return an identity's value in the op history. A string becomes a 63-bit hash."""
    if isinstance(identity, int):
        return identity
    return int.from_bytes(hashlib.blake2b(identity.encode(), digest_size=8).digest()) >> 1


@dataclass(slots=True, kw_only=True, eq=False)
class _Send:
    """An in-flight record. `keys` are the partitions that it may go to."""

    process: int
    value: int
    keys: Sequence[str]
    txn: "_Transaction | None"
    offset: int | None = None
    acked: bool = False


@dataclass(slots=True, kw_only=True, eq=False)
class _Transaction:
    """A transaction, and the sends that librdkafka accepted in it."""

    number: int
    sends: list[_Send] = field(default_factory=list)
    send_failed: bool = False
    commit_tried: bool = False
    committed: bool = False
    error: str | None = None


class RecordedProducer:
    """Records a producer's sends, and delegates everything else to it.

    It is not an instance of `confluent_kafka.Producer`. Each in-flight record has its own process
    in the history. The op's `producer` field holds the process that it gets when histories are
    merged (harness/history/op_history.py).
    """

    def __init__(
        self,
        producer: Producer,
        history: OpHistoryFile,
        identities: Identities,
        on_delivery: Delivery | None,
        *,
        has_offsets: bool = True,
    ) -> None:
        self._inner = producer
        self._has_offsets = has_offsets
        self._history = history
        self._identities = identities
        self._on_delivery = on_delivery
        self._parameter_names = (
            _SERIALIZING_PARAMETERS
            if isinstance(producer, SerializingProducer)
            else _PRODUCE_PARAMETERS
        )
        self._process = history.new_process()
        # Keeps the recorded order equal to the send order. `produce` runs no callbacks, but a
        # serializer may send, so the lock is reentrant.
        self._send_lock = threading.RLock()
        self._idle: list[int] = []
        self._in_flight: set[_Send] = set()
        self._partitions: dict[str, int | None] = {}
        self._txn: _Transaction | None = None
        self._transactions = count()

    def __getattr__(self, name: str) -> Any:  # noqa: ANN401 (whatever the producer has)
        return getattr(self._inner, name)

    def __len__(self) -> int:
        return len(self._inner)

    def __bool__(self) -> bool:
        return bool(self._inner)

    def __enter__(self) -> "RecordedProducer":
        self._inner.__enter__()
        return self

    def __exit__(self, *error: Any) -> Any:  # noqa: ANN401 (as the producer's)
        return self._inner.__exit__(*error)

    def produce(self, topic: str, *args: Any, **kwargs: Any) -> None:  # noqa: ANN401 (as there)
        """Record and send a record. Takes the same arguments as the producer's `produce`."""
        if len(args) > len(self._parameter_names):
            raise TypeError(
                f"produce() takes at most {len(self._parameter_names) + 1} positional arguments"
            )
        record = {**dict(zip(self._parameter_names, args, strict=False)), **kwargs}
        callbacks = [record.pop(name, None) for name in ("callback", "on_delivery")]
        callback = next(filter(None, callbacks), self._on_delivery)
        with self._send_lock:
            identity = self._identities.assign(topic, record)
            if identity is None:
                self._inner.produce(topic, **record, on_delivery=callback)
                return
            send = self._begin(topic, record.get("partition", -1), identity)
            delivered = partial(self._delivered, send, callback)
            try:
                self._inner.produce(topic, **record, on_delivery=delivered)
            except Exception as error:
                self._complete(send, REFUSED, error=_error_name(self._inner, error))
                raise
            if send.txn is not None:
                send.txn.sends.append(send)

    def produce_batch(
        self,
        topic: str,
        messages: Sequence[dict[str, Any]],
        partition: int = -1,
        callback: Delivery | None = None,
        on_delivery: Delivery | None = None,
    ) -> int:
        """Send messages one by one, as batches cannot have headers; return the number accepted.

        A rejected message gets an `_error` entry, as in the producer's `produce_batch`.
        """
        taken = 0
        for message in messages:
            record = {"partition": partition, "callback": callback or on_delivery, **message}
            try:
                self.produce(topic, **record)
                taken += 1
            except (BufferError, KafkaException) as error:
                message["_error"] = error.args[0]
        return taken

    def begin_transaction(self, *args: Any, **kwargs: Any) -> None:  # noqa: ANN401 (as there)
        """Begin a transaction, and close an earlier one whose end was not observed."""
        self._inner.begin_transaction(*args, **kwargs)
        self._end_transaction()
        self._txn = _Transaction(number=next(self._transactions))

    def commit_transaction(self, *args: Any, **kwargs: Any) -> None:  # noqa: ANN401 (as there)
        """Commit the transaction; if this raises, its outcome stays open until the next call."""
        if self._txn is not None:
            self._txn.commit_tried = True
        self._end_with(partial(self._inner.commit_transaction, *args, **kwargs))
        if self._txn is not None:
            self._txn.committed = True
        self._end_transaction()

    def abort_transaction(self, *args: Any, **kwargs: Any) -> None:  # noqa: ANN401 (as there)
        """Abort the transaction."""
        self._end_with(partial(self._inner.abort_transaction, *args, **kwargs))
        self._end_transaction()

    def _end_with(self, call: Callable[[], object]) -> None:
        """Commit or abort. A fatal error is kept for the sends of the transaction."""
        try:
            call()
        except KafkaException as error:
            if self._txn is not None and _is_fatal(error.args[0]):
                self._txn.error = _error_name(self._inner, error)
            raise

    def finish(self) -> None:
        """Record every in-flight send with an unknown outcome."""
        with self._history.lock:
            for send in sorted(self._in_flight, key=lambda send: send.value):
                fatal = send.txn and send.txn.error
                reason = fatal or "in flight when the recorder was closed"
                self._complete(send, OpType.INFO, error=reason)

    def _begin(self, topic: str, partition: int | None, identity: int | str) -> _Send:
        keys = self._keys(topic, -1 if partition is None else partition)
        with self._history.lock:
            process = self._idle.pop() if self._idle else self._history.new_process()
            send = _Send(process=process, value=_number(identity), keys=keys, txn=self._txn)
            more: dict[str, object] = {"producer": self._process}
            if send.txn is not None:
                more["txn"] = send.txn.number
            if isinstance(identity, str):
                more[NAMES] = {str(send.value): identity}
            mops = [["send", key, send.value] for key in keys]
            head = {"process": process, "type": "invoke", "f": "send"}
            self._history.write({**head, "value": mops, **more})
            self._in_flight.add(send)
            return send

    def _keys(self, topic: str, partition: int) -> Sequence[str]:
        """Return every partition that a record may go to, in case no delivery report arrives."""
        if partition >= 0:
            return (key_of(topic, partition),)
        if topic not in self._partitions:
            try:
                listed = self._inner.list_topics(topic, timeout=METADATA_S).topics.get(topic)
            except KafkaException as error:
                # Do not retry: that would delay the program under test again.
                _LOG.warning("cannot list the partitions of %s: %s", topic, error)
                self._partitions[topic] = None
            else:
                if listed is None or not listed.partitions:
                    return (key_of(topic, None),)
                self._partitions[topic] = len(listed.partitions)
        known = self._partitions[topic]
        return [key_of(topic, n) for n in range(known)] if known else (key_of(topic, None),)

    def _delivered(
        self, send: _Send, callback: Delivery | None, error: KafkaError | None, message: Message
    ) -> None:
        with self._history.lock:
            place, offset = message.partition(), message.offset()
            if place is not None and place >= 0:
                send.keys = (key_of(message.topic() or "", place),)
            if error is None:
                send.acked = True
                # The offset is unknown with acks=0, and for an idempotent producer's duplicate.
                is_known = self._has_offsets and offset is not None and offset >= 0
                send.offset = offset if is_known else None
            txn = send.txn
            if txn is not None and error is not None:
                txn.send_failed = True
            if txn is None:
                # Any error may hide an earlier attempt that succeeded (clients/outcome.py).
                kind = OpType.OK if error is None else OpType.INFO
                name = None if error is None else _error_name(self._inner, error)
                self._complete(send, kind, error=name)
        if callback is not None:
            callback(error, message)

    def _end_transaction(self) -> None:
        with self._history.lock:
            txn, self._txn = self._txn, None
            if txn is None:
                return
            kind = txn_outcome(
                committed=txn.committed,
                commit_tried=txn.commit_tried,
                send_failed=txn.send_failed,
                taken_over=False,
            )
            for send in txn.sends:
                if kind is OpType.OK and not send.acked:
                    # Its delivery report, which has the offset, completes it later.
                    send.txn = None
                else:
                    self._complete(send, kind, error=txn.error)

    def _complete(self, send: _Send, kind: OpType, *, error: str | None = None) -> None:
        with self._history.lock:
            if send not in self._in_flight or self._history.closed:
                return
            self._in_flight.discard(send)
            value = [["send", key, [send.offset, send.value]] for key in send.keys]
            head = {"process": send.process, "type": kind, "f": "send", "value": value}
            self._history.write(head if error is None else {**head, "error": error})
            # A process cannot be reused after an op with an unknown outcome.
            if kind is not OpType.INFO:
                self._idle.append(send.process)


class RecordedConsumer:
    """Records a consumer's polls, and delegates everything else to it.

    It is not an instance of `confluent_kafka.Consumer`. Assignments and seeks are recorded, so that
    the verifier expects no order across them.
    """

    def __init__(self, consumer: Consumer, history: OpHistoryFile, identities: Identities) -> None:
        self._inner = consumer
        self._history = history
        self._identities = identities
        self._process = history.new_process()
        self._assigned: set[str] = set()
        self._moved: set[str] = set()
        self._mode = "assign"
        self._has_failed = False

    def __getattr__(self, name: str) -> Any:  # noqa: ANN401 (whatever the consumer has)
        return getattr(self._inner, name)

    def __enter__(self) -> "RecordedConsumer":
        self._inner.__enter__()
        return self

    def __exit__(self, *error: Any) -> Any:  # noqa: ANN401 (as the consumer's)
        return self._inner.__exit__(*error)

    def poll(self, *args: Any, **kwargs: Any) -> Message | None:  # noqa: ANN401 (as there)
        """Poll and record the result."""
        begin_ns = time.monotonic_ns()
        self._moved.clear()
        message: Message | None = self._inner.poll(*args, **kwargs)
        self._record(begin_ns, () if message is None else (message,))
        return message

    def consume(self, *args: Any, **kwargs: Any) -> list[Message]:  # noqa: ANN401 (as there)
        """Consume and record the result as one poll."""
        begin_ns = time.monotonic_ns()
        self._moved.clear()
        messages: list[Message] = self._inner.consume(*args, **kwargs)
        self._record(begin_ns, messages)
        return messages

    def subscribe(
        self,
        topics: list[str],
        on_assign: Rebalance | None = None,
        on_revoke: Rebalance | None = None,
        on_lost: Rebalance | None = None,
    ) -> None:
        """Subscribe the consumer and record each rebalance; callbacks get this object."""

        def assigned(_: Consumer, partitions: list[TopicPartition]) -> None:
            keys = self._rebalanced(partitions)
            self._record_assignment(self._assigned | keys, repositioned=keys)
            if on_assign is not None:
                on_assign(self, partitions)

        def taken(
            callback: Rebalance | None, _: Consumer, partitions: list[TopicPartition]
        ) -> None:
            self._record_assignment(self._assigned - self._rebalanced(partitions))
            if callback is not None:
                callback(self, partitions)

        self._inner.subscribe(
            topics,
            on_assign=assigned,
            on_revoke=partial(taken, on_revoke),
            on_lost=partial(taken, on_lost or on_revoke),
        )
        self._mode = "subscribe"
        self._record_assignment(self._assigned)

    def unsubscribe(self) -> None:
        """End the subscription."""
        self._inner.unsubscribe()
        self._record_assignment(())

    def assign(self, partitions: list[TopicPartition]) -> None:
        """Assign partitions. Each restarts at its given offset, even if already assigned."""
        self._inner.assign(partitions)
        self._record_assignment(_keys_of(partitions), repositioned=self._assigned)

    def unassign(self) -> None:
        """Unassign all partitions."""
        self._inner.unassign()
        self._record_assignment(())

    def incremental_assign(self, partitions: list[TopicPartition]) -> None:
        """Assign further partitions."""
        self._inner.incremental_assign(partitions)
        keys = _keys_of(partitions)
        self._record_assignment(self._assigned | keys, repositioned=keys)

    def incremental_unassign(self, partitions: list[TopicPartition]) -> None:
        """Unassign some partitions."""
        self._inner.incremental_unassign(partitions)
        self._record_assignment(self._assigned - _keys_of(partitions))

    def seek(self, partition: TopicPartition) -> None:
        """Seek to an offset."""
        self._inner.seek(partition)
        self._record_assignment(self._assigned, repositioned=_keys_of([partition]))

    def _rebalanced(self, partitions: Iterable[TopicPartition]) -> set[str]:
        keys = _keys_of(partitions)
        self._moved |= keys
        return keys

    def _record_assignment(self, keys: Iterable[str], *, repositioned: Iterable[str] = ()) -> None:
        """Record the current assignment. Partitions in `repositioned` restart at a new offset."""
        with self._history.lock:
            previous, self._assigned = self._assigned, set(keys)
            # An assignment without a key resets the expected next offset for that key.
            for kept in (previous.difference(repositioned), self._assigned):
                if (kept != previous or kept is self._assigned) and not self._history.closed:
                    self._history.write(
                        *pair(self._process, self._mode, sorted(kept), sorted(kept))
                    )

    def _record(self, begin_ns: int, messages: Sequence[Message]) -> None:
        polled: dict[str, list[tuple[int, int]]] = {}
        for key, offset, value in self._identified(messages):
            polled.setdefault(key, []).append((offset, value))
        if not polled:
            return
        begin, end = pair(self._process, "poll", [["poll"]], [["poll", polled]])
        if self._moved:
            end["rebalance-log"] = [{"keys": sorted(self._moved)}]
        self._history.write({**begin, "time": begin_ns}, end)

    def _record_if_fatal(self, error: KafkaError) -> None:
        """Record a failed poll for the first fatal error. Every later poll repeats it."""
        if _is_fatal(error) and not self._has_failed:
            self._has_failed = True
            begin, end = pair(self._process, "poll", [["poll"]], [["poll"]])
            failure = {"type": OpType.FAIL, "error": _error_name(self._inner, error)}
            self._history.write(begin, {**end, **failure})

    def _identified(self, messages: Iterable[Message]) -> Iterator[tuple[str, int, int]]:
        for message in messages:
            if (error := message.error()) is not None:
                self._record_if_fatal(error)
                continue
            topic, identity = message.topic() or "", self._identities.recognize(message)
            if identity is None:
                with self._history.lock:
                    self._history.foreign[topic] += 1
            else:
                key = key_of(topic, message.partition())
                yield key, message.offset() or 0, _number(identity)


def _is_fatal(error: object) -> bool:
    return isinstance(error, KafkaError) and (error.fatal() or error.code() == KafkaError._FATAL)


def _error_name(client: object, error: Exception | KafkaError) -> str:
    """Return an error's name. In place of `_FATAL`, it is that of the client's fatal error."""
    reason = error if isinstance(error, KafkaError) else next(iter(error.args), None)
    if not isinstance(reason, KafkaError):
        return type(error).__name__
    return underlying_error(client, reason).name()


def _keys_of(partitions: Iterable[TopicPartition]) -> set[str]:
    return {key_of(partition.topic, partition.partition) for partition in partitions}
