"""Delete or evict the pods of brokers."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import ClassVar

from faults.pods.replacement import LABELS, OLD_PODS, current_pods, ended, evict, pods_of, replaced
from harness.core.cluster import Broker, Cluster, Nodes
from harness.core.errors import NotInjected
from harness.core.evidence import EvidenceLabels
from harness.core.fault import Evidence, FaultTraits, fault


@fault("pod_delete")
@dataclass(frozen=True, slots=True)
class PodDelete:
    """Delete the brokers' pods, which Kubernetes replaces at once.

    Models `kubectl delete pod`, or an update of a StatefulSet. The container gets SIGTERM, and
    SIGKILL at the end of the pod's grace period.

    Evidence: the pod is deleted and its container has exited. After healing, a new pod is ready and
    its listener responds.

    Limits: the hold does not keep the broker down. A disruption budget does not prevent a deletion.
    """

    traits: ClassVar[FaultTraits] = FaultTraits(
        stops_process=True,
        ends_lead_by="shutdown",
        proof="the pod's container must exit, and a new pod must become ready and respond",
    )
    evidence_labels: ClassVar[EvidenceLabels] = LABELS
    capability: ClassVar[str] = "manages_pods"
    replaces_pods: ClassVar[bool] = True
    own_hold_s: ClassVar[float] = 1.0

    def inject(self, cluster: Cluster, victims: Sequence[Broker]) -> Evidence:
        # An operation passes the pods that the operator is deleting.
        if OLD_PODS not in cluster.fault_state:
            cluster.fault_state[OLD_PODS] = pods = current_pods(cluster, victims)
            for pod in pods.values():
                pods_of(cluster).delete(pod)
        return ended(cluster)

    def heal(self, cluster: Nodes, victims: Sequence[Broker]) -> Evidence:  # noqa: ARG002 (protocol signature)
        return replaced(cluster)


@fault("pod_evict")
@dataclass(frozen=True, slots=True)
class PodEvict(PodDelete):
    """Evict the brokers' pods, as a drain or an autoscaler does.

    Evidence: as for `pod_delete`.

    Limits: it is skipped if a disruption budget refuses the eviction for a minute. If Strimzi's
    Drain Cleaner takes the eviction over, the operator's restart of the pod is the fault.
    """

    def inject(self, cluster: Cluster, victims: Sequence[Broker]) -> Evidence:
        refusal = evict(cluster, current_pods(cluster, victims))
        if not cluster.fault_state[OLD_PODS]:
            raise NotInjected(refusal)
        return ended(cluster, {"refused": refusal})
