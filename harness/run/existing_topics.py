"""Creates the topics of a run, also if a user's Compose file has created them already."""

from collections.abc import Sequence

from confluent_kafka import KafkaError

from harness.cluster.kafka_cluster import KafkaCluster
from harness.cluster.protocol.admin_requests import error_code
from harness.core.cluster import TopicSpec
from harness.core.errors import UsageError
from harness.core.support.progress import Say
from harness.core.wait import wait_until

_REPLACE_S = 60.0


def create_topics(cluster: KafkaCluster, topics: Sequence[TopicSpec], say: Say) -> list[str]:
    """Return the topics that replace one with a single replica.

    The verdict relies on the settings of these topics, and on their being empty. Only a cluster
    that the run has started from a Compose file ever has a topic deleted.
    """
    unreplicated = []
    for topic in topics:
        if not cluster.spec.compose:
            cluster.create_topic(topic)
        elif not _is_created(cluster, topic) and _replace(cluster, topic, say) == 1:
            unreplicated.append(topic.name)
    return unreplicated


def _is_created(cluster: KafkaCluster, topic: TopicSpec) -> bool:
    try:
        cluster.create_topic(topic)
    except UsageError as error:
        if error_code(error) != KafkaError.TOPIC_ALREADY_EXISTS:
            raise
        return False
    return True


def _replace(cluster: KafkaCluster, topic: TopicSpec, say: Say) -> int:
    """Return the replication factor that the topic had."""
    name, admin = topic.name, cluster.admin
    states = wait_until(
        lambda: admin.partitions(name), timeout_s=_REPLACE_S, what=f"the topic {name}"
    )
    replicas = min(len(state.replicas) for state in states.values())
    say(
        f"The file has created {name} with replication factor {replicas}. The run creates it "
        f"again: empty, with {topic.partitions} partitions and replication factor "
        f"{topic.replication_factor}."
    )
    admin.delete_topics([name])
    wait_until(
        lambda: _is_created(cluster, topic), timeout_s=_REPLACE_S, what=f"the deletion of {name}"
    )
    return replicas
