"""Move leadership with a preferred leader election."""

from dataclasses import dataclass
from random import Random
from typing import ClassVar

from faults.operations.assignments import (
    LABELS,
    METADATA_S,
    Assignments,
    by_name,
    elect,
    needs_version,
    preferring,
    replica_changes,
    settled_partitions,
    subject_broker,
)
from harness.core.deployment.spec import ClusterSpec
from harness.core.errors import UsageError
from harness.core.evidence import EvidenceLabel, EvidenceLabels
from harness.core.fault import FaultTraits, fault
from harness.core.scenario import Scenario
from harness.operations.operation import Operation, OperationRun


@fault("leader_election")
@dataclass(frozen=True, slots=True)
class LeaderElection(Operation):
    """Move leadership away from the target broker with a preferred election (an operation).

    For each partition of the run's topic that the target leads, an in-sync follower is made the
    preferred replica and then elected. No data moves, and the new order of the replicas stays. If
    the target leads no partition, another broker is chosen. It ends once the new leaders are
    confirmed, so a mix plans only 2 s for it.

    Evidence: the controller acknowledges the election, and the metadata shows the new leaders.

    Limits: Kafka 2.4 or later, and a replication factor of at least 2. With `acks=1`, the records
    that the new leader had not fetched are lost, which the contract permits.
    """

    traits: ClassVar[FaultTraits] = FaultTraits(
        is_operation=True,
        needs_container=False,
        proof="Kafka must acknowledge the election, and its metadata must show the new leaders",
    )
    evidence_labels: ClassVar[EvidenceLabels] = {
        **LABELS,
        "old_leader": EvidenceLabel("metadata", "old leader: broker {}"),
        "leaders": EvidenceLabel("metadata", "new leaders: {}"),
    }
    own_hold_s: ClassVar[float] = 2.0

    def unmet_requirement(self, cluster: ClusterSpec) -> str | None:
        return needs_version("leader_election", cluster)

    def resolve(self, random: Random, scenario: Scenario) -> "LeaderElection":  # noqa: ARG002 (protocol signature)
        if scenario.contract.replication_factor < 2:
            raise UsageError(
                "leader_election needs a follower to elect: raise --replication-factor."
            )
        return self

    def perform(self, run: OperationRun) -> None:
        with run.owning_assignments():
            old_leader, before, reordered = run.wait_until(
                lambda: _choose(run), timeout_s=METADATA_S, what="a leader with an in-sync follower"
            )
            run.undo_with(replica_changes(before))
            run.require(replica_changes(reordered))
            elect(run, reordered)
            run.undo_with(())
        leaders = {name: nodes[0] for name, nodes in by_name(reordered).items()}
        run.begun(old_leader=old_leader, leaders=leaders)
        run.finished(after=by_name(reordered))


def _choose(run: OperationRun) -> tuple[int, Assignments, Assignments] | None:
    """Return a leader, and the current and new replica orders of its partitions."""
    states = {
        partition: state
        for partition, state in settled_partitions(run).items()
        if len(state.isr) > 1
    }
    leaders = {state.leader for state in states.values() if state.leader is not None}
    if not leaders:
        return None
    old_leader = subject_broker(run, leaders)
    before, reordered = {}, {}
    for partition, state in states.items():
        if state.leader == old_leader:
            successor = run.random.choice(sorted(set(state.isr) - {old_leader}))
            before[partition] = state.replicas
            reordered[partition] = preferring(state.replicas, successor)
    return old_leader, before, reordered
