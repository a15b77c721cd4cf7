"""Replacements for confluent-kafka's Producer and Consumer that drive a client in any language.

Each instance starts the command in the `CLIENT_COMMAND` variable, and exchanges JSON lines with it
(docs/reference/workloads.md). To run a client module with them:

    python -m workloads.clients.foreign_client MODULE SETTINGS_FILE
"""

import logging
import queue
import runpy
import sys
import time
from collections.abc import Callable, Iterable, Mapping, Sequence
from itertools import count
from types import SimpleNamespace
from typing import Any

import confluent_kafka
from confluent_kafka import KafkaError, KafkaException, TopicPartition
from tenacity import RetryCallState, Retrying, retry_if_exception, stop_after_delay, wait_fixed

from harness.core.errors import EnvironmentBroken
from harness.core.wait import pause
from workloads.clients.client_config import SLOW_CALLBACK_EVERY
from workloads.clients.control import BEFORE_EXIT
from workloads.clients.foreign_pipe import (
    AUTOMATIC,
    RESPONSE_S,
    Message,
    Pipe,
    differing_settings,
    error_of,
    identify,
    kill_all,
    to_bytes,
    to_text,
)

_LOG = logging.getLogger(__name__)

_REOPEN_S, _REOPEN_PAUSE_S = 30.0, 1.0
_NOT_BY_FAULT = (KafkaError._INVALID_ARG, KafkaError._NOT_IMPLEMENTED, KafkaError._FATAL)
"""Errors of `open` that are not retried. A client whose process has ended gives the last one."""
_MAX_IN_FLIGHT = 20_000
"""Maximum records in flight. librdkafka allows 100,000, but it has no pipe in between."""
_MAX_IN_FLIGHT_BYTES = 64 << 20
"""Maximum bytes in flight: twice the Java producer's buffer.memory, so that its send() blocks as it
does under real overload. The excess waits on the client's heap."""
_ERROR_PAUSE_S = 0.1
"""A library may fail every poll at once. Without a pause, a few of them starve the brokers."""
_NO_TIMEOUT_S = 86_400.0
_NO_OFFSET = -1001
_BEGINNING, _END = -2, -1
_HOST = "workloads.clients.host"
_SHARED: list[Pipe] = []
"""If this process has several clients, the one process of the library that serves them all."""


def _may_be_by_fault(error: BaseException) -> bool:
    return isinstance(error, KafkaException) and error.args[0].code() not in _NOT_BY_FAULT


def _open(kind: str, config: Mapping[str, Any]) -> Pipe:
    """Open a client. Some libraries connect in their constructor, which a fault can make fail."""

    def log(state: RetryCallState) -> None:
        error = state.outcome and state.outcome.exception()
        _LOG.warning("the %s could not be opened, and is opened again: %s", kind, error)

    return Retrying(
        retry=retry_if_exception(_may_be_by_fault),
        wait=wait_fixed(_REOPEN_PAUSE_S),
        stop=stop_after_delay(_REOPEN_S),
        before_sleep=log,
        reraise=True,
    )(Pipe, kind, config, within=next(iter(_SHARED), None))


