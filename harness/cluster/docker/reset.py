"""Removes what a user's program has left in a cluster that the harness started."""

from confluent_kafka import KafkaException, Producer

from harness.cluster.docker.docker_cluster import PROBE_TOPIC, DockerCluster
from harness.cluster.protocol import kafka_python
from harness.cluster.protocol.admin import CLIENT_CONFIG
from harness.core.coordinators import OFFSETS_TOPIC, SHARE_TOPIC, TRANSACTIONS_TOPIC
from harness.core.errors import ClusterBroken
from harness.core.wait import wait_until

_STEP_S = 10.0
_KEPT_TOPICS = frozenset({PROBE_TOPIC, OFFSETS_TOPIC, TRANSACTIONS_TOPIC, SHARE_TOPIC})


def reset(cluster: DockerCluster) -> None:
    """Abort all transactions, and delete all groups and topics. The program must have ended.

    Raises:
        KafkaChaosError: the result is not confirmed, so the cluster must not be reused.
    """
    if cluster.zookeeper or cluster.spec.tiered:
        raise ClusterBroken("a cluster with ZooKeeper or tiered storage cannot be reset.")
    if changed := cluster.changed_settings():
        raise ClusterBroken(f"the brokers' settings have changed: {', '.join(sorted(changed))}.")
    access = cluster.access
    for transactional_id in kafka_python.open_transactions(access):
        _fence(cluster, transactional_id)
    wait_until(
        lambda: not kafka_python.open_transactions(access),
        timeout_s=_STEP_S,
        what="the end of the program's transactions",
    )
    wait_until(
        lambda: not kafka_python.delete_groups(access),
        timeout_s=_STEP_S,
        what="the deletion of the program's groups",
    )
    topics = sorted(_topics(cluster) - _KEPT_TOPICS)
    if topics:
        cluster.admin.delete_topics(topics)
    wait_until(
        lambda: _topics(cluster) <= _KEPT_TOPICS and not cluster.replica_ends(topics),
        timeout_s=_STEP_S,
        what="the deletion of the program's topics on every broker",
    )
    cluster.await_full_isr(sorted(_topics(cluster)), timeout_s=_STEP_S)
    # Lines about these topics would count as evidence about the next ones with their names.
    for node in cluster.topology.nodes:
        cluster.logs.skip_server_log(node)


def _topics(cluster: DockerCluster) -> set[str]:
    topics = {topic for topic, _ in cluster.admin.partitions()}
    if PROBE_TOPIC not in topics:
        raise ClusterBroken("no broker listed the topics.")
    return topics


def _fence(cluster: DockerCluster, transactional_id: str) -> None:
    own = {"client.id": CLIENT_CONFIG["client.id"], "transactional.id": transactional_id}
    try:
        Producer({**cluster.access.config(), **own, "log_level": 0}).init_transactions(_STEP_S)
    except KafkaException as error:
        raise ClusterBroken(f"{transactional_id} could not be fenced: {error}") from error
