"""Decodes the records in which MirrorMaker and the group coordinator store offsets."""

import struct
import time
from typing import NamedTuple


class Translation(NamedTuple):
    """A sync has no group, and a commit no upstream offset."""

    group: str | None
    topic: str
    partition: int
    upstream: int | None
    downstream: int


def now_ms() -> int:
    """Return the timestamp that a client on this machine, such as MirrorMaker, gives a record."""
    return round(time.time() * 1000)  # noqa: TID251 (records have no other clock)


def sync_in(key: bytes, value: bytes) -> Translation:
    (topic,), partition = _names_and_partition(key, 1)
    return Translation(None, topic, partition, *struct.unpack_from(">qq", value))


def checkpoint_in(key: bytes, value: bytes) -> Translation:
    (group, topic), partition = _names_and_partition(key, 2)
    return Translation(group, topic, partition, *struct.unpack_from(">2xqq", value))


def commit_in(key: bytes, value: bytes) -> Translation | None:
    """Return None for the other records of __consumer_offsets, whose keys have later versions."""
    if struct.unpack_from(">h", key)[0] > 1:
        return None
    (group, topic), partition = _names_and_partition(key[2:], 2)
    return Translation(group, topic, partition, None, struct.unpack_from(">2xq", value)[0])


def _names_and_partition(key: bytes, count: int) -> tuple[list[str], int]:
    names = []
    for _ in range(count):
        end = 2 + struct.unpack_from(">h", key)[0]
        names.append(key[2:end].decode())
        key = key[end:]
    return names, struct.unpack_from(">i", key)[0]
