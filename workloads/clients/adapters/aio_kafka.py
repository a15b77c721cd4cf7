"""The adapter for aiokafka. The library runs on an event loop in its own thread."""

import asyncio
import threading
from collections.abc import Awaitable, Callable, Collection, Sequence
from concurrent.futures import Future
from contextlib import suppress
from typing import Any, TypeVar

import aiokafka
from aiokafka import AIOKafkaConsumer, AIOKafkaProducer, TopicPartition
from aiokafka.coordinator.assignors.range import RangePartitionAssignor
from aiokafka.coordinator.assignors.roundrobin import RoundRobinPartitionAssignor
from aiokafka.errors import IllegalStateError

from workloads.clients.adapters.library import (
    UNLIMITED,
    Json,
    Library,
    Offsets,
    OnRebalance,
    Partition,
    Record,
    Settings,
    acks_name,
    records_of,
    with_consumer_state,
    with_producer_state,
)
from workloads.clients.adapters.server import Server

T = TypeVar("T")

_COMMON_KEYS = (
    "connections.max.idle.ms",
    "metadata.max.age.ms",
    "request.timeout.ms",
    "retry.backoff.ms",
)
_PRODUCER_KEYS = (
    "acks",
    "enable.idempotence",
    "linger.ms",
    "compression.type",
    "transaction.timeout.ms",
    "max.request.size",
)
_CONSUMER_KEYS = (
    "auto.offset.reset",
    "isolation.level",
    "check.crcs",
    "session.timeout.ms",
    "heartbeat.interval.ms",
    "max.poll.interval.ms",
    "fetch.min.bytes",
    "fetch.max.bytes",
    "fetch.max.wait.ms",
    "max.partition.fetch.bytes",
    "auto.commit.interval.ms",
    "client.rack",
)
_ASSIGNORS = {
    "RangeAssignor": RangePartitionAssignor,
    "RoundRobinAssignor": RoundRobinPartitionAssignor,
}
_COMMIT_MS, _POSITION_MS, _CLOSE_MS, _OVERTIME_MS = 30_000, 1_000, 10_000, 100

_LOOP = asyncio.new_event_loop()


def _start(call: Callable[[], Awaitable[T] | T], timeout_ms: int | None = None) -> "Future[T]":
    """Start a function or coroutine function on the event loop."""

    async def perform() -> T:
        async with asyncio.timeout(timeout_ms and timeout_ms / 1000):
            result = call()
            return await result if isinstance(result, Awaitable) else result

    return asyncio.run_coroutine_threadsafe(perform(), _LOOP)


def _run(call: Callable[[], Any], timeout_ms: int | None = None) -> Any:  # noqa: ANN401 (untyped)
    return _start(call, timeout_ms).result()


def _connect(client: AIOKafkaProducer | AIOKafkaConsumer) -> None:
    try:
        _run(client.start)
    except Exception:
        _run(client.stop)
        raise


def _by_partition(offsets: Offsets) -> dict[TopicPartition, int]:
    return {TopicPartition(*partition): offset for partition, offset in offsets.items()}


def _guarantees(producer: AIOKafkaProducer) -> Json:
    # It retries until the batch expires, and has one request per broker in flight (`Sender`).
    return {
        "acks": acks_name(producer._sender._acks),
        "idempotence": producer._txn_manager is not None,
        "retries": UNLIMITED,
        "max_in_flight": 1,
    }


def _defaults() -> Json:
    unstarted = _run(AIOKafkaProducer)
    _run(unstarted.stop)
    return _guarantees(unstarted)


class Producer:
    def __init__(self, settings: Settings) -> None:
        arguments = settings.arguments(
            *_COMMON_KEYS, *_PRODUCER_KEYS, renamed={"batch.size": "max_batch_size"}
        )
        if arguments.get("compression_type") == "none":
            del arguments["compression_type"]
        self._is_transactional = "transactional_id" in arguments
        self._sends: list[asyncio.Future[Any]] = []
        self._producer = _run(lambda: AIOKafkaProducer(**arguments))
        # start() takes over the transactional id, so it must wait for `init_transactions`.
        if not self._is_transactional:
            _connect(self._producer)

    def settings(self) -> Json:
        return _guarantees(self._producer)

    def with_state(self, error: Json) -> Json:
        # No public method returns the producer's state. A fatal error ends its sender task.
        task, manager = self._producer._sender.sender_task, self._producer._txn_manager
        has_failed = task is not None and task.done() and not task.cancelled()
        must_abort = manager is not None and manager.state.name == "ABORTABLE_ERROR"
        fatal = task.exception() if has_failed else None
        return with_producer_state(error, fatal, must_abort=must_abort)

    def send(
        self,
        record: Record,
        on_success: Callable[[int, int], None],
        on_error: Callable[[BaseException], None],
    ) -> None:
        topic, key, value, partition = record.topic, record.key, record.value, record.partition

        def on_done(delivery: "asyncio.Future[Any]") -> None:
            if error := delivery.exception():
                on_error(error)
            elif (sent := delivery.result()) is None:
                # With acks=0, there is no metadata.
                on_success(-1 if partition is None else partition, -1)
            else:
                on_success(sent.partition, sent.offset)

        async def queue() -> None:
            nonlocal partition
            if partition is None and not self._producer._sender._acks:
                # Only this private method tells where such a record goes.
                await self._producer.partitions_for(topic)
                partition = self._producer._partition(topic, None, key, value, key, value)
            delivery = await self._producer.send(
                topic, value, key, partition, headers=list(record.headers)
            )
            delivery.add_done_callback(on_done)
            if self._is_transactional:
                self._sends.append(delivery)

        _run(queue)

    def init_transactions(self) -> None:
        _run(self._producer.start)

    def begin_transaction(self) -> None:
        self._sends = []
        _run(self._producer.begin_transaction)

    def send_offsets(self, offsets: Offsets, group: str) -> None:
        _run(lambda: self._producer.send_offsets_to_transaction(_by_partition(offsets), group))

    def failed_send(self) -> BaseException | None:
        """Await the sends, as `send_and_wait` does in the documentation's transactions."""
        results = _run(lambda: asyncio.gather(*self._sends, return_exceptions=True))
        return next((each for each in results if isinstance(each, BaseException)), None)

    def commit_transaction(self) -> None:
        _run(self._producer.commit_transaction)

    def abort_transaction(self) -> None:
        _run(self._producer.abort_transaction)

    def close(self) -> None:
        _run(self._producer.stop, _CLOSE_MS)