class Producer:
    """Replaces `confluent_kafka.Producer`. Some of its delivery callbacks take `callback_s`."""

    def __init__(self, config: Mapping[str, Any]) -> None:
        self._pipe = _open("producer", config)
        if differences := differing_settings(config, self._pipe.hello):
            self._pipe.kill()
            raise EnvironmentBroken(
                f"The producer runs with {' and '.join(differences)}, so the contract does not "
                "apply to it: give the run these settings."
            )
        self._on_error: Callable[[KafkaError], None] = config.get("error_cb", lambda _: None)
        self._in_flight: dict[int, tuple[Message, Any]] = {}
        self._bytes = 0
        self._has_died = False
        self._has_fatal_error = False
        self._on_flushed: dict[int, Callable[[int], None]] = {}
        self._splits = 0
        self._closing: int | None = None
        self.is_closed, self.callback_s = False, 0.0
        self._sends = count()

    def __len__(self) -> int:
        return len(self._in_flight)

    def produce(
        self,
        topic: str,
        value: bytes | None = None,
        key: bytes | str | None = None,
        partition: int = -1,
        on_delivery: Any = None,  # noqa: ANN401 (a callback)
        headers: Iterable[tuple[str, bytes]] | None = None,
    ) -> None:
        """Send a record, or raise BufferError if too many records or bytes are in flight."""
        if len(self._in_flight) >= _MAX_IN_FLIGHT or self._bytes >= _MAX_IN_FLIGHT_BYTES:
            raise BufferError("too many records are in flight")
        request: dict[str, Any] = {"op": "produce", "topic": topic, "value": to_text(value)}
        if key is not None:
            request["key"] = to_text(key)
        if partition >= 0:
            request["partition"] = partition
        if headers is not None:
            request["headers"] = [[name, to_text(content)] for name, content in headers]
        if self.callback_s and not next(self._sends) % SLOW_CALLBACK_EVERY:
            request["callback_ms"] = round(1000 * self.callback_s)
        number = self._pipe.post(request)
        self._in_flight[number] = (Message(topic, partition, value=value), on_delivery)
        self._bytes += len(value or b"")

    @property
    def is_flushing(self) -> bool:
        return bool(self._on_flushed)

    def begin_flush(self, on_return: Callable[[int], None]) -> None:
        """Call the library's flush, unless the previous call has not returned.

        `poll` calls `on_return` in order with the delivery reports. Its argument is the number of
        batches that were split since the previous flush returned.
        """
        if not self.is_flushing:
            self._on_flushed[self._pipe.post({"op": "flush"})] = on_return

    def begin_close(self) -> None:
        """Call the library's close. `poll` sets `is_closed` once that has returned."""
        self._closing = self._closing or self._pipe.post({"op": "close"})

    def poll(self, timeout: float = 0) -> int:
        """Serve delivery reports, waiting up to `timeout` seconds for the first."""
        self._pipe.flush()
        served, wait_s = 0, timeout
        while True:
            try:
                response = (
                    self._pipe.completed.get(timeout=wait_s)
                    if wait_s > 0
                    else self._pipe.completed.get_nowait()
                )
            except queue.Empty:
                break
            wait_s = 0
            served += self._deliver(response)
        dead = self._pipe.dead
        if dead is not None and not (self._has_died or self.is_closed):
            self._has_died = True
            self.purge()
            raise KafkaException(dead)
        return served

    def _deliver(self, response: Mapping[str, Any]) -> int:
        if response.get("event") == "error":
            self._on_error(self._pipe.underlying_error(response["error"]))
            return 0
        if self._closing and response.get("id") == self._closing:
            self.is_closed = True
            self._pipe.kill()
            return 0
        if on_return := self._on_flushed.pop(response.get("id", 0), None):
            if "error" in response:
                self._on_error(self._pipe.underlying_error(response["error"]))
            else:
                on_return(response["splits"] - self._splits)
                self._splits = response["splits"]
            return 0
        sent, on_delivery = self._in_flight.pop(response.get("id", 0), (None, None))
        if sent is None:
            return 0
        self._bytes -= len(sent.value() or b"")
        error = error_of(response["error"]) if "error" in response else None
        message = Message(
            sent.topic(),
            response.get("partition", sent.partition()),
            offset=response.get("offset"),
            value=sent.value(),
            error=error,
        )
        if on_delivery is not None:
            on_delivery(error, message)
        if error is not None and error.fatal() and not self._has_fatal_error:
            # As in librdkafka, a fatal error is also reported once for the client as a whole.
            self._has_fatal_error = True
            self._on_error(self._pipe.underlying_error(response["error"]))
        return 1

    def flush(self, timeout: float = _NO_TIMEOUT_S) -> int:
        """Wait for all delivery reports, and return the number still missing at the timeout."""
        end = time.monotonic() + timeout
        while self._in_flight and (left := end - time.monotonic()) > 0 and not self._pipe.dead:
            self.poll(min(left, 0.1))
        return len(self)

    def purge(self, **_: bool) -> None:
        """Abandon all in-flight records, with an unknown outcome."""
        abandoned, self._in_flight, self._bytes = self._in_flight, {}, 0
        error = KafkaError(KafkaError._PURGE_INFLIGHT, "given up")
        for message, on_delivery in abandoned.values():
            if on_delivery is not None:
                on_delivery(error, message)
        if self._pipe.dead is None and (abandoned or self._has_fatal_error):
            self._pipe.kill()

    def init_transactions(self, timeout: float = _NO_TIMEOUT_S) -> None:
        """Take over the transactional id."""
        self._call("init_transactions", timeout)

    def begin_transaction(self) -> None:
        self._call("begin_transaction", RESPONSE_S)

    def commit_transaction(self, timeout: float = _NO_TIMEOUT_S) -> None:
        self._call("commit_transaction", timeout)

    def abort_transaction(self, timeout: float = _NO_TIMEOUT_S) -> None:
        self._call("abort_transaction", timeout)

    def send_offsets_to_transaction(
        self,
        positions: Sequence[TopicPartition],
        group: Any,  # noqa: ANN401 (what `consumer_group_metadata` returned)
        timeout: float = _NO_TIMEOUT_S,
    ) -> None:
        """Commit a consumer's offsets with the transaction."""
        offsets = [[p.topic, p.partition, p.offset] for p in positions]
        self._call("send_offsets", timeout, offsets=offsets, group=group)

    def _call(self, op: str, timeout: float, **more: Any) -> None:  # noqa: ANN401
        # Let the client's own timeout end the call. Timing out here first would cause a second,
        # concurrent call.
        limit_s = max(timeout, RESPONSE_S) if timeout >= 0 else _NO_TIMEOUT_S
        try:
            self._pipe.call({"op": op, **more}, limit_s)
        finally:
            # As in librdkafka, reports that preceded the response are served before returning.
            self.poll(0)


