"""Move leaders through one chosen broker, several times a second.

An admin client picks any broker, and waits for a timeout if that one is cut off from the quorum.
"""

from collections.abc import Mapping, Sequence
from operator import attrgetter

from confluent_kafka import KafkaError

from harness.cluster.protocol.broker_metadata import BrokerMetadata
from harness.core.changes import Change
from harness.core.errors import ClusterBroken
from harness.core.support.grouping import by_key
from harness.gateway.codec import Message

_TIMEOUT_MS = 1_500
_PREFERRED = 0


class BrokerAdmin(BrokerMetadata):
    """Implements `harness.operations.client.LeaderMover`."""

    def apply(self, changes: Sequence[Change]) -> None:
        by_topic = by_key(changes, attrgetter("topic"))
        try:
            results = (self._elect if changes[0].kind == "leader" else self._reassign)(by_topic)
        except OSError as error:
            self.close()
            raise ClusterBroken(f"The broker did not respond: {error}") from error
        codes = {each["ErrorCode"] for each in results}
        if errors := codes - {0, KafkaError.ELECTION_NOT_NEEDED}:
            raise ClusterBroken(f"Kafka responded with {KafkaError(min(errors)).name()}.")

    def _reassign(self, by_topic: Mapping[str, Sequence[Change]]) -> list[Message]:
        """Return the response and its entry for each partition, as `_elect` does."""
        topics = [
            {
                "Name": name,
                "Partitions": [{"PartitionIndex": c.partition, "Replicas": c.numbers} for c in own],
            }
            for name, own in by_topic.items()
        ]
        response = self._connection().send(
            "AlterPartitionReassignments", 0, TimeoutMs=_TIMEOUT_MS, Topics=topics
        )
        return [response, *(each for own in response["Responses"] for each in own["Partitions"])]

    def _elect(self, by_topic: Mapping[str, Sequence[Change]]) -> list[Message]:
        topics = [
            {"Topic": name, "Partitions": [change.partition for change in own]}
            for name, own in by_topic.items()
        ]
        response = self._connection().send(
            "ElectLeaders",
            1,
            ElectionType=_PREFERRED,
            TopicPartitions=topics,
            TimeoutMs=_TIMEOUT_MS,
        )
        results = response["ReplicaElectionResults"]
        return [response, *(each for own in results for each in own["PartitionResult"])]
