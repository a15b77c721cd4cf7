"""Reads the committed records of a topic in the harness's own process."""

import time
from collections.abc import Iterator, Mapping

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, Message, TopicPartition

from harness.cluster.protocol.admin import CLIENT_CONFIG
from harness.run.context import RunContext

_POLL_RECORDS, _POLL_S = 5_000, 0.05
_STALL_S = 30.0
_OPEN_TRANSACTION_S = 2.0


class TopicReader:
    """`positions` has the offset at which the next read continues, by partition.

    The latest read did not reach the last stable offset of the `stalled` partitions.
    """

    def __init__(self, topic: str, context: RunContext) -> None:
        self._topic, self._context = topic, context
        self.positions: dict[int, int] = {}
        self.stalled: set[int] = set()

    def behind(self, ends: Mapping[int, int]) -> list[int]:
        return [number for number, end in ends.items() if self.positions.get(number, 0) < end]

    def read(self, ends: Mapping[int, int]) -> Iterator[Message]:
        """Read at least up to some offsets, unless a broker or an open transaction prevents it."""
        unread = self.stalled = set(self.behind(ends))
        if not unread:
            return
        context, read_s = self._context, time.monotonic()
        own = {"group.id": "kafka-chaos", "enable.auto.commit": False, "enable.partition.eof": True}
        config = {**CLIENT_CONFIG, **context.cluster.access.config(), "fetch.wait.max.ms": 50}
        # Inputs may have expired since the last read.
        config["auto.offset.reset"] = "earliest"
        consumer = Consumer({**config, **own})
        try:
            starts = ((n, self.positions.get(n, OFFSET_BEGINNING)) for n in unread)
            consumer.assign([TopicPartition(self._topic, *start) for start in starts])
            while self.behind(ends) and not context.stop.is_set():
                if time.monotonic() > read_s + (_STALL_S if unread else _OPEN_TRANSACTION_S):
                    return
                for message in consumer.consume(_POLL_RECORDS, _POLL_S):
                    partition, offset = message.partition() or 0, message.offset() or 0
                    if (error := message.error()) is None:
                        self.positions[partition], read_s = offset + 1, time.monotonic()
                        yield message
                    elif error.code() == KafkaError._PARTITION_EOF:
                        self.positions[partition] = offset
                        unread.discard(partition)
        finally:
            consumer.close()
            unread.intersection_update(self.behind(ends))
