"""Reads the logs of both clusters, and resumes the groups on the target."""

import logging
import time
from collections.abc import Callable, Collection, Iterator, Mapping
from contextlib import closing
from hashlib import blake2b

import pyarrow as pa
from confluent_kafka import (
    OFFSET_BEGINNING,
    OFFSET_STORED,
    Consumer,
    KafkaError,
    Message,
    TopicPartition,
)

from harness.cluster.kafka_cluster import KafkaCluster
from harness.cluster.protocol.admin import CLIENT_CONFIG
from harness.core.errors import ClusterBroken
from harness.core.mirror import Side
from harness.history.mirror import RECORDS
from harness.run.mirror.formats import Translation
from harness.run.mirror.groups import Place

log = logging.getLogger(__name__)

_STALL_S = 60.0
_READER = "kafka-chaos"


def records(side: Side, cluster: KafkaCluster, name: str, topic: str) -> pa.Table:
    """Return the rows of RECORDS for the topic that a cluster has under a name."""
    places = _places(cluster, name)
    committed = {(each.partition(), each.offset()) for each in _read(cluster, places)}
    rows = [
        {
            "topic": topic,
            "partition": each.partition(),
            "side": side,
            "offset": each.offset(),
            "id": _digest(each.value()),
            "timestamp_ms": each.timestamp()[1],
            "content": _digest((each.key(), each.headers(), each.timestamp()[1])),
            "is_committed": (each.partition(), each.offset()) in committed,
        }
        for each in _read(cluster, places, isolation="read_uncommitted")
    ]
    return pa.Table.from_pylist(rows, RECORDS)


def translations(
    cluster: KafkaCluster, topic: str, decode: Callable[[bytes, bytes], Translation | None]
) -> Iterator[tuple[Translation, int]]:
    """Yield those of an internal topic, each with its timestamp."""
    for record in _read(cluster, _places(cluster, topic)):
        key, value = record.key(), record.value()
        if key and value and (translation := decode(key, value)):
            yield translation, record.timestamp()[1]


def bounds(cluster: KafkaCluster, topic: str) -> dict[int, tuple[int, int]]:
    """Return the start and the high watermark of each partition."""
    with closing(_consumer(cluster, _READER, "read_uncommitted")) as consumer:
        return {
            number: consumer.get_watermark_offsets(TopicPartition(topic, number), _STALL_S)
            for _, number in _places(cluster, topic)
        }


def resume(
    cluster: KafkaCluster, group: str, places: Collection[Place], offsets: Mapping[Place, int]
) -> dict[Place, int]:
    """Commit any `offsets` for a group, and return where its consumer then begins to read.

    Without an offset in the log, it begins at the start.
    """
    with closing(_consumer(cluster, group, "read_committed")) as consumer:
        if offsets:
            given = [TopicPartition(*place, offset) for place, offset in offsets.items()]
            consumer.commit(offsets=given, asynchronous=False)
        firsts: dict[Place, int] = {}
        for place, message in _messages(consumer, places, OFFSET_STORED):
            firsts.setdefault(place, message.offset() or 0)
        return firsts


def _places(cluster: KafkaCluster, topic: str) -> list[Place]:
    if not (places := list(cluster.admin.partitions(topic, timeout_s=_STALL_S))):
        raise ClusterBroken(f"No broker described {topic}.")
    return places


def _read(
    cluster: KafkaCluster, places: Collection[Place], isolation: str = "read_committed"
) -> Iterator[Message]:
    with closing(_consumer(cluster, _READER, isolation)) as consumer:
        messages = _messages(consumer, places, OFFSET_BEGINNING)
        yield from (message for _, message in messages if not message.error())


def _messages(
    consumer: Consumer, places: Collection[Place], start: int
) -> Iterator[tuple[Place, Message]]:
    """Yield the records and the end of each partition, or raise ClusterBroken."""
    consumer.assign([TopicPartition(*place, start) for place in places])
    left, limit_s = set(places), time.monotonic() + _STALL_S
    while left:
        if time.monotonic() > limit_s:
            raise ClusterBroken("{}-{} could not be read to its end.".format(*min(left)))
        for message in consumer.consume(10_000, 0.05):
            place, error = (message.topic() or "", message.partition() or 0), message.error()
            if not error or error.code() == KafkaError._PARTITION_EOF:
                left -= {place} if error else set()
                limit_s = time.monotonic() + _STALL_S
                yield place, message


def _consumer(cluster: KafkaCluster, group: str, isolation: str) -> Consumer:
    own = {
        "group.id": group,
        "enable.auto.commit": False,
        "enable.partition.eof": True,
        "auto.offset.reset": "earliest",
        "isolation.level": isolation,
        "fetch.wait.max.ms": 10,
    }
    return Consumer({**CLIENT_CONFIG, **cluster.access.config(), **own}, logger=log)


def _digest(content: object) -> int:
    return int.from_bytes(blake2b(repr(content).encode(), digest_size=8).digest(), signed=True)
