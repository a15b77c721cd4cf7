"""Reassign partitions under load."""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, replace
from random import Random
from typing import ClassVar, Literal

from faults.operations.assignments import (
    LABELS,
    METADATA_S,
    Assignments,
    by_name,
    needs_built_in,
    needs_version,
    replaced,
    replica_changes,
    settled_partitions,
    subject_broker,
)
from faults.operations.replica_removal import ReplicaRemoval
from harness.core.changes import Change
from harness.core.deployment.spec import ClusterSpec
from harness.core.errors import ClusterBroken, UsageError
from harness.core.evidence import EvidenceLabel, EvidenceLabels
from harness.core.fault import FaultTraits, fault
from harness.core.scenario import Scenario
from harness.core.version import FIRST_ELECTIONS
from harness.core.view import Partition, PartitionState
from harness.journals.internal_topics import INTERNAL_TOPICS
from harness.operations.operation import Operation, OperationRun

_SIDES = ("leader", "follower")
_STANDSTILL_BYTES_PER_S = 1
_MEASURE_S = 1.5
"""Time for a leader to measure replication traffic. Until then it throttles no fetch."""


@fault("reassign")
@dataclass(frozen=True, slots=True)
class Reassign(Operation):
    """Move replicas of the run's topic from the target broker to other brokers (an operation).

    Partitions that the target leads move first. If the target has no replica, another broker is
    chosen. If every broker already has a replica, as with three brokers and replication factor 3,
    the target's replicas are removed and added again, so that it copies the whole log. That part is
    listed as the fault `replica_removal`, and counts towards `--max-at-once`.

    Evidence: the controller acknowledges the request, and the metadata then shows the requested
    replicas. A throttle is read back from every broker, and so is its removal. To be cancelled, a
    reassignment must have been listed as in progress.

    Limits: Kafka 2.4 or later. A throttle changes broker settings, so `--bootstrap` allows neither
    `throttle_kib` nor `how=cancel`. Without a free broker, only an unthrottled `how=move` is
    possible, and it needs a replication factor above the minimum ISR.

    Attributes:
        how: `move` replaces the replica, and the result stays; without a throttle it has no hold.
            `cancel` starts that move under a throttle of 1 byte/s, and cancels it after the hold.
            `add` adds a replica, and removes it after the hold once it is in the ISR.
        throttle_kib: the replication throttle during the hold, in KiB/s per broker; 0 means none.
        partitions: the maximum number of partitions to reassign.
        internal: move replicas of the coordinators' topics instead, if they exist. It needs a
            built-in cluster.
    """

    evidence_labels: ClassVar[EvidenceLabels] = {
        **LABELS,
        "throttle_bytes_per_s": EvidenceLabel("broker configuration", "throttled to {} bytes/s"),
        "in_progress": EvidenceLabel("list of reassignments", "in progress: {}"),
    }

    how: Literal["move", "cancel", "add"] = "move"
    throttle_kib: int = 0
    partitions: int = 3
    internal: bool = False

    def __post_init__(self) -> None:
        if self.throttle_kib < 0:
            raise UsageError(f"throttle_kib={self.throttle_kib} is invalid: choose 0 or more.")
        if self.partitions < 1:
            raise UsageError(f"partitions={self.partitions} is invalid: choose 1 or more.")

    @property
    def traits(self) -> FaultTraits:
        return FaultTraits(
            is_operation=True,
            moves_partitions=True,
            moves_coordinators=self.internal,
            needs_container=False,
            proof="Kafka must acknowledge the reassignment, and its metadata must show the result",
        )

    @property
    def _bytes_per_s(self) -> int:
        return self.throttle_kib * 1024 or (_STANDSTILL_BYTES_PER_S if self.how == "cancel" else 0)

    def unmet_requirement(self, cluster: ClusterSpec) -> str | None:
        if self._bytes_per_s and not cluster.backend.owns_cluster:
            return (
                "A throttled or cancelled reassign changes the settings of brokers that the run "
                "did not create: with --bootstrap, use reassign or reassign(how=add)."
            )
        if self.internal:
            return needs_built_in("reassign(internal=on)", cluster, FIRST_ELECTIONS)
        return needs_version("reassign", cluster)

    def resolve(self, random: Random, scenario: Scenario) -> "Reassign":  # noqa: ARG002 (protocol signature)
        contract, cluster = scenario.contract, scenario.cluster
        # The size of an external cluster is known only after connecting.
        has_free_broker = (
            cluster.brokers > contract.replication_factor or not cluster.backend.owns_cluster
        )
        if not has_free_broker and not self._can_remove(
            contract.replication_factor, contract.min_isr
        ):
            raise UsageError(
                f"This reassign needs a broker without a replica: use --brokers "
                f"{contract.replication_factor + 1}, or a lower --replication-factor."
            )
        return self

    def _can_remove(self, replicas: int, min_isr: int) -> bool:
        return self.how == "move" and not self.throttle_kib and replicas > min_isr

    def perform(self, run: OperationRun) -> None:
        with run.owning_assignments():
            states = settled_partitions(run, _internal_topic(run) if self.internal else None)
            source = subject_broker(run, {node for s in states.values() for node in s.replicas})
            before = self._choose(run, states, source)
            members = {broker.node_id for broker in run.cluster.brokers}
            if all(members - set(replicas) for replicas in before.values()):
                self._reassign(run, before, source)
            else:
                self._remove_and_add(run, before, source)

    def _choose(
        self, run: OperationRun, states: Mapping[Partition, PartitionState], source: int
    ) -> Assignments:
        hosted = [partition for partition, state in states.items() if source in state.replicas]
        run.random.shuffle(hosted)
        hosted.sort(key=lambda partition: states[partition].leader != source)
        return {each: states[each].replicas for each in sorted(hosted[: self.partitions])}

    def _reassign(self, run: OperationRun, before: Assignments, source: int) -> None:
        target = run.wait_until(
            lambda: self.new_assignments(run, before, source),
            timeout_s=METADATA_S,
            what="a running broker without a replica",
        )
        throttles = _throttles(run, before, self._bytes_per_s)
        unthrottled = [replace(change, value=None) for change in throttles]
        run.undo_with([*replica_changes(before), *unthrottled])
        run.require(throttles)
        run.pause(_MEASURE_S if throttles else 0)
        moves = replica_changes(target)
        run.require(moves, completed=False)
        details: dict[str, object] = {"before": by_name(before), "requested": by_name(target)}
        in_progress = _in_progress(run, target) if throttles else []
        if throttles:
            details |= {"throttle_bytes_per_s": self._bytes_per_s, "in_progress": in_progress}
        else:
            run.require_completion(moves)
        run.begun(
            observed=self.how != "cancel" or bool(in_progress),
            question="did the partitions have too few records for the throttle to delay the move?",
            **details,
        )
        if throttles or self.how == "add":
            run.hold()
        run.finished(after=by_name(self._end(run, before, target, unthrottled)))

    def _end(
        self,
        run: OperationRun,
        before: Assignments,
        target: Assignments,
        unthrottled: Sequence[Change],
    ) -> Assignments:
        """Remove the throttle, complete or revert the reassignment, and return the result."""
        if self.how == "cancel":
            result = {partition: tuple(sorted(nodes)) for partition, nodes in before.items()}
            cancelled = [replace(change, kind="cancelled") for change in replica_changes(result)]
            run.require(cancelled, completed=False)
            run.require(unthrottled)
            run.require_completion(cancelled)
            return result
        if unthrottled:
            run.require(unthrottled)
            run.require_completion(replica_changes(target))
        if self.how == "move":
            return target
        run.require(replica_changes(before))
        return before

    def new_assignments(self, run: OperationRun, before: Assignments, source: int) -> Assignments:
        """Return the new assignments; empty while some partition has no running broker to use."""
        members = {broker.node_id for broker in run.cluster.brokers}
        running = run.cluster.operations.broker_ids() & members
        free = {partition: sorted(running - set(nodes)) for partition, nodes in before.items()}
        if not all(free.values()):
            return {}
        new = {partition: run.random.choice(nodes) for partition, nodes in free.items()}
        if self.how == "add":
            return {partition: (*before[partition], node) for partition, node in new.items()}
        return {each: replaced(before[each], source, node) for each, node in new.items()}

    def _remove_and_add(self, run: OperationRun, before: Assignments, source: int) -> None:
        client = run.cluster.operations
        for (topic, _), replicas in before.items():
            min_isr = run.wait_until(
                lambda topic=topic: client.min_isr(topic),  # type: ignore[misc]  # a default hides the type
                timeout_s=METADATA_S,
                what=f"the configuration of {topic}",
            )
            if not self._can_remove(len(replicas), min_isr):
                raise ClusterBroken(f"This reassign needs a broker without a replica of {topic}.")
        victims = [broker for broker in run.cluster.brokers if broker.node_id == source]
        run.begun(before=by_name(before))
        run.undo_with(replica_changes(before))
        # Removing a replica while another is down could leave one copy of acknowledged records.
        if not run.inject(ReplicaRemoval(run, before), victims, alone=True):
            raise ClusterBroken(f"The replicas of broker {source} were not removed and restored.")
        run.finished(after=by_name(before))


