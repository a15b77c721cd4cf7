"""Restart the nodes one at a time."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import ClassVar

from faults.broker_stop import BrokerStop
from faults.scheduling.targets import AllBrokers
from harness.core.cluster import Broker, Cluster
from harness.core.deployment.spec import FIRST_ZOOKEEPER
from harness.core.errors import ClusterBroken, UsageError
from harness.core.evidence import EvidenceLabel, EvidenceLabels
from harness.core.fault import Fault, FaultTraits, Target, fault
from harness.operations.operation import Operation, OperationRun

_CATCH_UP_S = 600.0
"""Allows for another fault that keeps the restarted broker or its leaders down."""

ROLL_LABELS: EvidenceLabels = {
    "nodes": EvidenceLabel("", "nodes to restart: {}"),
    "restarted": EvidenceLabel("process table and metadata", "restarted and back in sync: {}"),
}


@fault("rolling_restart")
@dataclass(frozen=True, slots=True)
class RollingRestart(Operation):
    """Restart the target brokers cleanly, one at a time (an operation, once per run).

    The next node stops once the previous one is back in all of its ISRs. If the targets are all
    brokers, as with `--faults`, isolated controllers are restarted too. The active controller is
    last.

    Evidence: each restart is a `broker_stop` with its own evidence and lease, and the metadata
    shows the broker in sync again.

    Limits: each restart counts towards `--max-at-once`. ZooKeeper is not restarted.

    Attributes:
        pause_s: the wait between one node's recovery and the next shutdown, in seconds.
        rounds: how many times every node is restarted.
    """

    traits: ClassVar[FaultTraits] = FaultTraits(
        is_operation=True,
        once_per_run=True,
        proof="every node must shut down cleanly, restart and rejoin its ISRs",
    )
    evidence_labels: ClassVar[EvidenceLabels] = ROLL_LABELS
    own_target: ClassVar[Target] = AllBrokers()

    pause_s: float = 3.0
    rounds: int = 1

    def __post_init__(self) -> None:
        if self.pause_s < 0 or self.rounds < 1:
            raise UsageError("rolling_restart needs a pause_s of 0 or more, and at least 1 round.")

    def perform(self, run: OperationRun) -> None:
        nodes = nodes_to_roll(run.cluster, run.victims)
        run.begun(nodes=[node.node_id for node in nodes])
        restarted = roll(run, nodes, BrokerStop(), pause_s=self.pause_s)
        for _ in range(1, self.rounds):
            run.pause(self.pause_s)
            restarted += roll(run, nodes, BrokerStop(), pause_s=self.pause_s)
        run.finished(restarted=restarted)


def kafka_nodes(cluster: Cluster) -> list[Broker]:
    """Return the brokers and isolated controllers."""
    others = {*cluster.spec.voter_ids, *range(FIRST_ZOOKEEPER)}
    return [n for n in cluster.nodes if n in cluster.brokers or n.node_id in others]


def nodes_to_roll(cluster: Cluster, victims: Sequence[Broker]) -> list[Broker]:
    """Return the victims, with the isolated controllers if every broker is a victim."""
    is_everything = set(cluster.brokers) <= set(victims)
    nodes = [node for node in kafka_nodes(cluster) if is_everything or node in victims]
    if not nodes:
        raise ClusterBroken("The target has no broker or controller to restart.")
    return nodes


def roll(
    run: OperationRun,
    nodes: Sequence[Broker],
    restart: Fault,
    *,
    pause_s: float = 0.0,
) -> list[int]:
    """Restart the nodes in turn, `pause_s` apart, and return their ids in that order."""
    remaining, restarted = list(nodes), list[int]()
    while remaining:
        controller = run.cluster.controller()
        node = next((node for node in remaining if node != controller), remaining[0])
        if not run.inject(restart, [node]):
            raise ClusterBroken(f"The restart of node {node.node_id} was not confirmed.")
        _await_in_sync(run, node)
        remaining.remove(node)
        restarted.append(node.node_id)
        if remaining:
            run.pause(pause_s)
    return restarted


def _await_in_sync(run: OperationRun, node: Broker) -> None:
    admin = run.cluster.operations

    def is_in_sync() -> bool:
        if node.node_id not in admin.broker_ids():
            return False
        states = admin.partitions().values()
        return bool(states) and all(
            node.node_id in state.isr for state in states if node.node_id in state.replicas
        )

    if node in run.cluster.brokers:
        run.wait_until(
            is_in_sync, timeout_s=_CATCH_UP_S, what=f"broker {node.node_id} to rejoin its ISRs"
        )
