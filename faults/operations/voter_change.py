"""Change the voters of a dynamic KRaft quorum."""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import ClassVar, Literal

from faults.operations.assignments import METADATA_S, needs_built_in, subject_broker
from faults.operations.voter_removal import VoterRemoval, VoterReplacement
from harness.core.changes import Voter
from harness.core.cluster import Broker, Cluster
from harness.core.deployment.spec import KRAFT_VERSION, ClusterSpec
from harness.core.errors import ClusterBroken
from harness.core.evidence import EvidenceLabel, EvidenceLabels
from harness.core.fault import FaultTraits, fault
from harness.core.version import FIRST_DYNAMIC_QUORUM
from harness.operations.operation import Operation, OperationRun

_MIN_VOTERS = 3
_FIRST_SEGMENT = f"__cluster_metadata-0/{0:020}.log"


@fault("voter_change")
@dataclass(frozen=True, slots=True)
class VoterChange(Operation):
    """Remove a voter from a dynamic quorum, and add it again after the hold (an operation).

    Another voter is chosen if the target is none. The quorum tolerates one failure less meanwhile,
    so that part is listed as the fault `voter_removal` or `voter_replacement`, and counts towards
    `--max-at-once`.

    Evidence: the controller acknowledges each change, and then describes the quorum with it.

    Limits: a built-in cluster of Kafka 3.9 or later with at least three voters. It is formatted
    with `kraft.version=1` (KIP-853). With `how=replace`, a broker that is also a voter gets two log
    directories, so that its metadata has a directory of its own. The last node that has the
    metadata log from offset 0 is not replaced, because the verifier needs that copy.

    Attributes:
        how: `remove` leaves the node running as an observer. `replace` first kills it, and starts
            it with an empty metadata directory that has a new id, as after a disk failure.
    """

    traits: ClassVar[FaultTraits] = FaultTraits(
        is_operation=True,
        proof="the quorum must be described without the voter, and then with it",
    )
    evidence_labels: ClassVar[EvidenceLabels] = {
        "voters": EvidenceLabel("DescribeQuorum", "voters: {}"),
        "error": EvidenceLabel("", "{}"),
    }

    how: Literal["remove", "replace"] = "remove"

    def unmet_requirement(self, cluster: ClusterSpec) -> str | None:
        if reason := needs_built_in("voter_change", cluster, FIRST_DYNAMIC_QUORUM):
            return reason
        if len(cluster.voter_ids) < _MIN_VOTERS or not dict(cluster.features).get(KRAFT_VERSION, 1):
            return (
                "voter_change needs a dynamic KRaft quorum of three or more voters: use "
                f"--controllers 0 or 3, and leave out --feature {KRAFT_VERSION}=0."
            )
        return None

    def adapt_cluster(self, cluster: ClusterSpec) -> ClusterSpec:
        features = tuple(({KRAFT_VERSION: 1} | dict(cluster.features)).items())
        shares_directory = self.how == "replace" and not cluster.controllers
        log_dirs = max(cluster.log_dirs, 1 + shares_directory)
        return replace(cluster, features=features, log_dirs=log_dirs)

    def perform(self, run: OperationRun) -> None:
        cluster = run.cluster
        if not cluster.spec.has_dynamic_quorum:
            raise ClusterBroken(f"To change its voters, start a cluster with {KRAFT_VERSION}=1.")
        voters = {voter.node_id: voter for voter in _voters(run)}
        run.begun(voters=sorted(voters))
        spared = _last_whole_log(cluster) if self.how == "replace" else set()
        voter = voters[subject_broker(run, voters.keys() - spared)]
        nodes = [node for node in cluster.nodes if node.node_id == voter.node_id]
        removal = (VoterReplacement if self.how == "replace" else VoterRemoval)(run, voter)
        # A partition of the node would not be healed before a replacement is.
        if not run.inject(removal, nodes, run.hold_s, alone=self.how == "replace"):
            raise ClusterBroken(f"Voter {voter.node_id} was not removed and added again.")
        run.finished(voters=sorted(each.node_id for each in _voters(run)))


def _voters(run: OperationRun) -> Sequence[Voter]:
    return run.wait_until(run.cluster.operations.voters, timeout_s=METADATA_S, what="the voters")


def _last_whole_log(cluster: Cluster) -> set[int]:
    """Return the only node whose metadata log begins at offset 0; nothing if several have it."""

    def has_whole_log(node: Broker) -> bool:
        path = f"{cluster.layout_of(node).metadata_dir}/{_FIRST_SEGMENT}"
        return bool(cluster.ask_agent(node, "read", path=path, limit=1)["size"])

    whole = {node.node_id for node in cluster.nodes if has_whole_log(node)}
    return whole if len(whole) == 1 else set()
