"""Describe a share group, for which neither librdkafka nor kafka-python has a call."""

from collections.abc import Mapping
from contextlib import closing
from dataclasses import dataclass

from harness.cluster.protocol.broker_socket import BrokerSocket
from harness.cluster.protocol.consumer_groups import assigned_partitions
from harness.core.cluster import Address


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
            groups = connection.send("ShareGroupDescribe", 1, GroupIds=[group])["Groups"]
    except OSError:
        return None
    if not groups or groups[0]["ErrorCode"]:
        return None
    members: dict[str, list[int]] = {}
    for member in groups[0]["Members"]:
        # An evicted client can briefly appear twice, under two member ids.
        own = members.setdefault(member["ClientId"], [])
        own[:] = sorted([*own, *(number for _, number in assigned_partitions(member))])
    return ShareGroupDescription(state=groups[0]["GroupState"].upper(), members=members)
