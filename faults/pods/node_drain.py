"""Drain the Kubernetes nodes of brokers."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import ClassVar

from faults.pods.replacement import LABELS, OLD_PODS, current_pods, ended, evict, pods_of, replaced
from harness.core.cluster import Broker, Cluster, Nodes
from harness.core.errors import NotInjected
from harness.core.evidence import EvidenceLabel, EvidenceLabels
from harness.core.fault import ALSO_AFFECTED, Evidence, FaultTraits, fault

_HOSTS = "hosts"


@fault("node_drain")
@dataclass(frozen=True, slots=True)
class NodeDrain:
    """Cordon the brokers' Kubernetes nodes and evict the cluster's pods; heal by uncordoning them.

    Models the maintenance of a node. A pod with a local volume stays pending for the whole hold,
    and any other moves to another node.

    Evidence: as for `pod_delete`.

    Limits: pods that do not belong to the Kafka cluster are not evicted. If the disruption budget
    refuses a second pod on the node, that pod stays. It needs the right to patch nodes.
    """

    traits: ClassVar[FaultTraits] = FaultTraits(
        stops_process=True,
        ends_lead_by="shutdown",
        proof="the pod's container must exit, and a new pod must become ready and respond",
    )
    evidence_labels: ClassVar[EvidenceLabels] = {
        "cordoned": EvidenceLabel("", "cordoned {}"),
        **LABELS,
    }
    capability: ClassVar[str] = "manages_pods"
    replaces_pods: ClassVar[bool] = True
    extra_lease_s: ClassVar[float] = 60.0

    def also_hits(self, cluster: Nodes, victims: Sequence[Broker]) -> list[Broker]:
        """Return the other brokers and controllers on the victims' Kubernetes nodes."""
        hosts = {
            node: (pod := pods_of(cluster).pod_of(node)) and pod.host for node in cluster.nodes
        }
        drained = {hosts[victim] for victim in victims} - {None}
        return [node for node in cluster.nodes if hosts[node] in drained and node not in victims]

    def inject(self, cluster: Cluster, victims: Sequence[Broker]) -> Evidence:
        pods = current_pods(cluster, [*victims, *self.also_hits(cluster, victims)])
        hosts = cluster.fault_state[_HOSTS] = sorted({p.host for p in pods.values() if p.host})
        try:
            for host in hosts:
                pods_of(cluster).cordon(host, limit_s=cluster.lease.limit_s)
        except NotInjected:
            self.heal(cluster, victims)
            raise
        refusal = evict(cluster, pods)
        if not (evicted := cluster.fault_state[OLD_PODS]):
            self.heal(cluster, victims)
            raise NotInjected(refusal)
        details = {
            "cordoned": hosts,
            "refused": "" if evicted.keys() >= set(victims) else refusal,
            ALSO_AFFECTED: [node.node_id for node in evicted if node not in victims],
        }
        return ended(cluster, details)

    def heal(self, cluster: Nodes, victims: Sequence[Broker]) -> Evidence:  # noqa: ARG002 (protocol signature)
        for host in cluster.fault_state.get(_HOSTS, ()):
            pods_of(cluster).uncordon(host)
        return replaced(cluster)