def _internal_topic(run: OperationRun) -> list[str] | None:
    """Return one of the coordinators' topics; None if no client has needed one."""
    client = run.cluster.operations
    states = run.wait_until(client.partitions, timeout_s=METADATA_S, what="the cluster's topics")
    topics = sorted({topic for topic, _ in states}.intersection(INTERNAL_TOPICS))
    return [run.random.choice(topics)] if topics else None


def _throttles(run: OperationRun, partitions: Collection[Partition], rate: int) -> list[Change]:
    """Return the settings of a replication throttle (KIP-73); none for a rate of 0.

    It applies to every replica outside the ISR, so that it still holds after a leader change.
    """
    if not rate:
        return []
    topics = sorted({topic for topic, _ in partitions})
    return [
        Change(
            kind="topic_config", topic=t, name=f"{side}.replication.throttled.replicas", value="*"
        )
        for t in topics
        for side in _SIDES
    ] + [
        Change(
            kind="broker_config",
            broker=broker.node_id,
            name=f"{side}.replication.throttled.rate",
            value=str(rate),
        )
        for broker in run.cluster.brokers
        for side in _SIDES
    ]


def _in_progress(run: OperationRun, target: Assignments) -> list[str]:
    def listed() -> list[frozenset[Partition]]:
        try:
            return [run.cluster.operations.reassigning()]
        except ClusterBroken:
            return []

    (reassigning,) = run.wait_until(listed, timeout_s=METADATA_S, what="the list of reassignments")
    return list(by_name({each: nodes for each, nodes in target.items() if each in reassigning}))
