"""Kafka's API names and keys, from the protocol guide (kafka.apache.org/protocol)."""

from difflib import get_close_matches

from harness.core.errors import UsageError

API_NAMES = tuple(
    """
    Produce Fetch ListOffsets Metadata LeaderAndIsr StopReplica UpdateMetadata ControlledShutdown
    OffsetCommit OffsetFetch FindCoordinator JoinGroup Heartbeat LeaveGroup SyncGroup DescribeGroups
    ListGroups SaslHandshake ApiVersions CreateTopics DeleteTopics DeleteRecords InitProducerId
    OffsetForLeaderEpoch AddPartitionsToTxn AddOffsetsToTxn EndTxn WriteTxnMarkers TxnOffsetCommit
    DescribeAcls CreateAcls DeleteAcls DescribeConfigs AlterConfigs AlterReplicaLogDirs
    DescribeLogDirs SaslAuthenticate CreatePartitions CreateDelegationToken RenewDelegationToken
    ExpireDelegationToken DescribeDelegationToken DeleteGroups ElectLeaders IncrementalAlterConfigs
    AlterPartitionReassignments ListPartitionReassignments OffsetDelete DescribeClientQuotas
    AlterClientQuotas DescribeUserScramCredentials AlterUserScramCredentials Vote BeginQuorumEpoch
    EndQuorumEpoch DescribeQuorum AlterPartition UpdateFeatures Envelope FetchSnapshot
    DescribeCluster DescribeProducers BrokerRegistration BrokerHeartbeat UnregisterBroker
    DescribeTransactions ListTransactions AllocateProducerIds ConsumerGroupHeartbeat
    ConsumerGroupDescribe ControllerRegistration GetTelemetrySubscriptions PushTelemetry
    AssignReplicasToDirs ListConfigResources DescribeTopicPartitions ShareGroupHeartbeat
    ShareGroupDescribe ShareFetch ShareAcknowledge AddRaftVoter RemoveRaftVoter UpdateRaftVoter
    InitializeShareGroupState ReadShareGroupState WriteShareGroupState DeleteShareGroupState
    ReadShareGroupStateSummary StreamsGroupHeartbeat StreamsGroupDescribe DescribeShareGroupOffsets
    AlterShareGroupOffsets DeleteShareGroupOffsets
    """.split()  # noqa: SIM905 (a list would take a line per name)
)
"""Indexed by API key."""

BETWEEN_BROKERS = frozenset(
    {
        "WriteTxnMarkers",
        "OffsetForLeaderEpoch",
        "LeaderAndIsr",
        "StopReplica",
        "UpdateMetadata",
        "ControlledShutdown",
    }
)
"""The APIs that are mainly sent to the replication listener."""
TO_CONTROLLERS = frozenset(
    {
        "AlterPartition",
        "AllocateProducerIds",
        "AssignReplicasToDirs",
        "BeginQuorumEpoch",
        "BrokerHeartbeat",
        "BrokerRegistration",
        "ControllerRegistration",
        "EndQuorumEpoch",
        "Envelope",
        "FetchSnapshot",
        "UpdateRaftVoter",
        "Vote",
    }
)
"""The APIs that only a controller receives."""


def api_key(name: str) -> int:
    """Return an API's key; raise UsageError for an unknown name."""
    if name in API_NAMES:
        return API_NAMES.index(name)
    by_lower = {known.lower(): known for known in API_NAMES}
    similar = get_close_matches(name.lower(), by_lower, n=1)
    hint = f"did you mean {by_lower[similar[0]]}?" if similar else "use a name such as Produce."
    raise UsageError(f"Kafka has no API named {name!r}: {hint}")


def api_name(key: int) -> str:
    return API_NAMES[key] if key < len(API_NAMES) else f"API {key}"
