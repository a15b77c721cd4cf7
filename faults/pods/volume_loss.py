"""Replace the volumes of brokers."""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import ClassVar

from faults.pods.replacement import LABELS, OLD_PODS, current_pods, ended, pods_of, replaced
from harness.core.cluster import Broker, Cluster
from harness.core.coordinators import OFFSETS_TOPIC, SHARE_TOPIC, TRANSACTIONS_TOPIC
from harness.core.deployment.pods import CAME_BACK_EMPTY
from harness.core.errors import NotInjected
from harness.core.evidence import EvidenceLabel, EvidenceLabels, per_broker
from harness.core.fault import Evidence, FaultTraits, fault
from harness.core.wait import occurs

_GONE_S = 120.0


@fault("volume_loss")
@dataclass(frozen=True, slots=True)
class VolumeLoss:
    """Delete the brokers' pods together with their PersistentVolumeClaims.

    Models a lost local disk. The broker returns under its id with a new volume, and replicates
    everything again.

    Evidence: the container has exited and the old claims are gone. After healing, a new pod is
    ready and its listener responds.

    Limits: it is refused on a cluster with other topics, for a claim that another pod uses, and for
    one that neither Strimzi nor a `volumeClaimTemplates` entry creates. The storage class must
    provide a new volume, and with the reclaim policy `Retain` the old one stays. A broker that is
    also a voter loses its metadata log, so it is refused for a majority of the voters, and for any
    voter of a dynamic quorum.
    """

    traits: ClassVar[FaultTraits] = FaultTraits(
        stops_process=True,
        destroys_data=True,
        replaces_metadata=True,
        ends_lead_by="shutdown",
        proof="the pod and its volume claims must be replaced, and the new pod must respond",
    )
    evidence_labels: ClassVar[EvidenceLabels] = {
        "cut": EvidenceLabel("", lambda _, cut: f"logs lost: {sum(map(len, cut.values()))}"),
        "claims": EvidenceLabel("volume claims", per_broker("the claims of broker {} are {}")),
        **LABELS,
    }
    capability: ClassVar[str] = "manages_pods"
    replaces_pods: ClassVar[bool] = True
    own_hold_s: ClassVar[float] = 1.0

    def inject(self, cluster: Cluster, victims: Sequence[Broker]) -> Evidence:
        _reject_voters(cluster, victims)
        pods, old = pods_of(cluster), current_pods(cluster, victims)
        for reason in filter(None, map(pods.why_irreplaceable, victims)):
            raise NotInjected(reason)
        volumes = {node: pods.volumes_of(node) for node in victims}
        logs = {node: _logs_on(cluster, node) for node in victims}
        cluster.fault_state[OLD_PODS] = old
        for node, pod in old.items():
            pods.delete_with_volumes(pod, volumes[node])
        evidence = ended(cluster)

        def is_gone(node: Broker) -> bool:
            return set(volumes[node].values()).isdisjoint(pods.volumes_of(node).values())

        are_gone = occurs(
            lambda: all(map(is_gone, victims)), timeout_s=_GONE_S, what="the claims to be deleted"
        )
        gone = [node for node in victims if are_gone or is_gone(node)]
        details = {
            **{key: value for key, value in evidence.details.items() if key != CAME_BACK_EMPTY},
            "claims": {node.node_id: "gone" if node in gone else "there" for node in victims},
            "cut": {node.node_id: {log: {"end_after": 0} for log in logs[node]} for node in gone},
        }
        return replace(evidence, observed=evidence.observed and are_gone, details=details)

    def heal(self, cluster: Cluster, victims: Sequence[Broker]) -> Evidence:  # noqa: ARG002 (protocol signature)
        return replaced(cluster)


def _reject_voters(cluster: Cluster, victims: Sequence[Broker]) -> None:
    spec = cluster.spec
    voters = [node.node_id for node in victims if node.node_id in spec.voter_ids]
    for node in set(victims).difference(cluster.brokers):
        raise NotInjected(f"Node {node.node_id} is not a broker, so it keeps its volume.")
    if voters and not (spec.pods and spec.pods.has_static_quorum):
        raise NotInjected(f"Node {voters[0]} would no longer be a voter of the dynamic quorum.")
    if 2 * len(voters) >= len(spec.voter_ids):
        raise NotInjected("Half of the voters or more would lose the cluster's metadata.")


def _logs_on(cluster: Cluster, node: Broker) -> list[str]:
    topics = {*cluster.operations.topics(), OFFSETS_TOPIC, TRANSACTIONS_TOPIC, SHARE_TOPIC}
    if not (partitions := cluster.operations.partitions()):
        raise NotInjected("No broker responds, so the logs that would be lost are unknown.")
    return [
        f"{topic}-{number}"
        for (topic, number), state in sorted(partitions.items())
        if topic in topics and node.node_id in state.replicas
    ]
