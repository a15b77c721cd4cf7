"""The state of the KRaft quorum according to its leader (DescribeQuorum, KIP-595)."""

from collections.abc import Iterable, Mapping
from contextlib import closing, suppress
from dataclasses import dataclass

from harness.cluster.protocol.broker_socket import BrokerSocket
from harness.core.cluster import Address
from harness.core.errors import ClusterBroken

_TIMEOUT_S = 2.0
_MAX_LAG = 10
"""An idle leader appends two records a second."""
_NOT_AUTHORIZED = 31


@dataclass(frozen=True, slots=True, kw_only=True)
class QuorumState:
    """`log_ends` has how far each voter's log matches the leader's; -1 if that is unknown."""

    leader: int
    high_watermark: int
    log_ends: Mapping[int, int]

    @property
    def behind(self) -> frozenset[int]:
        least = max(0, self.high_watermark - _MAX_LAG)
        return frozenset(voter for voter, end in self.log_ends.items() if end < least)


def describe_quorum(
    addresses: Iterable[Address], security: Mapping[str, str]
) -> QuorumState | None:
    """Return the state through the first broker that reaches a leader; None if none does."""
    topic = {"TopicName": "__cluster_metadata", "Partitions": [{"PartitionIndex": 0}]}
    for address in addresses:
        with (
            suppress(OSError),
            closing(BrokerSocket(address, security, timeout_s=_TIMEOUT_S)) as broker,
        ):
            response = broker.send("DescribeQuorum", 0, Topics=[topic])
            if response["ErrorCode"] == _NOT_AUTHORIZED:
                raise ClusterBroken("The run's user lacks the ACL to describe the cluster.")
            for state in (each for own in response["Topics"] for each in own["Partitions"]):
                if not state["ErrorCode"] and state["HighWatermark"] >= 0:
                    ends = {v["ReplicaId"]: v["LogEndOffset"] for v in state["CurrentVoters"]}
                    return QuorumState(
                        leader=state["LeaderId"],
                        high_watermark=state["HighWatermark"],
                        log_ends=ends,
                    )
    return None
