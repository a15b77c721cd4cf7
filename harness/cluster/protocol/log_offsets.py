"""ListOffsets and DeleteRecords requests to one specific broker.

An admin client only addresses leaders, and retries on its own, which would hide when a request was
sent and who answered.
"""

from collections.abc import Mapping
from contextlib import closing
from dataclasses import dataclass
from typing import Any

from harness.cluster.protocol.broker_socket import BrokerSocket
from harness.cluster.protocol.kafka_messages import DeleteRecordsRequest, ListOffsetsRequest
from harness.core.cluster import Address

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
        topic = ListOffsetsRequest.ListOffsetsTopic
        wanted = [
            topic.ListOffsetsPartition(partition_index=number, timestamp=which)
            for number in range(partitions)
        ]
        request = ListOffsetsRequest(
            replica_id=_CONSUMER if leaders_only else _ANY_REPLICA,
            topics=[topic(name=self.topic, partitions=wanted)],
            version=1,
        )
        return {
            each.partition_index: each.offset
            for each in self._partitions(request, timeout_s)
            if not each.error_code and each.offset >= 0
        }

    def delete_before(self, partition: int, offset: int, *, timeout_s: float) -> int | None:
        """Send DeleteRecords, and return its error code: 0 for success, None without a response."""
        topic = DeleteRecordsRequest.DeleteRecordsTopic
        wanted = [topic.DeleteRecordsPartition(partition_index=partition, offset=offset)]
        request = DeleteRecordsRequest(
            topics=[topic(name=self.topic, partitions=wanted)],
            timeout_ms=int(timeout_s * 1000),
            version=0,
        )
        return next((each.error_code for each in self._partitions(request, timeout_s + 1)), None)

    def _partitions(self, request: object, timeout_s: float) -> list[Any]:
        """Return the response's entry for each partition; none without a response."""
        try:
            with closing(BrokerSocket(self.address, self.security, timeout_s=timeout_s)) as socket:
                topics = socket.send(request).topics
        except OSError:
            return []
        return [partition for topic in topics for partition in topic.partitions]