class Consumer:
    """Replaces `confluent_kafka.Consumer`."""

    def __init__(self, config: Mapping[str, Any]) -> None:
        self._pipe = _open("consumer", config)
        self._on_error: Callable[[KafkaError], None] = config.get("error_cb", lambda _: None)
        self._on_commit = config.get("on_commit")
        self._reports_eof = bool(config.get("enable.partition.eof"))
        # Emulate librdkafka's auto-commit: commit stored offsets periodically and on close.
        self._commits = bool(config.get("enable.auto.commit")) and not config.get(AUTOMATIC)
        self._stores = self._commits and bool(config.get("enable.auto.offset.store", True))
        self._every_s = float(config.get("auto.commit.interval.ms", 5000)) / 1000
        self._stored: dict[tuple[str, int], int] = {}
        self._committed_s = time.monotonic()
        self._has_poll_failed = self._is_committing = False
        self._ends: dict[tuple[str, int], int] = {}
        self._assigned: dict[tuple[str, int], None] | None = None
        self._callbacks: dict[str, Any] = {}
        self._owned: set[tuple[str, int]] = set()

    def assign(self, partitions: Sequence[TopicPartition]) -> None:
        """Assign partitions, each starting at its offset."""
        self._assigned = {(p.topic, p.partition): None for p in partitions}
        self._assign(partitions)

    def incremental_unassign(self, partitions: Sequence[TopicPartition]) -> None:
        """Unassign partitions. A group member keeps them, since the caller reassigns them next."""
        if self._assigned is not None:
            for tp in partitions:
                self._assigned.pop((tp.topic, tp.partition), None)

    def incremental_assign(self, partitions: Sequence[TopicPartition]) -> None:
        """Assign more partitions. A group member only seeks to the offsets."""
        if self._assigned is None:
            for tp in partitions:
                self.seek(tp)
        else:
            self._assigned |= {(p.topic, p.partition): None for p in partitions}
            self._assign(partitions)

    def _assign(self, added: Sequence[TopicPartition]) -> None:
        offsets = {(p.topic, p.partition): _offset(p) for p in added}
        assignment = [[*tp, offsets.get(tp)] for tp in self._assigned or ()]
        self._pipe.call({"op": "assign", "partitions": assignment}, _NO_TIMEOUT_S)

    def seek(self, partition: TopicPartition) -> None:
        tp = [partition.topic, partition.partition, _offset(partition)]
        self._pipe.call({"op": "seek", "partition": tp}, _NO_TIMEOUT_S)

    def subscribe(self, topics: Sequence[str], **callbacks: Any) -> None:  # noqa: ANN401
        """Join the group."""
        self._callbacks = callbacks
        self._pipe.call({"op": "subscribe", "topics": list(topics)}, RESPONSE_S)

    def poll(self, timeout: float = _NO_TIMEOUT_S) -> Message | None:
        """Return the next record, or None on a timeout."""
        return next(iter(self.consume(1, timeout)), None)

    def consume(self, num_messages: int = 1, timeout: float = _NO_TIMEOUT_S) -> list[Message]:
        """Run the rebalance callbacks, and return the next records."""
        # Some adapters commit one at a time, so more would queue up before a revocation.
        if time.monotonic() > self._committed_s + self._every_s and not self._is_committing:
            self._commit_stored()
        response = self._poll(num_messages, timeout)
        messages = [_to_message(record) for record in response["records"]]
        if "assignment" in response:
            self._follow_assignment(response["assignment"], messages)
        if self._stores:
            for message in messages:
                self.store_offsets(message)
        for problem in response.get("errors", ()):
            error = self._pipe.underlying_error(problem)
            tps = problem.get("partitions") or ()
            messages += [Message(t, p, error=error) for t, p in tps]
            if not tps or error.fatal():
                self._on_error(error)
        while not self._pipe.completed.empty():
            self._completed(self._pipe.completed.get())
        if self._reports_eof:
            messages += self._eof_events(response.get("positions", ()), messages)
        return messages

    def _poll(self, max_records: int, timeout_s: float) -> dict[str, Any]:
        if self._has_poll_failed:
            pause(min(timeout_s, _ERROR_PAUSE_S))
        # It stays set if the call raises an error.
        self._has_poll_failed = True
        request = {"op": "poll", "max": max_records, "timeout_ms": int(timeout_s * 1000)}
        response = self._pipe.call(request, timeout_s + _NO_TIMEOUT_S, self._on_rebalance)
        self._has_poll_failed = bool(response.get("errors")) and not response["records"]
        return response

    def _follow_assignment(
        self, assignment: Iterable[Sequence[Any]], records: Sequence[Message]
    ) -> None:
        """Run the callbacks for what has changed in the assignment of an automatic consumer."""
        owned = {(topic, partition) for topic, partition in assignment}
        # A member that is fenced loses all its partitions at any moment, even as a poll returns.
        owned = owned or {(record.topic(), record.partition()) for record in records}
        for event, changed in (("revoked", self._owned - owned), ("assigned", owned - self._owned)):
            if changed:
                self._on_rebalance({"event": event, "partitions": sorted(changed)})
        self._owned = owned

    def _eof_events(
        self, positions: Iterable[Sequence[Any]], given: Sequence[Message]
    ) -> list[Message]:
        """Return EOF events for partitions without records. Positions skip control records."""
        with_records = {(message.topic(), message.partition()) for message in given}
        ends = []
        for topic, partition, offset in positions:
            tp = (topic, partition)
            if tp not in with_records and self._ends.get(tp) != offset:
                self._ends[tp] = offset
                error = KafkaError(KafkaError._PARTITION_EOF, "nothing more for now")
                ends.append(Message(topic, partition, offset=offset, error=error))
        return ends

    def _on_rebalance(self, event: Mapping[str, Any]) -> None:
        name = {"assigned": "on_assign", "revoked": "on_revoke", "lost": "on_lost"}.get(
            event["event"], ""
        )
        if event["event"] == "revoked":
            self._commit_stored(waits=True)
        for topic, partition in event["partitions"]:
            self._stored.pop((topic, partition), None)
        callback = self._callbacks.get(name)
        if callback is not None:
            callback(self, [TopicPartition(t, p) for t, p in event["partitions"]])

    def _completed(self, response: Mapping[str, Any]) -> None:
        self._is_committing = False
        error = error_of(response["error"]) if "error" in response else None
        cannot_commit = error is not None and error.code() == KafkaError._NOT_IMPLEMENTED
        if self._on_commit is not None and ("committed" in response or cannot_commit):
            self._on_commit(error, [TopicPartition(*tp) for tp in response.get("committed", ())])

    def store_offsets(self, message: Message) -> None:
        """Store the offset after this record for the next auto-commit."""
        offset = message.offset()
        if offset is not None:
            self._stored[message.topic(), message.partition()] = offset + 1

    def _commit_stored(self, *, waits: bool = False) -> None:
        self._committed_s = time.monotonic()
        if not self._commits or not self._stored:
            return
        offsets = [TopicPartition(*tp, offset) for tp, offset in self._stored.items()]
        self._stored, self._is_committing = {}, self._is_committing or not waits
        try:
            self.commit(offsets=offsets, asynchronous=not waits)
        except KafkaException as error:
            self._on_error(error.args[0])

    def commit(
        self,
        *,
        offsets: Sequence[TopicPartition] | None = None,
        asynchronous: bool = True,
    ) -> list[TopicPartition] | None:
        """Commit offsets, or the positions of all partitions."""
        tps = None if offsets is None else [[p.topic, p.partition, p.offset] for p in offsets]
        request = {"op": "commit", "offsets": tps, "async": asynchronous}
        if asynchronous:
            self._pipe.post(request)
            self._pipe.flush()
            return None
        response = self._pipe.call(request, _NO_TIMEOUT_S)
        return [TopicPartition(*tp) for tp in response["committed"]]

    def committed(
        self, partitions: Sequence[TopicPartition], timeout: float = _NO_TIMEOUT_S
    ) -> list[TopicPartition]:
        """Return the committed offset of each partition."""
        return self._offsets("committed", partitions, timeout)

    def position(self, partitions: Sequence[TopicPartition]) -> list[TopicPartition]:
        """Return the next offset to read for each partition."""
        return self._offsets("position", partitions, RESPONSE_S)

    def _offsets(
        self, op: str, partitions: Sequence[TopicPartition], timeout_s: float
    ) -> list[TopicPartition]:
        requested = [[p.topic, p.partition] for p in partitions]
        request = {"op": op, "partitions": requested, "timeout_ms": int(timeout_s * 1000)}
        offsets = self._pipe.call(request, timeout_s + 5)["offsets"]
        return [TopicPartition(t, p, _NO_OFFSET if o is None else o) for t, p, o in offsets]

    def get_watermark_offsets(
        self, partition: TopicPartition, timeout: float = _NO_TIMEOUT_S
    ) -> tuple[int, int]:
        tp = [partition.topic, partition.partition]
        request = {"op": "ends", "partition": tp, "timeout_ms": int(timeout * 1000)}
        response = self._pipe.call(request, timeout + 5)
        return int(response["low"]), int(response["high"])

    def list_topics(self, topic: str, timeout: float = _NO_TIMEOUT_S) -> Any:  # noqa: ANN401
        """Return topic metadata that lists only the partitions."""
        request = {"op": "partitions", "topic": topic, "timeout_ms": int(timeout * 1000)}
        numbers = self._pipe.call(request, timeout + 5)["partitions"]
        known = SimpleNamespace(error=None, partitions={number: None for number in numbers})
        return SimpleNamespace(topics={topic: known})

    def consumer_group_metadata(self) -> Any:  # noqa: ANN401 (opaque to the caller)
        """Return what a producer needs to commit offsets for this consumer."""
        return self._pipe.call({"op": "group_metadata"}, RESPONSE_S)["group"]

    def close(self) -> None:
        """Leave the group and end the client process."""
        self._commit_stored(waits=True)
        self._pipe.close(RESPONSE_S)


