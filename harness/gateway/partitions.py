"""Finds the partitions in a request or response. Each API has its own names for the same fields."""

from collections.abc import Iterator
from typing import Any

from harness.gateway.codec import Message

Topic = str | bytes
"""A topic's name, or its id in a version without names."""

_TOPICS = ("Topics", "TopicData", "Responses", "ResultsByTopicV3AndBelow")
_PARTITIONS = ("Partitions", "PartitionData", "PartitionResponses", "ResultsByPartition")
_INDEXES = ("PartitionIndex", "Index", "Partition")


def partitions(message: Message) -> Iterator[tuple[Topic, int, Message]]:
    """Yield the topic, the index and the structure of each partition."""
    for holder in message.get("Groups") or [message]:
        for topic in first_of(holder, *_TOPICS) or ():
            name = first_of(topic, "Name", "Topic", "TopicId")
            for partition in first_of(topic, *_PARTITIONS) or ():
                yield name, first_of(partition, *_INDEXES), partition


def first_of(message: Message, *names: str) -> Any:  # noqa: ANN401 (any field)
    """Return the value of the first of these fields that a message has, or None."""
    return next((message[name] for name in names if name in message), None)
