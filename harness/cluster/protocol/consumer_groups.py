"""Describe a group of the consumer protocol, for which kafka-python has no call.

librdkafka's call can abort the process (docs/results/findings.md).

Source: ConsumerGroupDescribeRequest.json and ConsumerGroupDescribeResponse.json in Kafka.
"""

import struct
from collections.abc import Iterable, Mapping
from contextlib import closing, suppress

from harness.cluster.protocol.broker_socket import BrokerSocket
from harness.cluster.protocol.compact import FALSE, NO_TAGS, Reader, array, text
from harness.core.app.traffic import Membership
from harness.core.cluster import Address
from harness.core.view import Partition

_CONSUMER_GROUP_DESCRIBE, _VERSION = 69, 0
_UUID_BYTES = 16
_TIMEOUT_S = 3.0


def consumer_membership(
    addresses: Iterable[Address], security: Mapping[str, str], group: str
) -> Membership | None:
    """Return the members of a group; None unless a broker describes it as its coordinator."""
    # A flexible request header ends in tagged fields, which `BrokerSocket` does not write.
    body = NO_TAGS + array([text(group)]) + FALSE + NO_TAGS
    for address in addresses:
        with (
            suppress(OSError, struct.error),
            closing(BrokerSocket(address, security, timeout_s=_TIMEOUT_S)) as broker,
        ):
            if described := _parse(broker.request(_CONSUMER_GROUP_DESCRIBE, _VERSION, body)):
                return described
    return None


def _parse(response: bytes) -> Membership | None:
    reader = Reader(response)
    reader.skip_tags()
    reader.number("i"), reader.varint()  # throttle time, one group
    if reader.number("h"):
        return None
    _, _, state = reader.text(), reader.text(), reader.text()  # error message, group id
    reader.number("q"), reader.text()  # group epoch and assignment epoch, assignor
    members = dict(reader.array(lambda: _member(reader)))
    return Membership(members=members, is_stable=state in ("Stable", "Empty"))


def _member(reader: Reader) -> tuple[str, frozenset[Partition]]:
    member_id, _, _ = reader.text(), reader.text(), reader.text()  # instance id, rack
    reader.number("i"), reader.text(), reader.text()  # member epoch, client id and host
    reader.array(reader.text), reader.text()  # subscribed topics and pattern
    assigned, _ = _assignment(reader), _assignment(reader)  # the second is the target
    reader.skip_tags()
    return member_id, assigned


def _assignment(reader: Reader) -> frozenset[Partition]:
    def of_topic() -> list[Partition]:
        _, topic = reader.read(_UUID_BYTES), reader.text()
        numbers = reader.array(lambda: reader.number("i"))
        reader.skip_tags()
        return [(topic, number) for number in numbers]

    topics = reader.array(of_topic)
    reader.skip_tags()
    return frozenset(partition for own in topics for partition in own)
