"""Describe a share group, for which neither librdkafka nor kafka-python has a call.

Source: ShareGroupDescribeRequest.json and ShareGroupDescribeResponse.json in Kafka, version 1.
"""

import struct
from collections.abc import Mapping
from contextlib import closing
from dataclasses import dataclass

from harness.cluster.protocol.broker_socket import BrokerSocket
from harness.cluster.protocol.compact import FALSE, NO_TAGS, Reader, array, text
from harness.core.cluster import Address

_SHARE_GROUP_DESCRIBE, _VERSION = 77, 1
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
            return parse_description(request_description(connection, group))
    except (OSError, struct.error):
        return None


def request_description(broker: BrokerSocket, group: str) -> bytes:
    # A flexible request header ends in tagged fields, which `BrokerSocket` does not write.
    body = NO_TAGS + array([text(group)]) + FALSE + NO_TAGS
    return broker.request(_SHARE_GROUP_DESCRIBE, _VERSION, body)


def parse_description(response: bytes) -> ShareGroupDescription | None:
    """Parse a response for one group; None if it has an error. Raises struct.error if truncated."""
    reader = Reader(response)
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


def _member(reader: Reader) -> tuple[str, list[int]]:
    reader.text(), reader.text()  # member id, rack
    reader.number("i")  # member epoch
    client_id, _ = reader.text(), reader.text()  # client host
    reader.array(reader.text)  # subscribed topics
    topics = reader.array(lambda: _assigned_partitions(reader))
    reader.skip_tags()  # of the assignment
    reader.skip_tags()
    return client_id, [partition for partitions in topics for partition in partitions]


def _assigned_partitions(reader: Reader) -> list[int]:
    reader.read(_UUID_BYTES)
    reader.text()  # topic name
    partitions = reader.array(lambda: reader.number("i"))
    reader.skip_tags()
    return partitions
