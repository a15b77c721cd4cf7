"""Requests of groups, transactions and the quorum that confluent-kafka cannot send.

Source: the message definitions of KIP-631, KIP-664, KIP-848, KIP-853 and KIP-932.
"""

import struct
from collections.abc import Sequence
from dataclasses import dataclass

from harness.cluster.protocol.broker_socket import BrokerSocket
from harness.cluster.protocol.compact import FALSE, NO_TAGS, NULL, Reader, array, text
from harness.core.kafka.uuids import uuid_bytes

_UNREGISTER_BROKER, _CONSUMER_GROUP_HEARTBEAT, _ADD_VOTER, _REMOVE_VOTER = 64, 68, 80, 81
_DESCRIBE_TRANSACTIONS, _LIST_TRANSACTIONS, _CONSUMER_GROUP_DESCRIBE = 65, 66, 69
_SHARE_GROUP_HEARTBEAT = 76
_DESCRIBE_SHARE_OFFSETS, _ALTER_SHARE_OFFSETS, _DELETE_SHARE_OFFSETS = 90, 91, 92
_REBALANCE_TIMEOUT_MS = 10_000


def unregister_broker(broker: BrokerSocket, node_id: int) -> int:
    """Return the error code, like the other functions. They raise OSError without a response."""
    return _send(broker, _UNREGISTER_BROKER, 0, struct.pack(">i", node_id))[0]


def add_voter(
    broker: BrokerSocket, node_id: int, directory_id: str, address: str, *, timeout_s: float
) -> int:
    host, _, port = address.rpartition(":")
    listener = text("CONTROLLER") + text(host) + struct.pack(">H", int(port)) + NO_TAGS
    voter = struct.pack(">ii", int(timeout_s * 1000), node_id) + uuid_bytes(directory_id)
    return _send(broker, _ADD_VOTER, 0, NULL + voter + array([listener]))[0]


def remove_voter(broker: BrokerSocket, node_id: int, directory_id: str) -> int:
    voter = struct.pack(">i", node_id) + uuid_bytes(directory_id)
    return _send(broker, _REMOVE_VOTER, 0, NULL + voter)[0]


def describe_consumer_group(broker: BrokerSocket, group: str) -> None:
    """This function and the other `describe_` ones only make the broker do the work."""
    _send(broker, _CONSUMER_GROUP_DESCRIBE, 0, array([text(group)]) + FALSE)


def describe_share_offsets(broker: BrokerSocket, group: str) -> None:
    _send(broker, _DESCRIBE_SHARE_OFFSETS, 0, array([text(group) + NULL + NO_TAGS]))


def describe_transactions(broker: BrokerSocket, transactional_id: str) -> None:
    _send(broker, _LIST_TRANSACTIONS, 0, array([text("Ongoing")]) + array([]))
    _send(broker, _DESCRIBE_TRANSACTIONS, 0, array([text(transactional_id)]))


def rewind_share_group(broker: BrokerSocket, group: str, topic: str, partition: int) -> int:
    offsets = array([struct.pack(">iq", partition, 0) + NO_TAGS])
    body = text(group) + array([text(topic) + offsets + NO_TAGS])
    return _send(broker, _ALTER_SHARE_OFFSETS, 0, body)[0]


def delete_share_offsets(broker: BrokerSocket, group: str, topic: str) -> int:
    body = text(group) + array([text(topic) + NO_TAGS])
    return _send(broker, _DELETE_SHARE_OFFSETS, 0, body)[0]


def share_heartbeat(
    broker: BrokerSocket, group: str, member_id: str, topics: Sequence[str], *, leaves: bool
) -> int:
    """Join a share group, or leave it."""
    identity = text(group) + text(member_id) + struct.pack(">i", -leaves)
    body = identity + NULL + array(map(text, topics))
    return _send(broker, _SHARE_GROUP_HEARTBEAT, 1, body)[0]


@dataclass(slots=True, kw_only=True)
class GroupMember:
    """A member of a KIP-848 group that accepts every assignment, and never fetches.

    An `epoch` of 0 joins the group and -1 leaves it; -2 is a static member's temporary leave.
    `owned` is the last assignment as it was encoded, which a request encodes in the same way.
    """

    group: str
    member_id: str
    topics: Sequence[str]
    pattern: str | None = None
    instance_id: str | None = None
    assignor: str | None = None
    epoch: int = 0
    owned: bytes = b"\1"

    def heartbeat(self, broker: BrokerSocket) -> int:
        identity = text(self.group) + text(self.member_id) + struct.pack(">i", self.epoch)
        placement = text(self.instance_id) + NULL + struct.pack(">i", _REBALANCE_TIMEOUT_MS)
        subscription = array(map(text, self.topics)) + text(self.pattern) + text(self.assignor)
        body = identity + placement + subscription + self.owned
        code, rest = _send(broker, _CONSUMER_GROUP_HEARTBEAT, 1, body)
        if not code:
            reader = Reader(rest)
            reader.text(), reader.text()  # error message, member id
            self.epoch, _ = reader.number("i"), reader.number("i")  # heartbeat interval
            if reader.number("b") > 0:
                self.owned = reader.read()[: -2 * len(NO_TAGS)]
        return code


def _send(broker: BrokerSocket, api: int, version: int, body: bytes) -> tuple[int, bytes]:
    """Return the error code that follows the throttle time, and the rest of the response."""
    # The header of a flexible version ends with tagged fields too.
    response = broker.request(api, version, NO_TAGS + body + NO_TAGS)
    try:
        return struct.unpack_from(">bih", response)[2], response[struct.calcsize(">bih") :]
    except struct.error as error:
        raise ConnectionAbortedError("The response is malformed.") from error
