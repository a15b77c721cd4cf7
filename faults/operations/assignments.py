"""What the operations that move replicas share: the current assignments, and their requirements."""

from collections.abc import Collection, Mapping, Sequence

from harness.core.changes import Change
from harness.core.deployment.spec import ClusterSpec
from harness.core.errors import ClusterBroken
from harness.core.evidence import EvidenceLabel, EvidenceLabels
from harness.core.version import FIRST_ELECTIONS, numbers
from harness.core.view import Partition, PartitionState
from harness.journals.operations import RequestedChange
from harness.operations.operation import OperationRun

Assignments = Mapping[Partition, tuple[int, ...]]

METADATA_S = 180.0
"""How long to wait for metadata. Another fault may have stopped every broker."""
_ELECTION_TIMEOUTS_S = (10.0, 10.0, 10.0, 120.0)
"""How long to wait for the new leaders, per attempt. Another fault can depose a leader before the
metadata has shown it. The last wait is long enough to prove that an election had no effect."""

LABELS: EvidenceLabels = {
    "before": EvidenceLabel("metadata", "replicas before: {}"),
    "requested": EvidenceLabel("acknowledgement", "acknowledged: {}"),
    "after": EvidenceLabel("metadata", "replicas after: {}"),
    "error": EvidenceLabel("", "{}"),
}


def needs_version(
    name: str, cluster: ClusterSpec, first: tuple[int, ...] = FIRST_ELECTIONS
) -> str | None:
    """Return a sentence if the cluster lacks an admin request; by default, those of KIP-455."""
    version = numbers(cluster.kafka)
    if version and version < first:
        return (
            f"{name} needs the admin requests of Kafka {'.'.join(map(str, first))} or later, "
            f"which {cluster.kafka} lacks."
        )
    return None


def needs_built_in(name: str, cluster: ClusterSpec, first: tuple[int, ...]) -> str | None:
    """Like `needs_version`, for an operation that changes more than the run's own topics."""
    if not cluster.is_ours:
        return f"{name} needs a built-in cluster: leave out --compose and --bootstrap."
    return needs_version(name, cluster, first)


def settled_partitions(
    run: OperationRun, topics: Collection[str] | None = None
) -> dict[Partition, PartitionState]:
    """Return the states of some topics' partitions; by default, of the run's topics.

    Waits until the metadata shows the results of earlier operations, since any broker may respond.
    """
    client = run.cluster.operations

    def current() -> dict[Partition, PartitionState]:
        wanted = client.topics() if topics is None else topics
        states = {key: state for key, state in client.partitions().items() if key[0] in wanted}
        is_current = all(_shows(states, earlier) for earlier in client.journal.current())
        return dict(sorted(states.items())) if is_current else {}

    return run.wait_until(current, timeout_s=METADATA_S, what="the current replica assignments")


def _shows(states: Mapping[Partition, PartitionState], earlier: RequestedChange) -> bool:
    change = earlier.change
    if change.kind == "partitions" and (change.topic, 0) in states:
        return (change.topic, change.numbers[0] - 1) in states
    if change.kind in ("replicas", "cancelled") and change.topic_partition in states:
        return earlier.allows(states[change.topic_partition].replicas)
    return True


def subject_broker(run: OperationRun, candidates: Collection[int]) -> int:
    """Return a victim that is among the candidates, or else a random candidate."""
    victims = sorted({victim.node_id for victim in run.victims} & set(candidates))
    return run.random.choice(victims or sorted(candidates))


def replica_changes(assignments: Assignments) -> list[Change]:
    return [
        Change(kind="replicas", topic=topic, partition=number, value=replicas)
        for (topic, number), replicas in assignments.items()
    ]


def leader_changes(assignments: Assignments) -> list[Change]:
    return [
        Change(kind="leader", topic=topic, partition=number, value=replicas[:1])
        for (topic, number), replicas in assignments.items()
    ]


def elect(run: OperationRun, assignments: Assignments) -> None:
    """Elect the preferred leaders and wait for them, or raise ClusterBroken."""
    elections = leader_changes(assignments)
    for timeout_s in _ELECTION_TIMEOUTS_S:
        run.require(elections, completed=False)
        if run.await_completion(elections, timeout_s=timeout_s):
            return
    raise ClusterBroken("The preferred leaders were not elected.")


def preferring(replicas: Sequence[int], first: int) -> tuple[int, ...]:
    return (first, *(node for node in replicas if node != first))


def replaced(replicas: Sequence[int], old: int, new: int) -> tuple[int, ...]:
    return tuple(new if node == old else node for node in replicas)


def by_name(assignments: Assignments) -> dict[str, list[int]]:
    """Return assignments keyed for evidence, such as {"orders-0": [1, 2, 3]}."""
    return {f"{topic}-{number}": list(nodes) for (topic, number), nodes in assignments.items()}
