"""Record a program's own confluent-kafka clients as an op history."""

import logging
import secrets
import time
from collections.abc import Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Any, TypeVar, cast
from uuid import uuid4

from confluent_kafka import Consumer, KafkaError, KafkaException, Producer, TopicPartition

from harness.core.clients.producer_settings import weakest
from harness.core.contract import Contract
from harness.core.errors import UsageError
from harness.core.support.progress import Say
from harness.core.wait import wait_until
from harness.history.op_history import OpHistoryFile, names_in, producers_in
from harness.history.op_history import merge as merge
from workloads.clients.librdkafka import settings_of
from workloads.recorder.absent_offsets import PartitionRead, absent_ranges
from workloads.recorder.recorded_clients import (
    Delivery,
    Identify,
    Identities,
    RecordedConsumer,
    RecordedProducer,
)

if TYPE_CHECKING:
    from verifiers.op_history.verdict import HistoryVerdict

_LOG = logging.getLogger(__name__)
_PROCESSES = 1 << 22
_POLL_S = 0.2
_REQUEST_S = 10.0

P = TypeVar("P", bound=Producer)
C = TypeVar("C", bound=Consumer)


class Recorder:
    """A context manager that records clients as an op history (docs/reference/op-history.md).

    Wrap each client: `producer = recorder.producer(Producer(config))`. Every record gets a
    `kafka-chaos-id` header of up to 19 digits, which identifies it when it is read. Headers need
    Kafka 0.11 or later. Records without the header are ignored and counted in `foreign`. A record
    with the header that no recorded producer sent is a `phantom`, so start with a new topic.

    Call `read_all` at the end, so that the history contains everything in the topic.
    """

    def __init__(
        self,
        path: Path | str,
        *,
        process: int | None = None,
        identify: Identify | None = None,
    ) -> None:
        """Start a recording.

        Args:
            path: a new file. It contains every completed op even if the program is killed. The
                order of concurrent sends can be verified only after `close`.
            process: a unique number from 0 to 4,194,303, if several processes each record their
                own file. The default is random.
            identify: identifies records by content instead of a header. It takes the topic, key
                and value, and returns a string or a 64-bit integer that is unique within the
                partition, or None to ignore the record.

        Raises:
            UsageError: the file exists or cannot be created, or `process` is out of range.
        """
        if process is not None and not 0 <= process < _PROCESSES:
            raise UsageError(f"process={process} of a recorder is not from 0 to {_PROCESSES - 1}.")
        number = secrets.randbelow(_PROCESSES) if process is None else process
        self.path = Path(path)
        self._history = OpHistoryFile(self.path, number)
        self._identities = Identities(number, identify)
        self._producers: list[RecordedProducer] = []

    def __enter__(self) -> "Recorder":
        return self

    def __exit__(self, *error: object) -> None:
        self.close()

    @property
    def foreign(self) -> Mapping[str, int]:
        """The number of records that were read but had no identity, by topic."""
        return dict(self._history.foreign)

    def producer(self, producer: P, *, on_delivery: Delivery | None = None) -> P:
        """Wrap a producer so that its sends are recorded.

        The wrapper is not an instance of the producer's class. Per-record callbacks still run.
        `produce_batch` sends records one by one.

        Args:
            producer: an unused confluent-kafka producer. With `delivery.report.only.error`, no
                record is ever recorded as acknowledged.
            on_delivery: the `on_delivery` callback in the producer's configuration, if any. It
                cannot be read from the producer.
        """
        settings = settings_of(producer)
        if settings is None:
            _LOG.warning("cannot read the producer's settings: the contract is not checked")
        self._history.note_producer(settings)
        # With acks=0, librdkafka invents some offsets (finding 35).
        has_offsets = settings is None or settings.acks != "0"
        recorded = RecordedProducer(
            producer, self._history, self._identities, on_delivery, has_offsets=has_offsets
        )
        self._producers.append(recorded)
        return cast("P", recorded)

    def consumer(self, consumer: C) -> C:
        """Wrap an unused consumer so that its polls are recorded.

        The wrapper is not an instance of the consumer's class, and removes the header from records.
        With `isolation.level=read_uncommitted`, reading an aborted record is INVALID (G1a).
        """
        return cast("C", RecordedConsumer(consumer, self._history, self._identities))

    def read_all(self, config: Mapping[str, Any], *topics: str, timeout_s: float = 120.0) -> None:
        """Record a full read of the topics by a new consumer that connects with `config`.

        It also records where each partition ends, so that a record that another consumer has read
        is lost if this read lacks it.

        Raises:
            WaitTimeout: the end of a partition was not reached within `timeout_s`.
            UsageError: a topic does not exist.
        """
        overrides = {
            # Request faults spare this client id.
            "client.id": "kafka-chaos",
            "group.id": f"kafka-chaos-{uuid4()}",
            "enable.auto.commit": False,
            "enable.partition.eof": True,
            "auto.offset.reset": "earliest",
        }
        config, since_ns = {**config, **overrides}, time.monotonic_ns()
        consumer = self.consumer(Consumer(config))
        try:
            partitions = [
                TopicPartition(topic, partition, 0)
                for topic in topics
                for partition in self._partitions(consumer, topic, timeout_s)
            ]
            reads = {(tp.topic, tp.partition): PartitionRead() for tp in partitions}
            consumer.assign(partitions)

            def is_read() -> bool:
                for message in consumer.consume(1000, _POLL_S):
                    error, offset = message.error(), message.offset() or 0
                    place = (message.topic() or "", message.partition() or 0)
                    if error is None:
                        reads[place].add(offset, has_key=message.key() is not None)
                    elif error.code() == KafkaError._PARTITION_EOF:
                        reads[place].end = offset
                return all(read.end is not None for read in reads.values())

            wait_until(
                is_read, timeout_s=timeout_s, what="the end of every partition", interval_s=0
            )
        finally:
            consumer.close()

        def has_noted_ends() -> bool:
            try:
                ranges = absent_ranges(config, reads, min(timeout_s, _REQUEST_S))
            except KafkaException as error:
                # For example, a new leader does not report its offsets yet.
                _LOG.info("cannot get the offsets of %s: %s", ", ".join(topics), error)
                return False
            self._history.note_absent(ranges, since_ns)
            return True

        wait_until(
            has_noted_ends, timeout_s=timeout_s, interval_s=1, what="each partition's offsets"
        )

    def close(self) -> None:
        """End the recording. In-flight sends get an unknown outcome, and clients stay open.

        Raises:
            UsageError: something else changed the file during the recording.
        """
        if self._history.closed:
            return
        for producer in self._producers:
            producer.finish()
        self._history.close()
        if foreign := self.foreign:
            _LOG.warning("records without an identity were read and left out: %s", foreign)
        merge([self.path], self.path)

    def verify(
        self,
        *,
        contract: Contract | None = None,
        master: str | None = None,
        exact: bool = False,
        say: Say = _LOG.info,
    ) -> "HistoryVerdict":
        """Close the recording and verify it. The arguments are those of `kafka_chaos.verify`.

        The contract uses the recorded producers' settings (docs/guides/python.md). Without
        `contract`, the topic is assumed to have the defaults of `Contract`. With `identify`, each
        example's `record` is the string that it returned.

        Raises:
            UsageError: the contract contradicts the settings of a recorded producer.
            EnvironmentBroken: there is no Java, or Spark did not start.
        """
        from kafka_chaos.runs import verify

        self.close()
        if contract is None:
            known = [settings for settings in producers_in(self.path) if settings is not None]
            contract = Contract(acks=weakest(known).acks) if known else Contract()
        verdict = cast(
            "HistoryVerdict",
            verify(self.path, contract=contract, master=master, exact=exact, say=say),
        )
        named = names_in(self.path, verdict.values)
        return verdict.naming(named.get)

    @staticmethod
    def _partitions(consumer: Consumer, topic: str, timeout_s: float) -> list[int]:
        try:
            listed = consumer.list_topics(topic, timeout=timeout_s).topics[topic]
        except KafkaException as error:
            raise UsageError(f"Cannot list the partitions of {topic}: {error}") from error
        if listed.error is not None or not listed.partitions:
            raise UsageError(f"There is no topic {topic} that could be read.")
        return sorted(listed.partitions)
