"""Move leaders through one chosen broker, several times a second.

An admin client picks any broker, and waits for a timeout if that one is cut off from the quorum.
"""

from collections.abc import Sequence
from operator import attrgetter
from typing import Any

from confluent_kafka import KafkaError

from harness.cluster.protocol.broker_metadata import BrokerMetadata
from harness.cluster.protocol.kafka_messages import (
    AlterPartitionReassignmentsRequest,
    ElectLeadersRequest,
)
from harness.core.changes import Change
from harness.core.errors import ClusterBroken
from harness.core.support.grouping import by_key

_TIMEOUT_MS = 1_500
_PREFERRED = 0


class BrokerAdmin(BrokerMetadata):
    """Implements `harness.operations.client.LeaderMover`."""

    def apply(self, changes: Sequence[Change]) -> None:
        is_election = changes[0].kind == "leader"
        try:
            response = self._send((_election if is_election else _reassignment)(changes))
        except OSError as error:
            self.close()
            raise ClusterBroken(f"The broker did not respond: {error}") from error
        if is_election:
            results = [topic.partition_result for topic in response.replica_election_results]
        else:
            results = [topic.partitions for topic in response.responses]
        codes = {response.error_code, *(each.error_code for own in results for each in own)}
        if errors := codes - {0, KafkaError.ELECTION_NOT_NEEDED}:
            raise ClusterBroken(f"Kafka responded with {KafkaError(min(errors)).name()}.")


def _reassignment(changes: Sequence[Change]) -> Any:  # noqa: ANN401 (kafka-python's class)
    topic = AlterPartitionReassignmentsRequest.ReassignableTopic
    topics = [
        topic(
            name=name,
            partitions=[
                topic.ReassignablePartition(partition_index=c.partition, replicas=list(c.numbers))
                for c in own
            ],
        )
        for name, own in by_key(changes, attrgetter("topic")).items()
    ]
    return AlterPartitionReassignmentsRequest(timeout_ms=_TIMEOUT_MS, topics=topics, version=0)


def _election(changes: Sequence[Change]) -> Any:  # noqa: ANN401 (kafka-python's class)
    topics = [
        ElectLeadersRequest.TopicPartitions(topic=name, partitions=[c.partition for c in own])
        for name, own in by_key(changes, attrgetter("topic")).items()
    ]
    return ElectLeadersRequest(
        election_type=_PREFERRED, topic_partitions=topics, timeout_ms=_TIMEOUT_MS, version=1
    )
