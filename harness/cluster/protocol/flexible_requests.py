"""The requests that neither confluent-kafka nor kafka-python has, in the encoding of KIP-482.

Source: the message definitions of KIP-631, KIP-664, KIP-848, KIP-853 and KIP-932.
"""

import struct
from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from harness.cluster.protocol.broker_socket import BrokerSocket
from harness.core.kafka_uuid import uuid_bytes

_UNREGISTER_BROKER, _CONSUMER_GROUP_HEARTBEAT, _ADD_VOTER, _REMOVE_VOTER = 64, 68, 80, 81
_DESCRIBE_TRANSACTIONS, _LIST_TRANSACTIONS, _CONSUMER_GROUP_DESCRIBE = 65, 66, 69
_SHARE_GROUP_HEARTBEAT, _SHARE_GROUP_DESCRIBE = 76, 77
_DESCRIBE_SHARE_OFFSETS, _ALTER_SHARE_OFFSETS, _DELETE_SHARE_OFFSETS = 90, 91, 92
_NULL = _NO_TAGS = _FALSE = b"\0"
_REBALANCE_TIMEOUT_MS = 10_000


def unregister_broker(broker: BrokerSocket, node_id: int) -> int:
    """Return the error code, like the other functions. They raise OSError without a response."""
    return _send(broker, _UNREGISTER_BROKER, 0, struct.pack(">i", node_id))[0]


def add_voter(
    broker: BrokerSocket, node_id: int, directory_id: str, address: str, *, timeout_s: float
) -> int:
    host, _, port = address.rpartition(":")
    listener = _text("CONTROLLER") + _text(host) + struct.pack(">H", int(port)) + _NO_TAGS
    voter = struct.pack(">ii", int(timeout_s * 1000), node_id) + uuid_bytes(directory_id)
    return _send(broker, _ADD_VOTER, 0, _NULL + voter + _array([listener]))[0]


def remove_voter(broker: BrokerSocket, node_id: int, directory_id: str) -> int:
    voter = struct.pack(">i", node_id) + uuid_bytes(directory_id)
    return _send(broker, _REMOVE_VOTER, 0, _NULL + voter)[0]


def describe_consumer_group(broker: BrokerSocket, group: str) -> None:
    """This function and the other `describe_` ones only make the broker do the work."""
    _send(broker, _CONSUMER_GROUP_DESCRIBE, 0, _array([_text(group)]) + _FALSE)


def describe_share_group(broker: BrokerSocket, group: str) -> None:
    _send(broker, _SHARE_GROUP_DESCRIBE, 1, _array([_text(group)]) + _FALSE)
    _send(broker, _DESCRIBE_SHARE_OFFSETS, 0, _array([_text(group) + _NULL + _NO_TAGS]))


def describe_transactions(broker: BrokerSocket, transactional_id: str) -> None:
    _send(broker, _LIST_TRANSACTIONS, 0, _array([_text("Ongoing")]) + _array([]))
    _send(broker, _DESCRIBE_TRANSACTIONS, 0, _array([_text(transactional_id)]))


def rewind_share_group(broker: BrokerSocket, group: str, topic: str, partition: int) -> int:
    offsets = _array([struct.pack(">iq", partition, 0) + _NO_TAGS])
    body = _text(group) + _array([_text(topic) + offsets + _NO_TAGS])
    return _send(broker, _ALTER_SHARE_OFFSETS, 0, body)[0]


def delete_share_offsets(broker: BrokerSocket, group: str, topic: str) -> int:
    body = _text(group) + _array([_text(topic) + _NO_TAGS])
    return _send(broker, _DELETE_SHARE_OFFSETS, 0, body)[0]


def share_heartbeat(
    broker: BrokerSocket, group: str, member_id: str, topics: Sequence[str], *, leaves: bool
) -> int:
    """Join a share group, or leave it."""
    identity = _text(group) + _text(member_id) + struct.pack(">i", -leaves)
    body = identity + _NULL + _array(map(_text, topics))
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
        identity = _text(self.group) + _text(self.member_id) + struct.pack(">i", self.epoch)
        placement = _text(self.instance_id) + _NULL + struct.pack(">i", _REBALANCE_TIMEOUT_MS)
        subscription = _array(map(_text, self.topics)) + _text(self.pattern) + _text(self.assignor)
        body = identity + placement + subscription + self.owned
        code, rest = _send(broker, _CONSUMER_GROUP_HEARTBEAT, 1, body)
        if not code:
            # The error message and the member id are shorter than 127 bytes here.
            for _ in range(2):
                rest = rest[max(1, rest[0]) :]
            self.epoch, _, has_assignment = struct.unpack_from(">iib", rest)
            if has_assignment > 0:
                self.owned = rest[struct.calcsize(">iib") : -2 * len(_NO_TAGS)]
        return code


def _send(broker: BrokerSocket, api: int, version: int, body: bytes) -> tuple[int, bytes]:
    """Return the error code that follows the throttle time, and the rest of the response."""
    # The header of a flexible version ends with tagged fields too.
    response = broker.request(api, version, _NO_TAGS + body + _NO_TAGS)
    try:
        return struct.unpack_from(">bih", response)[2], response[struct.calcsize(">bih") :]
    except struct.error as error:
        raise ConnectionAbortedError("The response is malformed.") from error


def _text(text: str | None) -> bytes:
    return _NULL if text is None else _length(len(text.encode())) + text.encode()


def _array(items: Iterable[bytes]) -> bytes:
    encoded = list(items)
    return _length(len(encoded)) + b"".join(encoded)


def _length(length: int) -> bytes:
    """Return a compact length: one more than `length`, as an unsigned varint."""
    rest, encoded = length + 1, bytearray()
    while rest >> 7:
        encoded.append(0x80 | rest & 0x7F)
        rest >>= 7
    return bytes([*encoded, rest])
