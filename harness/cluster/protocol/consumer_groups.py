"""Describe a group of the consumer protocol, for which kafka-python has no call.

librdkafka's call can abort the process (docs/results/findings.md).
"""

from collections.abc import Iterable, Mapping
from contextlib import closing, suppress

from harness.cluster.protocol.broker_socket import BrokerSocket
from harness.core.app.traffic import Membership
from harness.core.cluster import Address
from harness.core.view import Partition
from harness.gateway.codec import Message

_TIMEOUT_S = 3.0


def consumer_membership(
    addresses: Iterable[Address], security: Mapping[str, str], group: str
) -> Membership | None:
    """Return the members of a group; None unless a broker describes it as its coordinator."""
    for address in addresses:
        with (
            suppress(OSError),
            closing(BrokerSocket(address, security, timeout_s=_TIMEOUT_S)) as broker,
        ):
            for described in broker.send("ConsumerGroupDescribe", 0, GroupIds=[group])["Groups"]:
                if not described["ErrorCode"]:
                    members = {m["MemberId"]: assigned_partitions(m) for m in described["Members"]}
                    is_stable = described["GroupState"] in ("Stable", "Empty")
                    return Membership(members=members, is_stable=is_stable)
    return None


def assigned_partitions(member: Message) -> frozenset[Partition]:
    """Take a member in the description of a consumer group or of a share group."""
    topics = member["Assignment"]["TopicPartitions"]
    return frozenset((each["TopicName"], n) for each in topics for n in each["Partitions"])
