"""Finds the offsets at the ends of a partition that a read of everything has shown to be empty."""

import logging
from collections.abc import Iterator, Mapping
from contextlib import closing
from dataclasses import dataclass
from typing import Any

from confluent_kafka import Consumer, KafkaException, TopicPartition
from confluent_kafka.admin import AdminClient, ConfigResource, ResourceType

from harness.history.op_history import key_of

_LOG = logging.getLogger(__name__)

AbsentRange = tuple[str, int, int | None]
"""A key, the first offset, and the end offset; None for the end of the log."""


@dataclass(slots=True, kw_only=True)
class PartitionRead:
    """A consumer's read of a partition from its start.

    `first` and `last` are the offsets of its records, and `end` is where it found no more.
    """

    first: int | None = None
    last: int | None = None
    end: int | None = None
    has_record_without_key: bool = False

    def add(self, offset: int, *, has_key: bool) -> None:
        self.first = offset if self.first is None else self.first
        self.last = offset
        self.has_record_without_key |= not has_key

    def absent(
        self, low: int, high: int, *, may_be_compacted: bool
    ) -> Iterator[tuple[int, int | None]]:
        """Yield the empty ranges, given the partition's watermarks after the read.

        Retention may have removed what is below `low`. A `read_committed` consumer stops at the
        last stable offset, so the offsets from `end` to `high` are not known.
        """
        yield high, None
        if may_be_compacted or self.end is None:
            return
        unread = [(low, self.end)]
        if self.first is not None and self.last is not None:
            unread = [(low, self.first), (max(low, self.last + 1), self.end)]
        yield from ((first, end) for first, end in unread if first < end)


def absent_ranges(
    config: Mapping[str, Any], reads: Mapping[tuple[str, int], PartitionRead], timeout_s: float
) -> list[AbsentRange]:
    """Return the empty ranges of partitions that have been read; raises KafkaException.

    The end of the log is requested with ListOffsets. Unlike a fetch, that never returns the stale
    high watermark of a new leader (KIP-207).
    """
    # A compacted topic rejects records without a key.
    is_compacted = {t: False for (t, _), read in reads.items() if read.has_record_without_key}
    ranges: list[AbsentRange] = []
    with closing(Consumer({**config, "isolation.level": "read_uncommitted"})) as consumer:
        for (topic, partition), read in reads.items():
            low, high = consumer.get_watermark_offsets(TopicPartition(topic, partition), timeout_s)
            # The topic's settings matter only if the read did not cover the whole log.
            is_short = len(list(read.absent(low, high, may_be_compacted=False))) > 1
            if is_short and topic not in is_compacted:
                is_compacted[topic] = _may_be_compacted(config, topic, timeout_s)
            absent = read.absent(low, high, may_be_compacted=is_compacted.get(topic, True))
            ranges += [(key_of(topic, partition), first, end) for first, end in absent]
    return ranges


def _may_be_compacted(config: Mapping[str, Any], topic: str, timeout_s: float) -> bool:
    # An admin client would warn about each consumer property.
    admin = AdminClient({**config, "log_level": 3})
    resource = ConfigResource(ResourceType.TOPIC, topic)
    try:
        settings = admin.describe_configs([resource], request_timeout=timeout_s)[resource].result()
    except KafkaException as error:
        _LOG.warning("cannot tell whether %s is compacted: %s", topic, error)
        return True
    return "compact" in str(settings["cleanup.policy"].value)
