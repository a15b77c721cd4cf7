"""The adapter for kafka-python."""

import importlib
import threading
from collections.abc import Callable, Collection, Mapping, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import suppress
from typing import Any

import kafka
import kafka.future
from kafka import KafkaConsumer, KafkaProducer, OffsetAndMetadata, TopicPartition
from kafka.coordinator.assignors.range import RangePartitionAssignor
from kafka.coordinator.assignors.roundrobin import RoundRobinPartitionAssignor
from kafka.errors import KafkaError, KafkaTimeoutError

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

_COMMON_KEYS = (
    "connections.max.idle.ms",
    "metadata.max.age.ms",
    "reconnect.backoff.ms",
    "reconnect.backoff.max.ms",
    "request.timeout.ms",
    "retry.backoff.ms",
    "send.buffer.bytes",
    "receive.buffer.bytes",
)
_PRODUCER_KEYS = (
    "acks",
    "enable.idempotence",
    "retries",
    "max.in.flight.requests.per.connection",
    "linger.ms",
    "batch.size",
    "delivery.timeout.ms",
    "compression.type",
    "transaction.timeout.ms",
    "max.request.size",
    "max.block.ms",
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
_COMMIT_MS, _POSITION_MS, _CLOSE_S = 30_000, 1_000, 10


def _guarantees(config: Mapping[str, Any]) -> Json:
    return {
        "acks": acks_name(config["acks"]),
        "idempotence": config["enable_idempotence"],
        "retries": min(config["retries"], UNLIMITED),
        "max_in_flight": config["max_in_flight_requests_per_connection"],
    }


def _committable(offsets: Offsets) -> dict[TopicPartition, OffsetAndMetadata]:
    return {TopicPartition(*tp): OffsetAndMetadata(at, "", -1) for tp, at in offsets.items()}


class Producer:
    def __init__(self, settings: Settings) -> None:
        arguments = settings.arguments(*_COMMON_KEYS, *_PRODUCER_KEYS)
        if arguments.get("compression_type") == "none":
            del arguments["compression_type"]
        self._producer = KafkaProducer(**arguments)

    def settings(self) -> Json:
        return _guarantees(self._producer.config)

    def with_state(self, error: Json) -> Json:
        # No public method returns the producer's state.
        manager = self._producer._transaction_manager
        if manager is None:
            return error
        fatal = manager.last_error if manager.has_fatal_error() else None
        return with_producer_state(error, fatal, must_abort=manager.has_abortable_error())

    def send(
        self,
        record: Record,
        on_success: Callable[[int, int], None],
        on_error: Callable[[BaseException], None],
    ) -> None:
        future = self._producer.send(
            record.topic, record.value, record.key, list(record.headers), record.partition
        )
        future.add_callback(lambda sent: on_success(sent.partition, sent.offset))
        future.add_errback(on_error)

    def init_transactions(self) -> None:
        self._producer.init_transactions()

    def begin_transaction(self) -> None:
        self._producer.begin_transaction()

    def send_offsets(self, offsets: Offsets, group: str) -> None:
        self._producer.send_offsets_to_transaction(_committable(offsets), group)

    def failed_send(self) -> None:
        """The documentation promises atomicity, so the library must fail the commit."""

    def commit_transaction(self) -> None:
        self._producer.commit_transaction()

    def abort_transaction(self) -> None:
        self._producer.abort_transaction()

    def close(self) -> None:
        self._producer.close(_CLOSE_S)


class Consumer:
    def __init__(self, settings: Settings) -> None:
        assignors = {
            "RangeAssignor": RangePartitionAssignor,
            "RoundRobinAssignor": RoundRobinPartitionAssignor,
        }
        with suppress(ImportError):
            module = importlib.import_module("kafka.coordinator.assignors.cooperative_sticky")
            assignors["CooperativeStickyAssignor"] = module.CooperativeStickyAssignor
        self._consumer = KafkaConsumer(
            **settings.arguments(*_COMMON_KEYS, *_CONSUMER_KEYS),
            **settings.assignors(assignors),
            enable_auto_commit=settings.is_automatic,
        )
        self._poller = ThreadPoolExecutor(1)

    def with_state(self, error: Json) -> Json:
        return with_consumer_state(error)

    def assign(self, partitions: Sequence[Partition]) -> None:
        self._consumer.assign([TopicPartition(*each) for each in partitions])

    def assignment(self) -> Collection[Partition]:
        return {(tp.topic, tp.partition) for tp in self._consumer.assignment()}

    def seek(self, partition: Partition, offset: int | str) -> None:
        tp = TopicPartition(*partition)
        if offset == "beginning":
            self._consumer.seek_to_beginning(tp)
        elif offset == "end":
            self._consumer.seek_to_end(tp)
        else:
            self._consumer.seek(tp, offset)

    def subscribe(self, topics: Sequence[str], on_rebalance: OnRebalance) -> None:
        self._consumer.subscribe(list(topics), listener=self._listener(on_rebalance))
        # If the first metadata arrives after the join, the leader rejoins, and a poll that times
        # out meanwhile leaves it outside the group for good (docs/reference/clients.md).
        with suppress(KafkaError):
            self._consumer.topics()

    def _listener(self, on_rebalance: OnRebalance) -> object:
        """Return a rebalance listener in which the harness can commit."""

        def blocking(event: str) -> Callable[..., object]:
            return lambda _, partitions: on_rebalance(event, list(partitions))()

        def awaiting(event: str) -> Callable[..., object]:
            async def callback(_: object, partitions: Collection[Partition]) -> None:
                report, handled = on_rebalance(event, list(partitions)), kafka.future.Future()

                def report_and_resume() -> None:
                    report()
                    self._consumer._net.call_soon_threadsafe(lambda: handled.success(None))

                threading.Thread(target=report_and_resume, daemon=True).start()
                await handled

            return callback

        # From 3.0, listeners run on the I/O thread, and blocking work belongs in another thread.
        base = getattr(kafka, "AsyncConsumerRebalanceListener", kafka.ConsumerRebalanceListener)
        method = blocking if base is kafka.ConsumerRebalanceListener else awaiting
        events = ("assigned", "revoked", "lost")
        return type("Listener", (base,), {f"on_partitions_{e}": method(e) for e in events})()

    def fetch(self, max_records: int, timeout_ms: int, result: "Future[list[Record]]") -> None:
        def poll() -> None:
            try:
                result.set_result(records_of(self._consumer.poll(timeout_ms, max_records)))
            except Exception as error:  # noqa: BLE001 (reported by the poll)
                result.set_exception(error)

        self._poller.submit(poll)

    def commit(self, offsets: Offsets) -> None:
        self._consumer.commit(_committable(offsets), timeout_ms=_COMMIT_MS)

    def commit_async(
        self, offsets: Offsets, on_done: Callable[[BaseException | None], None]
    ) -> None:
        self._consumer.commit_async(
            _committable(offsets),
            lambda _, result: on_done(result if isinstance(result, BaseException) else None),
        )

    def committed(self, partition: Partition, timeout_ms: int) -> int | None:
        offset: int | None = self._consumer.committed(
            TopicPartition(*partition), timeout_ms=timeout_ms
        )
        return offset

    def position(self, partition: Partition) -> int | None:
        if partition not in self.assignment():
            return None
        with suppress(KafkaTimeoutError):
            offset: int | None = self._consumer.position(TopicPartition(*partition), _POSITION_MS)
            return offset
        return None

    def ends(self, partition: Partition, timeout_ms: int) -> tuple[int, int]:
        tp = TopicPartition(*partition)
        # Before 3.0, these calls take no timeout.
        limit = {} if kafka.__version__.startswith("2.") else {"timeout_ms": timeout_ms}
        low = self._consumer.beginning_offsets([tp], **limit)[tp]
        return low, self._consumer.end_offsets([tp], **limit)[tp]

    def partitions(self, topic: str, timeout_ms: int) -> Collection[int]:
        del timeout_ms
        return self._consumer.partitions_for_topic(topic) or ()

    def close(self) -> None:
        self._consumer.close(autocommit=self._consumer.config["enable_auto_commit"])


if __name__ == "__main__":
    library = Library(
        name="kafka-python",
        version=kafka.__version__,
        defaults=lambda: _guarantees(KafkaProducer.DEFAULT_CONFIG),
        producer=Producer,
        consumer=Consumer,
    )
    Server(library).serve()
