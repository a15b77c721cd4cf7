"""Freeze a node's file systems."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import ClassVar

from faults.support.checks import await_answers
from faults.support.loop_disks import WRITES, WRITTEN, OnLoopDisks, require_disks, try_writes
from harness.core.cluster import Broker, Cluster
from harness.core.evidence import EvidenceLabels
from harness.core.fault import Evidence, FaultTraits, fault

_BLOCKED_MS = 1000
_RESUME_TIMEOUT_S = 60.0


@fault("disk_stall")
@dataclass(frozen=True, slots=True)
class DiskStall(OnLoopDisks):
    """Freeze the brokers' file systems, so that every write blocks; heal by thawing them.

    Models a hung disk or network volume. Threads that do not write keep running, so a leader can
    keep its session and its partitions while it acknowledges nothing.

    Evidence: a test write to each disk blocks for a second. After healing, it succeeds and the
    broker responds.

    Limits: freezing flushes first, and reads do not block.
    """

    traits: ClassVar[FaultTraits] = FaultTraits(
        slows_disk=True, proof="a test write to each disk must block, and later succeed"
    )
    evidence_labels: ClassVar[EvidenceLabels] = {"writes": WRITES}

    def inject(self, cluster: Cluster, victims: Sequence[Broker]) -> Evidence:
        require_disks(cluster)
        for broker in victims:
            cluster.ask_agent(broker, "disk_freeze")
        writes = {b.node_id: try_writes(cluster, b, timeout_ms=_BLOCKED_MS) for b in victims}
        return Evidence("inject", set(writes.values()) == {"blocked"}, {"writes": writes})

    def heal(self, cluster: Cluster, victims: Sequence[Broker]) -> Evidence:
        require_disks(cluster)
        for broker in victims:
            cluster.ask_agent(broker, "disk_thaw")
        writes = {broker.node_id: try_writes(cluster, broker) for broker in victims}
        await_answers(cluster, victims, timeout_s=_RESUME_TIMEOUT_S)
        return Evidence("heal", set(writes.values()) == {WRITTEN}, {"writes": writes})