class Consumer:
    def __init__(self, settings: Settings) -> None:
        arguments = settings.arguments(*_COMMON_KEYS, *_CONSUMER_KEYS)
        arguments |= settings.assignors(_ASSIGNORS) | {"enable_auto_commit": settings.is_automatic}
        self._consumer = _run(lambda: AIOKafkaConsumer(**arguments))
        _connect(self._consumer)

    def with_state(self, error: Json) -> Json:
        return with_consumer_state(error)

    def assign(self, partitions: Sequence[Partition]) -> None:
        if set(partitions) == self.assignment():
            return
        # assign() forgets every position.
        kept = {tp: self.position(tp) for tp in self.assignment() if tp in partitions}
        _run(lambda: self._consumer.assign([TopicPartition(*each) for each in partitions]))
        for partition, offset in kept.items():
            if offset is not None:
                self.seek(partition, offset)

    def assignment(self) -> Collection[Partition]:
        return {(tp.topic, tp.partition) for tp in _run(self._consumer.assignment)}

    def seek(self, partition: Partition, offset: int | str) -> None:
        tp = TopicPartition(*partition)
        if isinstance(offset, int):
            _run(lambda: self._consumer.seek(tp, offset))
            return
        seek = getattr(self._consumer, f"seek_to_{offset}")
        # The reset is requested at once, and completes in the background if there is no leader.
        with suppress(TimeoutError):
            _run(lambda: seek(tp), _POSITION_MS)

    def subscribe(self, topics: Sequence[str], on_rebalance: OnRebalance) -> None:
        class Listener(aiokafka.ConsumerRebalanceListener):  # type: ignore[misc]  # untyped
            async def on_partitions_revoked(self, revoked: Collection[Partition]) -> None:
                await asyncio.to_thread(on_rebalance("revoked", list(revoked)))

            async def on_partitions_assigned(self, assigned: Collection[Partition]) -> None:
                await asyncio.to_thread(on_rebalance("assigned", list(assigned)))

        _run(lambda: self._consumer.subscribe(list(topics), listener=Listener()))

    def fetch(self, max_records: int, timeout_ms: int, result: "Future[list[Record]]") -> None:
        async def poll() -> None:
            try:
                # getmany() ignores its own timeout during a rebalance.
                async with asyncio.timeout((timeout_ms + _OVERTIME_MS) / 1000):
                    polled = await self._consumer.getmany(
                        timeout_ms=timeout_ms, max_records=max_records
                    )
            except TimeoutError:
                result.set_result([])
            except Exception as error:  # noqa: BLE001 (reported by the poll)
                result.set_exception(error)
            else:
                result.set_result(records_of(polled))

        asyncio.run_coroutine_threadsafe(poll(), _LOOP)

    def commit(self, offsets: Offsets) -> None:
        _run(lambda: self._consumer.commit(_by_partition(offsets)), _COMMIT_MS)

    def commit_async(
        self, offsets: Offsets, on_done: Callable[[BaseException | None], None]
    ) -> None:
        commit: Future[None] = _start(
            lambda: self._consumer.commit(_by_partition(offsets)), _COMMIT_MS
        )
        commit.add_done_callback(lambda done: on_done(done.exception()))

    def committed(self, partition: Partition, timeout_ms: int) -> int | None:
        tp = TopicPartition(*partition)
        offset: int | None = _run(lambda: self._consumer.committed(tp), timeout_ms)
        return offset

    def position(self, partition: Partition) -> int | None:
        tp = TopicPartition(*partition)
        with suppress(TimeoutError, IllegalStateError):
            offset: int = _run(lambda: self._consumer.position(tp), _POSITION_MS)
            return offset
        return None

    def ends(self, partition: Partition, timeout_ms: int) -> tuple[int, int]:
        tp = TopicPartition(*partition)
        low = _run(lambda: self._consumer.beginning_offsets([tp]), timeout_ms)[tp]
        return low, _run(lambda: self._consumer.end_offsets([tp]), timeout_ms)[tp]

    def partitions(self, topic: str, timeout_ms: int) -> Collection[int]:
        # partitions_for_topic() only reads the cache, which has no topic before a subscription.
        cluster = _run(self._consumer._client.fetch_all_metadata, timeout_ms)
        return cluster.partitions_for_topic(topic) or ()

    def close(self) -> None:
        _run(self._consumer.stop, _CLOSE_MS)


if __name__ == "__main__":
    threading.Thread(target=_LOOP.run_forever, daemon=True).start()
    library = Library(
        name="aiokafka",
        version=aiokafka.__version__,
        defaults=_defaults,
        producer=Producer,
        consumer=Consumer,
    )
    Server(library).serve()
