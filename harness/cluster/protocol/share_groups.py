"""Describe a share group, for which neither librdkafka nor kafka-python has a call.

Source: ShareGroupDescribeRequest.json and ShareGroupDescribeResponse.json in Kafka, version 1.
"""

import struct
from collections.abc import Callable, Mapping
from contextlib import closing
from dataclasses import dataclass
from io import BytesIO
from typing import TypeVar

from harness.cluster.protocol.broker_socket import BrokerSocket
from harness.core.cluster import Address

T = TypeVar("T")

_SHARE_GROUP_DESCRIBE, _VERSION = 77, 1
_NO_TAGS = b"\0"
_UUID_BYTES = 16


@dataclass(frozen=True, slots=True, kw_only=True)
class ShareGroupDescription:
    """A group's state, such as STABLE, and the assigned partitions by client id."""

    state: str
    members: Mapping[str, list[int]]


def describe_share_group(
    address: Address, security: Mapping[str, str], group: str, *, timeout_s: float
) -> ShareGroupDescription | None:
    """Return one broker's description; None unless it responds as the group's coordinator."""
    try:
        with closing(BrokerSocket(address, security, timeout_s=timeout_s)) as connection:
            response = connection.request(_SHARE_GROUP_DESCRIBE, _VERSION, _request(group))
        return parse_description(response)
    except (OSError, struct.error, UnicodeDecodeError):
        return None


def _request(group: str) -> bytes:
    name = group.encode()
    # A flexible request header ends in tagged fields, which `BrokerSocket` does not write.
    return _NO_TAGS + _varint(2) + _varint(len(name) + 1) + name + b"\0" + _NO_TAGS


def _varint(number: int) -> bytes:
    return (
        bytes([number]) if number < 0x80 else bytes([number & 0x7F | 0x80]) + _varint(number >> 7)
    )


def parse_description(response: bytes) -> ShareGroupDescription | None:
    """Parse a response for one group; None if it has an error. Raises struct.error if truncated."""
    reader = _FlexibleReader(response)
    reader.skip_tags()
    reader.number("i")  # throttle time
    reader.varint()  # one group
    if reader.number("h"):
        return None
    _, _, state = reader.text(), reader.text(), reader.text()  # error message, group id
    reader.number("q")  # group epoch and assignment epoch
    reader.text()  # assignor
    members: dict[str, list[int]] = {}
    for client_id, partitions in reader.array(lambda: _member(reader)):
        # An evicted client can briefly appear twice, under two member ids.
        members[client_id] = sorted([*members.get(client_id, ()), *partitions])
    return ShareGroupDescription(state=state.upper(), members=members)


class _FlexibleReader(BytesIO):
    """Reads the compact encodings of KIP-482."""

    def number(self, code: str) -> int:
        return int(struct.unpack(f">{code}", self.read(struct.calcsize(f">{code}")))[0])

    def varint(self) -> int:
        byte = self.number("B")
        return byte if byte < 0x80 else byte & 0x7F | self.varint() << 7

    def text(self) -> str:
        return self.read(max(0, self.varint() - 1)).decode()

    def array(self, read: Callable[[], T]) -> list[T]:
        return [read() for _ in range(self.varint() - 1)]

    def skip_tags(self) -> None:
        for _ in range(self.varint()):
            self.varint()
            self.read(self.varint())


def _member(reader: _FlexibleReader) -> tuple[str, list[int]]:
    reader.text(), reader.text()  # member id, rack
    reader.number("i")  # member epoch
    client_id, _ = reader.text(), reader.text()  # client host
    reader.array(reader.text)  # subscribed topics
    topics = reader.array(lambda: _assigned_partitions(reader))
    reader.skip_tags()  # of the assignment
    reader.skip_tags()
    return client_id, [partition for partitions in topics for partition in partitions]


def _assigned_partitions(reader: _FlexibleReader) -> list[int]:
    reader.read(_UUID_BYTES)
    reader.text()  # topic name
    partitions = reader.array(lambda: reader.number("i"))
    reader.skip_tags()
    return partitions
