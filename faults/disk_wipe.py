"""Crash a broker and replace its disks."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import ClassVar

from faults.support.checks import answers, killed, why_unseen
from faults.support.loop_disks import WRITES, OnLoopDisks, repaired, require_disks
from faults.support.truncations import TRUNCATIONS, destroy_each
from harness.core.cluster import Answer, Broker, Cluster
from harness.core.errors import UsageError
from harness.core.evidence import EvidenceLabel, EvidenceLabels, per_broker
from harness.core.fault import Evidence, FaultTraits, fault


@fault("disk_wipe")
@dataclass(frozen=True, slots=True)
class DiskWipe(OnLoopDisks):
    """Kill the brokers and give them empty log directories; heal by restarting them.

    Models a replaced disk or a lost local volume. The broker returns under its id, formats the new
    disks and replicates everything again.

    Evidence: the process is gone, its listener refuses connections, and its log directories have no
    files. After healing, a new process responds.

    Limits: the KRaft metadata log is on another disk and is kept, because Raft assumes that a voter
    never forgets. For the same reason, controllers and ZooKeeper cannot be wiped.
    """

    traits: ClassVar[FaultTraits] = FaultTraits(
        stops_process=True,
        destroys_data=True,
        ends_lead_by="crash",
        proof="the process must be gone and its log directories must be empty",
    )
    evidence_labels: ClassVar[EvidenceLabels] = {
        "cut": TRUNCATIONS,
        "writes": WRITES,
        "files_left": EvidenceLabel(
            "listing of the log directories", per_broker("broker {} has {} files left")
        ),
    }

    def inject(self, cluster: Cluster, victims: Sequence[Broker]) -> Evidence:
        require_disks(cluster)
        for node in victims:
            if node not in cluster.brokers:
                raise UsageError(f"Node {node.node_id} is not a broker, so it cannot be wiped.")
        processes = killed(cluster, victims)
        wiped, failure = destroy_each(
            victims,
            lambda b: cluster.ask_agent(b, "disk_wipe", folders=cluster.layout_of(b).log_dirs),
        )
        files_left = {node: response["files"] for node, response in wiped.items()}
        listeners = answers(cluster, victims)
        return Evidence(
            "inject",
            observed=(
                all(processes.values())
                and set(listeners.values()) == {Answer.REFUSED}
                and not failure
                and not any(files_left.values())
            ),
            details={
                "process_after": None,
                "listener": listeners,
                "cut": {node: response["logs"] for node, response in wiped.items()},
                "files_left": files_left,
                **failure,
            },
            question=why_unseen(listeners),
        )

    def heal(self, cluster: Cluster, victims: Sequence[Broker]) -> Evidence:
        return repaired(cluster, victims)
