"""Replace a broker with a new one."""

from dataclasses import dataclass, replace
from typing import ClassVar

from faults.operations.assignments import (
    LABELS,
    METADATA_S,
    Assignments,
    needs_version,
    replaced,
    replica_changes,
    settled_partitions,
    subject_broker,
)
from faults.operations.broker_removal import BrokerRemoval, departure
from harness.core.cluster import Broker
from harness.core.deployment.spec import ClusterSpec
from harness.core.errors import ClusterBroken
from harness.core.evidence import EvidenceLabel, EvidenceLabels
from harness.core.fault import FaultTraits, fault
from harness.operations.operation import Operation, OperationRun

_JOIN_S = 300.0
"""A broker cannot register while another fault keeps the controllers down."""


@fault("broker_replace")
@dataclass(frozen=True, slots=True)
class BrokerReplace(Operation):
    """Replace the target broker with a new one (an operation, once per run).

    A broker with the next id and an empty disk joins. Every replica of the old broker moves to it,
    including those of the internal topics. The old broker then shuts down and is unregistered,
    which is listed as the fault `broker_removal`. The operation ends then, whatever its hold.

    Evidence: the metadata lists the new broker, then every partition with its new replicas, and
    finally no longer the old broker, whose process has exited.

    Limits: a built-in cluster of Kafka 2.4 or later. A KRaft voter cannot leave a static quorum, so
    another broker is chosen if the target is one. The cluster has an idle container for the new
    broker from its start, and is not reused for another run.
    """

    traits: ClassVar[FaultTraits] = FaultTraits(
        is_operation=True,
        once_per_run=True,
        moves_partitions=True,
        proof="the new broker must register and get the replicas, and the old one must leave",
    )
    evidence_labels: ClassVar[EvidenceLabels] = {
        **LABELS,
        "old_broker": EvidenceLabel("", "old broker: {}"),
        "new_broker": EvidenceLabel("metadata", "broker {} is registered"),
        "moved": EvidenceLabel("metadata", "{} replicas moved"),
    }

    def unmet_requirement(self, cluster: ClusterSpec) -> str | None:
        if not cluster.is_ours:
            return "broker_replace starts and removes brokers, so it needs a built-in cluster."
        if set(cluster.voter_ids) >= set(range(1, cluster.brokers + 1)):
            return (
                "broker_replace needs a broker that is not a KRaft voter: use --controllers 1, or "
                "more --brokers."
            )
        return needs_version("broker_replace", cluster)

    def adapt_cluster(self, cluster: ClusterSpec) -> ClusterSpec:
        return replace(cluster, spare_brokers=max(1, cluster.spare_brokers))

    def perform(self, run: OperationRun) -> None:
        cluster = run.cluster
        with run.owning_assignments():
            if not cluster.spares:
                raise ClusterBroken("No spare broker is left: raise the cluster's spare_brokers.")
            by_id = {broker.node_id: broker for broker in cluster.brokers}
            old = by_id[subject_broker(run, by_id.keys() - set(cluster.spec.voter_ids))]
            new = cluster.spares[0]
            _join(run, new)
            run.begun(old_broker=old.node_id, new_broker=new.node_id)
            moved = _move_replicas(run, old, new)
            # From here on, finishing is less work than going back.
            run.undo_with([departure(old)])
            has_left = run.inject(BrokerRemoval(run), [old], alone=True)
        run.finished(observed=has_left, old_broker=old.node_id, moved=moved)


def _join(run: OperationRun, new: Broker) -> None:
    run.undo_with([departure(new)])
    run.cluster.start(new)
    run.wait_until(
        lambda: new.node_id in run.cluster.operations.broker_ids(),
        timeout_s=_JOIN_S,
        what=f"the new broker {new.node_id} to register",
    )
    run.cluster.admit(new)


def _move_replicas(run: OperationRun, old: Broker, new: Broker) -> int:
    """Move all replicas off the old broker, and return their number."""
    original: dict[tuple[str, int], tuple[int, ...]] = {}
    # Kafka creates an internal topic on first use, perhaps on the old broker during the move.
    while before := _hosted_by(run, old):
        original |= before
        run.undo_with([*replica_changes(original), departure(new)])
        members = [new.node_id, *(broker.node_id for broker in run.cluster.brokers)]
        target = {
            partition: replaced(nodes, old.node_id, next(n for n in members if n not in nodes))
            for partition, nodes in before.items()
        }
        run.require(replica_changes(target))
    return len(original)


def _hosted_by(run: OperationRun, broker: Broker) -> Assignments:
    states = run.wait_until(
        run.cluster.operations.partitions, timeout_s=METADATA_S, what="the cluster's topics"
    )
    settled = settled_partitions(run, {topic for topic, _ in states})
    return {
        key: state.replicas for key, state in settled.items() if broker.node_id in state.replicas
    }
