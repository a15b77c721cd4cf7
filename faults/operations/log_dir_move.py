"""Move replicas between the log directories of a broker."""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import ClassVar

from faults.operations.assignments import (
    METADATA_S,
    needs_built_in,
    settled_partitions,
    subject_broker,
)
from harness.core.changes import Change
from harness.core.deployment.spec import ClusterSpec
from harness.core.evidence import EvidenceLabel, EvidenceLabels
from harness.core.fault import FaultTraits, fault
from harness.core.version import FIRST_LOG_DIRS_IN_KRAFT
from harness.operations.operation import Operation, OperationRun

_FIRST_IN_ZOOKEEPER_MODE = (1, 1)
"""KIP-113."""
_MAX_PARTITIONS = 2
"""A broker copies one at a time, and waits for the controller after each."""
_ATTEMPTS = 3
_ATTEMPT_S = 15.0
_BETWEEN_S = 0.2


@fault("log_dir_move")
@dataclass(frozen=True, slots=True)
class LogDirMove(Operation):
    """Move the target broker's replicas to its other log directories, repeatedly (an operation).

    Two replicas of the run's topic move at once (KIP-113). Each move begins when the previous
    one is complete, until the hold is over. A move that does not complete in 15 s is requested
    again, twice at most, because a fault may have destroyed the new copy.

    Evidence: the broker acknowledges each request, and then describes each replica in its new
    directory, without a future replica.

    Limits: a built-in cluster, which gets two log directories unless it has more. Kafka 3.7 or
    later, or 1.1 or later with ZooKeeper. No tiered storage, with which early releases allow only
    one directory.
    """

    traits: ClassVar[FaultTraits] = FaultTraits(
        is_operation=True,
        proof="the broker must acknowledge the move, and describe the replicas where it put them",
    )
    evidence_labels: ClassVar[EvidenceLabels] = {
        "broker": EvidenceLabel("", "on broker {}"),
        "moved": EvidenceLabel("DescribeLogDirs", "{} replicas moved"),
        "error": EvidenceLabel("", "{}"),
    }

    def unmet_requirement(self, cluster: ClusterSpec) -> str | None:
        if cluster.tiered:
            return "log_dir_move cannot be combined with tiered storage: leave one out."
        first = FIRST_LOG_DIRS_IN_KRAFT if cluster.mode == "kraft" else _FIRST_IN_ZOOKEEPER_MODE
        return needs_built_in("log_dir_move", cluster, first)

    def adapt_cluster(self, cluster: ClusterSpec) -> ClusterSpec:
        return replace(cluster, log_dirs=max(2, cluster.log_dirs))

    def perform(self, run: OperationRun) -> None:
        with run.owning_assignments():
            states = settled_partitions(run)
            node = subject_broker(run, {n for state in states.values() for n in state.replicas})
            hosted = [
                Change(kind="log_dir", topic=topic, partition=number, broker=node, value=None)
                for (topic, number), state in states.items()
                if node in state.replicas
            ]
            replicas = run.random.sample(hosted, min(len(hosted), _MAX_PARTITIONS))
            _move(run, replicas)
            run.begun(broker=node, moved=len(replicas))
            rounds = 1
            while run.is_held_after(_BETWEEN_S):
                _move(run, replicas)
                rounds += 1
        run.finished(broker=node, moved=rounds * len(replicas))


def _move(run: OperationRun, replicas: Sequence[Change]) -> None:
    cluster = run.cluster
    (broker,) = (each for each in cluster.brokers if each.node_id == replicas[0].broker)
    directories = cluster.layout_of(broker).log_dirs

    def moves() -> list[Change]:
        readings = list(filter(None, cluster.operations.read(replicas)))
        if len(readings) < len(replicas):
            return []
        return [
            replace(replica, value=run.random.choice([d for d in directories if d != now.value]))
            for replica, now in zip(replicas, readings, strict=True)
        ]

    what = f"the log directories of broker {broker.node_id}"
    changes = run.wait_until(moves, timeout_s=METADATA_S, what=what)
    for _ in range(_ATTEMPTS - 1):
        run.require(changes, completed=False)
        if run.await_completion(changes, timeout_s=_ATTEMPT_S):
            return
    run.require(changes)
