"""ListOffsets and DeleteRecords requests to one specific broker.

An admin client only addresses leaders, and retries on its own, which would hide when a request was
sent and who answered.
"""

from collections.abc import Mapping
from contextlib import closing
from dataclasses import dataclass

from harness.cluster.protocol.broker_socket import BrokerSocket
from harness.core.cluster import Address
from harness.gateway.codec import Message

EARLIEST, LATEST = -2, -1

_CONSUMER, _ANY_REPLICA = -1, -2
"""Replica ids of ListOffsets. Only a leader answers a consumer."""


@dataclass(frozen=True, slots=True)
class LogOffsets:
    """One topic on one broker. Each request uses a new connection."""

    address: Address
    security: Mapping[str, str]
    topic: str

    def listed(
        self, which: int, partitions: int, *, leaders_only: bool, timeout_s: float
    ) -> dict[int, int]:
        """Return the EARLIEST or LATEST offset by partition; empty if there is no response."""
        wanted = [{"PartitionIndex": number, "Timestamp": which} for number in range(partitions)]
        replica = _CONSUMER if leaders_only else _ANY_REPLICA
        return {
            each["PartitionIndex"]: each["Offset"]
            for each in self._send("ListOffsets", 1, wanted, timeout_s, ReplicaId=replica)
            if not each["ErrorCode"] and each["Offset"] >= 0
        }

    def delete_before(self, partition: int, offset: int, *, timeout_s: float) -> int | None:
        """Send DeleteRecords, and return its error code: 0 for success, None without a response."""
        wanted = [{"PartitionIndex": partition, "Offset": offset}]
        timeout_ms = int(timeout_s * 1000)
        results = self._send("DeleteRecords", 0, wanted, timeout_s + 1, TimeoutMs=timeout_ms)
        return next((each["ErrorCode"] for each in results), None)

    def _send(
        self, api: str, version: int, partitions: list[Message], timeout_s: float, **fields: int
    ) -> list[Message]:
        """Return the response's entry for each partition; none without a response."""
        topics = [{"Name": self.topic, "Partitions": partitions}]
        try:
            with closing(BrokerSocket(self.address, self.security, timeout_s=timeout_s)) as socket:
                response = socket.send(api, version, Topics=topics, **fields)
        except OSError:
            return []
        return [partition for topic in response["Topics"] for partition in topic["Partitions"]]
