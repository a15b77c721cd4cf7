"""The fault through which `reassign` moves data on a cluster that has no free broker."""

from collections.abc import Sequence
from dataclasses import InitVar, dataclass
from typing import ClassVar

from faults.operations.assignments import LABELS, Assignments, by_name, replica_changes
from harness.core.cluster import Broker, Cluster
from harness.core.errors import KafkaChaosError
from harness.core.evidence import EvidenceLabels
from harness.core.fault import Evidence, FaultTraits
from harness.core.support.registry import unlisted
from harness.operations.operation import OperationRun


@unlisted("replica_removal")
@dataclass
class ReplicaRemoval:
    """Reassign partitions to their replicas without the victim's; heal by requesting them again.

    The partitions are one replica short meanwhile, so the nemesis and the verifier must see a fault
    on the victim, and not only an operation.
    """

    traits: ClassVar[FaultTraits] = FaultTraits(
        ends_lead_by="shutdown",
        needs_container=False,
        proof="the metadata must show the partitions without the broker, and then with it",
    )
    evidence_labels: ClassVar[EvidenceLabels] = LABELS

    # Not fields, because faults.jsonl records those as parameters.
    run: InitVar[OperationRun]
    before: InitVar[Assignments]

    def __post_init__(self, run: OperationRun, before: Assignments) -> None:
        self._run, self._before = run, before

    def inject(self, cluster: Cluster, victims: Sequence[Broker]) -> Evidence:  # noqa: ARG002 (protocol signature)
        removed = {victim.node_id for victim in victims}
        reduced = {
            partition: tuple(node for node in replicas if node not in removed)
            for partition, replicas in self._before.items()
        }
        self._run.require(replica_changes(reduced))
        return Evidence("inject", observed=True, details={"after": by_name(reduced)})

    def heal(self, cluster: Cluster, victims: Sequence[Broker]) -> Evidence:  # noqa: ARG002 (protocol signature)
        try:
            self._run.require(replica_changes(self._before))
        except KafkaChaosError as error:
            return Evidence("heal", observed=False, details={"error": str(error)})
        return Evidence("heal", observed=True, details={"after": by_name(self._before)})
