"""Add partitions to the run's topic."""

from dataclasses import dataclass
from typing import ClassVar

from faults.operations.assignments import METADATA_S, needs_version, settled_partitions
from faults.scheduling.targets import AllBrokers
from harness.core.changes import Change
from harness.core.deployment.spec import ClusterSpec
from harness.core.errors import UsageError
from harness.core.evidence import EvidenceLabel, EvidenceLabels
from harness.core.fault import FaultTraits, Target, fault
from harness.operations.operation import Operation, OperationRun

_FIRST_CREATE_PARTITIONS = (1, 0)
"""KIP-195."""
_MAX_COUNT = 100


@fault("add_partitions")
@dataclass(frozen=True, slots=True)
class AddPartitions(Operation):
    """Add partitions to the run's topic (an operation).

    The producers and consumers of `send_poll` then use them too, and consumer groups rebalance. The
    final read and the replica comparison cover them. The target is ignored.

    Evidence: the controller acknowledges the request, and every broker lists the new partitions.

    Limits: Kafka 1.0 or later. Transactional producers keep to the original partitions. So do Java
    and custom clients, unless their partitioner chooses (`--partitioning hash` or `sticky`).

    Attributes:
        count: the number of partitions to add.
    """

    traits: ClassVar[FaultTraits] = FaultTraits(
        is_operation=True,
        moves_partitions=True,
        needs_container=False,
        proof="Kafka must acknowledge the new partitions, and every broker must list them",
    )
    evidence_labels: ClassVar[EvidenceLabels] = {
        "partitions_before": EvidenceLabel("metadata", "{} partitions before"),
        "partitions": EvidenceLabel("metadata of every broker", "every broker lists {} partitions"),
    }
    own_target: ClassVar[Target] = AllBrokers()

    count: int = 1

    def __post_init__(self) -> None:
        if not 1 <= self.count <= _MAX_COUNT:
            raise UsageError(f"count={self.count} is invalid: choose 1 to {_MAX_COUNT} partitions.")

    def unmet_requirement(self, cluster: ClusterSpec) -> str | None:
        return needs_version("add_partitions", cluster, _FIRST_CREATE_PARTITIONS)

    def perform(self, run: OperationRun) -> None:
        with run.owning_assignments():
            partitions = list(settled_partitions(run))
            topic = run.random.choice(sorted({name for name, _ in partitions}))
            before = sum(name == topic for name, _ in partitions)
            after = before + self.count
            change = Change(kind="partitions", topic=topic, value=(after,))
            run.require([change], completed=False)
            # A broker that a fault has fenced would give clients the old partition count.
            run.wait_until(
                lambda: (
                    run.cluster.operations.broker_ids()
                    >= {broker.node_id for broker in run.cluster.brokers}
                ),
                timeout_s=METADATA_S + run.hold_s,
                what="every broker to be registered",
            )
            run.require_completion([change])
        run.host.partitions_added(topic, before, after)
        run.begun(topic=topic, partitions_before=before, partitions=after)
        run.finished(partitions=after)
