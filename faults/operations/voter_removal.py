"""The faults through which `voter_change` takes a voter out of the quorum."""

from collections.abc import Sequence
from dataclasses import InitVar, dataclass, replace
from typing import ClassVar

from faults.support.checks import kill_details, killed, restarted
from harness.core.changes import Change, Voter
from harness.core.cluster import Broker, Cluster
from harness.core.errors import KafkaChaosError
from harness.core.evidence import EvidenceLabel, EvidenceLabels
from harness.core.fault import Evidence, FaultTraits
from harness.core.kafka.uuids import random_uuid
from harness.core.support.registry import unlisted
from harness.operations.operation import OperationRun


@unlisted("voter_removal")
@dataclass
class VoterRemoval:
    """Remove a voter from the quorum; heal by adding it again.

    The other voters must do without it meanwhile, so the nemesis and the verifier must see a fault
    on the node, and not only an operation.
    """

    traits: ClassVar[FaultTraits] = FaultTraits(
        proof="the quorum must be described without the voter, and then with it"
    )
    evidence_labels: ClassVar[EvidenceLabels] = {
        "removed": EvidenceLabel("DescribeQuorum", "directory {} is no voter"),
        "added": EvidenceLabel("DescribeQuorum", "directory {} is a voter"),
        "error": EvidenceLabel("", "{}"),
    }

    # Not fields, because faults.jsonl records those as parameters.
    run: InitVar[OperationRun]
    voter: InitVar[Voter]

    def __post_init__(self, run: OperationRun, voter: Voter) -> None:
        self._run, self._old, self._new = run, voter, voter

    def inject(self, cluster: Cluster, victims: Sequence[Broker]) -> Evidence:  # noqa: ARG002 (protocol signature)
        self._run.undo_with(self._restoring())
        self._run.require([self._old.change(is_voter=False)])
        return Evidence("inject", observed=True, details={"removed": self._old.directory_id})

    def heal(self, cluster: Cluster, victims: Sequence[Broker]) -> Evidence:  # noqa: ARG002 (protocol signature)
        try:
            self._run.require(self._restoring())
        except KafkaChaosError as error:
            return Evidence("heal", observed=False, details={"error": str(error)})
        return Evidence("heal", observed=True, details={"added": self._new.directory_id})

    def _restoring(self) -> list[Change]:
        """A quorum cannot have two voters with one node id."""
        removed = [self._old.change(is_voter=False)] if self._new != self._old else []
        return [*removed, self._new.change(is_voter=True)]


@unlisted("voter_replacement")
@dataclass
class VoterReplacement(VoterRemoval):
    """Kill a voter and replace its metadata directory; heal by starting it and adding it again."""

    traits: ClassVar[FaultTraits] = replace(
        VoterRemoval.traits, stops_process=True, ends_lead_by="crash", replaces_metadata=True
    )

    def inject(self, cluster: Cluster, victims: Sequence[Broker]) -> Evidence:
        (node,) = victims
        processes = killed(cluster, victims)
        new = replace(self._old, directory_id=random_uuid())
        cluster.ask_agent(
            node,
            "replace_metadata",
            folder=cluster.layout_of(node).metadata_dir,
            directory_id=new.directory_id,
        )
        self._new = new
        self._run.undo_with(self._restoring())
        return Evidence("inject", observed=all(processes.values()), details=kill_details(processes))

    def heal(self, cluster: Cluster, victims: Sequence[Broker]) -> Evidence:
        started = restarted(cluster, victims)
        if not started.observed:
            return started
        added = super().heal(cluster, victims)
        return replace(added, details={**started.details, **added.details})
