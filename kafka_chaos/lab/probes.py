"""Consumers for claims about the consumer itself: offset resets, assignments and commits.

A probe records no history, because it skips or repeats records on purpose. It runs in the harness's
process and acts only while the script polls it, so the script decides when a rebalance completes.
"""

from collections import defaultdict
from collections.abc import Mapping, Sequence

from confluent_kafka import Consumer, KafkaError, KafkaException, TopicPartition

from harness.core.view import Partition
from harness.security.access import Access

ACKNOWLEDGED = "acknowledged"

_CONFIG = {
    "enable.auto.commit": False,
    "enable.partition.eof": True,
    "auto.offset.reset": "earliest",
    "topic.metadata.refresh.interval.ms": 1000,
    "reconnect.backoff.max.ms": 500,
    "log_level": 2,
}
_REQUEST_S = 3.0


class Probe:
    """A librdkafka consumer of the run's topic.

    Attributes:
        offsets: the offsets that were delivered, in order, by partition number.
        ends: where the consumer last reached the end of the log, by partition number.
        errors: the names of the errors that polls returned.
        owned: the partitions that the group has assigned to this member.
        commits: the result of each commit by its offset: `ACKNOWLEDGED`, or an error's name.
    """

    def __init__(
        self, access: Access, topic: str, group: str, config: Mapping[str, object]
    ) -> None:
        self.offsets: dict[int, list[int]] = defaultdict(list)
        self.ends: dict[int, int] = {}
        self.errors: list[str] = []
        self.owned: set[Partition] = set()
        self.commits: dict[int, str] = {}
        self._topic = topic
        identity = {"group.id": group, "on_commit": self._on_commit}
        self._consumer = Consumer({**_CONFIG, **access.config(), **identity, **config})

    def assign(self, offset: int) -> "Probe":
        """Read partition 0 from a position that has no leader epoch."""
        self._consumer.assign([TopicPartition(self._topic, 0, offset)])
        return self

    def subscribe(self, *other_topics: str) -> "Probe":
        def assigned(_: Consumer, partitions: Sequence[TopicPartition]) -> None:
            self.owned |= {(each.topic, each.partition) for each in partitions}

        def revoked(_: Consumer, partitions: Sequence[TopicPartition]) -> None:
            self.owned -= {(each.topic, each.partition) for each in partitions}

        topics = [self._topic, *other_topics]
        self._consumer.subscribe(topics, on_assign=assigned, on_revoke=revoked)
        return self

    def poll(self) -> "Probe":
        """Take everything that has arrived, without waiting."""
        while (message := self._consumer.poll(0)) is not None:
            partition, offset = message.partition() or 0, message.offset() or 0
            if (error := message.error()) is None:
                self.offsets[partition].append(offset)
            elif error.code() == KafkaError._PARTITION_EOF:
                self.ends[partition] = offset
            else:
                self.errors.append(error.name())
        return self

    def commit(self, offset: int) -> None:
        """Request a commit for partition 0. A later poll adds its result to `commits`."""
        self._consumer.commit(offsets=[TopicPartition(self._topic, 0, offset)], asynchronous=True)

    def committed(self) -> int | None:
        """Return the group's offset for partition 0; None if no coordinator returns one."""
        try:
            (stored,) = self._consumer.committed([TopicPartition(self._topic, 0)], _REQUEST_S)
        except KafkaException:
            return None
        return stored.offset if stored.offset >= 0 else None

    def close(self) -> None:
        self._consumer.close()

    def _on_commit(self, error: KafkaError | None, partitions: Sequence[TopicPartition]) -> None:
        for each in partitions:
            failure = each.error or error
            self.commits[each.offset] = failure.name() if failure else ACKNOWLEDGED


def is_shared_out(members: Sequence[Probe], partitions: int) -> bool:
    """Poll the members, and return whether each of the partitions has exactly one owner."""
    owned = [partition for member in members for partition in member.poll().owned]
    return len(owned) == len(set(owned)) == partitions
