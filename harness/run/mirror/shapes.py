"""The topics that a run adds to the source, because they make offsets hard to translate."""

import logging
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass
from itertools import count
from random import Random
from typing import Any

from confluent_kafka import KafkaException, Producer, TopicPartition
from confluent_kafka.admin import AdminClient

from harness.cluster.kafka_cluster import KafkaCluster
from harness.cluster.protocol.admin import CLIENT_CONFIG
from harness.core.cluster import TopicSpec
from harness.core.errors import ClusterBroken
from harness.run.mirror.formats import now_ms

log = logging.getLogger(__name__)

QUIET, TRANSACTIONS, COMPACTED = "quiet", "transactions", "compacted"
FEW, MANY, DELETED = 0, 1, 2
"""The partitions of QUIET that always have a few records, several syncs, and a deleted start."""

SPARE_RECORDS = 450
"""Those of the last partition of QUIET, in which no group commits until the faults are over."""

_RETENTION = "retention.ms", "retention.bytes"
_WRITE_S = 30.0
_OLD_MS = 30 * 86_400_000
"""Older than the brokers' default retention."""
_ABORTED_SHARE = 0.2


@dataclass(frozen=True, slots=True, kw_only=True)
class Shapes:
    """By partition of QUIET, the records that come `early`, before MirrorMaker starts, and `late`.

    The first `deleted` records of the partition DELETED are gone by then.
    """

    early: Mapping[int, int]
    late: Mapping[int, int]
    deleted: int
    compacted: int

    @classmethod
    def draw(cls, random: Random) -> "Shapes":
        others = range(DELETED + 1, random.choice((4, 8, 24)))
        deleted = random.randint(1, 200)
        sizes = (0, 0, 1, 7, 100, 250)
        return cls(
            early={DELETED: deleted + random.choice((0, 1, 150))}
            | {number: random.choice(sizes) for number in others},
            late={FEW: random.randint(1, 50), MANY: random.randint(450, 900)}
            | {number: random.choice(sizes) for number in (DELETED, *others)}
            | {others.stop: SPARE_RECORDS},
            deleted=deleted,
            compacted=random.randint(20, 200),
        )

    @property
    def spare(self) -> int:
        return max(self.late)

    @property
    def ends(self) -> dict[int, int]:
        return {number: self.early.get(number, 0) + late for number, late in self.late.items()}


class ShapeWriter:
    """Every value is unique. Methods raise ClusterBroken, except `transact`."""

    def __init__(
        self, source: KafkaCluster, like: TopicSpec, shapes: Shapes, random: Random
    ) -> None:
        self._source, self._like, self._shapes, self._random = source, like, shapes, random
        self._config: dict[str, Any] = {
            **CLIENT_CONFIG,
            **source.access.config(),
            "enable.idempotence": True,
        }
        self._config.pop("topic.metadata.refresh.interval.ms")
        self._numbers = count()
        self._transactor: Producer | None = None

    def write_early(self) -> None:
        self._create(QUIET, len(self._shapes.late))
        self._create(TRANSACTIONS, 2)
        self._write(QUIET, self._shapes.early)
        start = TopicPartition(QUIET, DELETED, self._shapes.deleted)
        with AdminClient(self._config, logger=log) as admin:
            try:
                admin.delete_records([start])[start].result(_WRITE_S)
            except (KafkaException, TimeoutError) as error:
                raise ClusterBroken(f"Records of {QUIET} could not be deleted: {error}") from error

    def write_compacted(self) -> None:
        """Create a topic with old records, whose keys are all different."""
        self._create(COMPACTED, 1, policy="compact")
        self._write(COMPACTED, {0: self._shapes.compacted}, now_ms() - _OLD_MS)

    def write_late(self) -> None:
        self._write(QUIET, self._shapes.late)

    def transact(self) -> None:
        """Commit or abort one transaction. After a failure, the next call has a new producer."""
        try:
            producer = self._transactor = self._transactor or self._new_transactor()
            producer.begin_transaction()
            for partition in range(2):
                for _ in range(self._random.randint(1, 9)):
                    self._send(producer, TRANSACTIONS, partition)
            producer.flush(_WRITE_S)
            is_aborted = self._random.random() < _ABORTED_SHARE
            (producer.abort_transaction if is_aborted else producer.commit_transaction)(_WRITE_S)
        except KafkaException as error:
            log.debug("A transaction has failed: %s", error)
            self._transactor = None

    def end_transactions(self) -> None:
        """Abort an open one, which would block the final read."""
        self._transactor = None
        with suppress(KafkaException):
            self._new_transactor()

    def _new_transactor(self) -> Producer:
        own = {"transactional.id": "kafka-chaos-mirror", "transaction.timeout.ms": 15_000}
        producer = Producer({**self._config, **own}, logger=log)
        producer.init_transactions(_WRITE_S)
        return producer

    def _create(self, name: str, partitions: int, policy: str = "delete") -> None:
        # Only its cleanup policy may protect the old records of a compacted topic.
        inherited = "min.insync.replicas", *(_RETENTION if policy == "delete" else ())
        own = {key: value for key, value in self._like.config if key in inherited}
        self._source.create_topic(
            TopicSpec(
                name=name,
                partitions=partitions,
                replication_factor=self._like.replication_factor,
                config=(*own.items(), ("cleanup.policy", policy)),
            )
        )

    def _write(self, topic: str, counts: Mapping[int, int], timestamp_ms: int = 0) -> None:
        errors: list[object] = []
        own = {"on_delivery": lambda error, _: errors.append(error)}
        producer = Producer({**self._config, **own}, logger=log)
        for partition, records in counts.items():
            for _ in range(records):
                self._send(producer, topic, partition, timestamp_ms)
        if producer.flush(_WRITE_S) or any(errors):
            reason = next(filter(None, errors), "no acknowledgement")
            raise ClusterBroken(f"The records of {topic} were not written: {reason}")

    def _send(self, producer: Producer, topic: str, partition: int, timestamp_ms: int = 0) -> None:
        number = b"%d" % next(self._numbers)
        producer.produce(
            topic,
            b"record " + number,
            number,
            partition,
            timestamp=timestamp_ms,
            headers=[("number", number)],
        )
