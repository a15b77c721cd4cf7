"""Cut the link between MirrorMaker and one of its clusters."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import ClassVar

from faults.support.app_instances import app_traits
from faults.support.mirror import MirrorFault, leased_side
from faults.support.program_rule import ProgramRule
from harness.core.cluster import Broker, Nodes
from harness.core.evidence import EvidenceLabels
from harness.core.fault import Evidence, FaultTraits, fault
from harness.core.mirror import Side

_RULE = ProgramRule({"effect": "close"}, "closed connection of {sender}")


@fault("mirror_cut")
@dataclass(frozen=True, slots=True)
class MirrorCut(MirrorFault):
    """Close MirrorMaker's connections to one cluster, and every new one that it makes.

    Models an outage of the link between two sites. Records keep arriving at the source, so its
    groups get ahead of the mirror.

    Evidence: the gateway journals each connection, and MirrorMaker connects again.

    Limits: it needs `--mirror-maker`. A new connection is accepted, and closed after its first
    request.

    Attributes:
        side: the cluster that it cannot reach.
    """

    traits: ClassVar[FaultTraits] = app_traits(
        "a connection of MirrorMaker must be closed, and it must connect again"
    )
    evidence_labels: ClassVar[EvidenceLabels] = ProgramRule.evidence_labels

    side: Side = "target"

    def inject(self, cluster: Nodes, victims: Sequence[Broker]) -> Evidence:
        del victims
        own = leased_side(cluster, self.side)
        return _RULE.inject(own, own.brokers)

    def heal(self, cluster: Nodes, victims: Sequence[Broker]) -> Evidence:
        del victims
        own = leased_side(cluster, self.side)
        return _RULE.heal(own, own.brokers)
