"""Decides whether a cluster is healthy, and whether other people's topics can bear a fault."""

from collections.abc import Collection, Mapping
from dataclasses import dataclass

from harness.cluster.protocol.quorum import QuorumState
from harness.core.view import Partition, PartitionState


@dataclass(frozen=True, slots=True, kw_only=True)
class Health:
    """One look at a cluster.

    Attributes:
        unready: the ids of the nodes whose pod is not ready.
        partitions: those of all topics; empty if no broker responded.
        quorum: None if it has no leader.
    """

    unready: frozenset[int]
    partitions: Mapping[Partition, PartitionState]
    quorum: QuorumState | None

    def problem(self, down: Collection[int] = ()) -> str:
        """Return what is wrong apart from the nodes that faults keep `down`, or "".

        It names no topic, because the text goes into the run folder.
        """
        if unready := sorted(self.unready.difference(down)):
            return f"the pod of node {unready[0]} is not ready"
        if self.quorum is None:
            return "the KRaft quorum has no leader"
        if behind := sorted(self.quorum.behind.difference(down)):
            return f"voter {behind[0]} of the KRaft quorum is behind"
        short = sum(
            bool(set(state.replicas).difference(state.isr, down))
            or (state.leader is None and not down)
            for state in self.partitions.values()
        )
        return f"partitions without a leader or a full ISR: {short:,}" if short else ""

    def harm(self, down: Collection[int], min_isr: Mapping[str, int]) -> str:
        """Return how other topics would suffer while some nodes are down, or "".

        `min_isr` has the other topics, and the internal ones that their clients use.
        """
        voters = set(self.quorum.log_ends) if self.quorum else set()
        if 2 * len(voters.difference(down)) <= len(voters):
            return "the KRaft quorum would lose its majority"
        count = sum(
            len(set(state.isr).difference(down)) < min(min_isr[topic], len(state.replicas))
            for (topic, _), state in self.partitions.items()
            if topic in min_isr
        )
        return f"partitions of other topics would accept no writes: {count:,}" if count else ""