def _offset(tp: TopicPartition) -> int | str | None:
    if tp.offset == _BEGINNING:
        return "beginning"
    if tp.offset == _END:
        return "end"
    return tp.offset if tp.offset >= 0 else None


def _to_message(record: Sequence[Any]) -> Message:
    topic, partition, offset, key, value, *more = record
    headers = [(name, to_bytes(content) or b"") for name, content in more[0]] if more else None
    return Message(
        topic, partition, offset=offset, key=to_bytes(key), value=to_bytes(value), headers=headers
    )


def stand_in(*, is_shared: bool = False) -> None:
    """Replace the classes of confluent-kafka. No client module may have been imported yet."""
    BEFORE_EXIT.append(kill_all)
    if is_shared:
        _SHARED.append(Pipe("none", {}))
    hello = _SHARED[0].hello if _SHARED else identify()
    versions = {str(hello.get("client", "client")): str(hello.get("version", "unknown"))}
    patched: Any = confluent_kafka
    patched.Producer, patched.Consumer = Producer, Consumer
    patched.stood_in_for = versions


def main() -> None:
    """Run a client module with the replacement classes."""
    module, settings = sys.argv[1:3]
    stand_in(is_shared=module == _HOST)
    sys.argv = [module, settings]
    runpy.run_module(module, run_name="__main__", alter_sys=True)


if __name__ == "__main__":
    main()
