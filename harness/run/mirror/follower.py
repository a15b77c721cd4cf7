"""Follows the target, so that the run knows what to wait for. The verdict does not depend on it."""

import logging
import re
import time
from collections import Counter
from collections.abc import Collection, Iterable, Sequence

from confluent_kafka import OFFSET_BEGINNING, Consumer, TopicPartition

from harness.cluster.kafka_cluster import KafkaCluster
from harness.cluster.protocol.admin import CLIENT_CONFIG, Admin
from harness.run.mirror.formats import checkpoint_in
from harness.run.mirror.groups import Place

log = logging.getLogger(__name__)

CHECKPOINTS, SYNCS = r".*checkpoints.*internal", r"mm2-offset-syncs.*internal"
_LIST_EVERY_S = 1.0


def named_like(pattern: str, topics: Iterable[str]) -> list[str]:
    return [topic for topic in topics if re.fullmatch(pattern, topic)]


class Follower:
    """The replication policy chooses the names in the target, so they are looked up.

    Attributes:
        remote: by topic of the source, its name in the target.
        newest_ms: by partition of a `busy` topic, the latest timestamp among its copies.
        checkpoints: their number, by group, remote topic and partition.
    """

    def __init__(self, target: KafkaCluster, topics: Sequence[str], busy: Collection[str]) -> None:
        self._topics, self._busy, self._admin = topics, busy, Admin(target.access)
        own = {"group.id": "kafka-chaos", "enable.auto.commit": False, "fetch.wait.max.ms": 200}
        config = {**CLIENT_CONFIG, **target.access.config(), **own, "auto.offset.reset": "earliest"}
        self._consumer = Consumer(config, logger=log)
        self.remote: dict[str, str] = {}
        self.newest_ms: dict[Place, int] = {}
        self.checkpoints = Counter[tuple[str | None, str, int]]()
        self._assigned: set[Place] = set()
        self._listed_s = 0.0

    def poll(self) -> None:
        if time.monotonic() > self._listed_s + _LIST_EVERY_S:
            self._assign()
        sources = {name: topic for topic, name in self.remote.items()}
        for record in (each for each in self._consumer.consume(10_000, 0.1) if not each.error()):
            if topic := sources.get(record.topic() or ""):
                place = topic, record.partition() or 0
                self.newest_ms[place] = max(record.timestamp()[1], self.newest_ms.get(place, 0))
            elif (key := record.key()) and (value := record.value()):
                self.checkpoints[checkpoint_in(key, value)[:3]] += 1

    def _assign(self) -> None:
        if len(self.remote) == len(self._topics) and self.checkpoints:
            return
        places, self._listed_s = set(self._admin.partitions()), time.monotonic()
        names = {name for name, _ in places}
        self.remote = self.remote | {
            topic: name
            for topic in self._topics
            for name in named_like(f".*{re.escape(topic)}", names)
        }
        read = {*named_like(CHECKPOINTS, names), *map(self.remote.get, self._busy)}
        if new := {place for place in places if place[0] in read} - self._assigned:
            self._consumer.incremental_assign([TopicPartition(*p, OFFSET_BEGINNING) for p in new])
            self._assigned |= new

    def close(self) -> None:
        self._consumer.close()
