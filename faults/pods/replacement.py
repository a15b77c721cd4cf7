"""Steps and checks that the faults share which make Kubernetes replace a pod."""

from collections.abc import Mapping, Sequence
from typing import Protocol, runtime_checkable

from faults.support.checks import answers
from harness.core.cluster import Answer, Broker, Cluster, Nodes
from harness.core.deployment.pods import CAME_BACK_EMPTY, KILLED_AFTER_GRACE, Pod, Pods
from harness.core.errors import ClusterBroken, NotInjected
from harness.core.evidence import EvidenceLabel, EvidenceLabels, per_broker
from harness.core.fault import Evidence
from harness.core.wait import occurs

OLD_PODS = "old pods"
"""The key in `fault_state` of the pods to be replaced, by node."""
LABELS: EvidenceLabels = {
    "exit_status": EvidenceLabel("pod status", per_broker("node {} exited with {}")),
    KILLED_AFTER_GRACE: EvidenceLabel("", "killed at the end of the grace period: {}"),
    CAME_BACK_EMPTY: EvidenceLabel("", "without a persistent volume: {}"),
    "refused": EvidenceLabel("", "{}"),
    "new_pod": EvidenceLabel("pod status", per_broker("the new pod of node {} is {}")),
}

_MARGIN_S = 60.0
_OPERATOR_S = 240.0
"""If Strimzi is to delete a pod, it first finishes the work that it has begun."""
_READY_S = 600.0
_EVICTION_S = 60.0
"""A disruption budget counts a pod only some time after it has become ready."""
_KILLED = 137


@runtime_checkable
class _HasPods(Protocol):
    @property
    def pods(self) -> Pods: ...


def pods_of(cluster: Nodes) -> Pods:
    if not isinstance(cluster, _HasPods):
        raise ClusterBroken("The brokers do not run on Kubernetes, so they have no pods.")
    return cluster.pods


def current_pods(cluster: Nodes, nodes: Sequence[Broker]) -> dict[Broker, Pod]:
    """Return the nodes' pods, or raise NotInjected unless each has one that is not deleted."""
    pods = {node: pods_of(cluster).pod_of(node) for node in nodes}
    for node, pod in pods.items():
        if pod is None or pod.is_deleted:
            raise NotInjected(f"The pod of node {node.node_id} is being replaced already.")
    return {node: pod for node, pod in pods.items() if pod}


def evict(cluster: Nodes, pods: Mapping[Broker, Pod]) -> str:
    """Evict pods in turn, and keep those in `fault_state`; return the first refusal, or ""."""
    evicted = cluster.fault_state.setdefault(OLD_PODS, {})
    for node, pod in pods.items():
        refusals: list[str] = []

        def is_accepted(pod: Pod = pod, refusals: list[str] = refusals) -> bool:
            refusals.append(pods_of(cluster).evict(pod))
            return not refusals[-1]

        # After one eviction, the budget stays spent until that pod is back.
        timeout_s = 0 if evicted else _EVICTION_S
        if not occurs(is_accepted, timeout_s=timeout_s, interval_s=1, what="the eviction"):
            return refusals[-1]
        evicted[node] = pod
    return ""


def ended(cluster: Cluster, more: Mapping[str, object] | None = None) -> Evidence:
    """Wait until the old pods are deleted and their containers have exited."""
    pods, old = pods_of(cluster), cluster.fault_state[OLD_PODS]

    def statuses() -> dict[int, int | None]:
        return {
            node.node_id: pods.exit_status(node, pod) if pods.deleted_ns(pod) else None
            for node, pod in old.items()
        }

    extra_s = _OPERATOR_S * cluster.spec.backend.has_operator
    have_ended = occurs(
        lambda: None not in statuses().values(),
        timeout_s=max(pod.grace_s for pod in old.values()) + _MARGIN_S + extra_s,
        what="the pods to shut down",
    )
    lists = {
        KILLED_AFTER_GRACE: [node for node, status in statuses().items() if status == _KILLED],
        CAME_BACK_EMPTY: [node.node_id for node in old if not pods.is_persistent(node)],
    }
    details = {name: value for name, value in {**lists, **(more or {})}.items() if value}
    return Evidence(
        "inject",
        observed=have_ended and "refused" not in details,
        details={"exit_status": statuses(), **details},
        question="" if have_ended else "does the pod's Kubernetes node respond?",
    )


def replaced(cluster: Nodes) -> Evidence:
    """Wait until each old pod has a successor that is ready, and whose listener responds."""
    pods, old = pods_of(cluster), cluster.fault_state.get(OLD_PODS, {})
    pods.operator.withdraw(old.values())
    deleted = {node: pod for node, pod in old.items() if pods.deleted_ns(pod)}

    def state_of(node: Broker) -> str:
        new = pods.pod_of(node)
        if new is None or new.uid == deleted[node].uid:
            return "missing"
        if new.is_ready and answers(cluster, [node])[node.node_id] is Answer.ANSWERED:
            return "ready"
        return f"not ready ({new.problem})" if new.problem else "not ready"

    are_back = occurs(
        lambda: all(state_of(node) == "ready" for node in deleted),
        timeout_s=min(_READY_S, cluster.lease.wait_limit_s + _MARGIN_S),
        interval_s=0.3,
        what="the new pods to be ready",
    )
    return Evidence(
        "heal",
        observed=are_back,
        details={"new_pod": {n.node_id: "ready" if are_back else state_of(n) for n in deleted}},
        question="" if are_back else "what does `kubectl describe pod` show?",
    )
