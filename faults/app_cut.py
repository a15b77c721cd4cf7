"""Take all brokers away from the user's application."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import ClassVar

from faults.scheduling.targets import TheApp
from faults.support.app_instances import app_traits
from faults.support.program_rule import ProgramRule, needs_requests
from harness.core.cluster import Broker, Nodes
from harness.core.deployment.spec import ClusterSpec
from harness.core.evidence import EvidenceLabels
from harness.core.fault import Evidence, FaultTraits, Target, fault
from harness.core.hit import Hit

_RULE = ProgramRule({"effect": "close"}, "closed connection of {sender}")


@fault("app_cut")
@dataclass(frozen=True, slots=True)
class AppCut:
    """Close the program's connections to all brokers, and every new one that it makes.

    Models an outage of the whole cluster, or of the load balancer before it. Other clients are not
    affected, so inputs keep arriving.

    Evidence: the proxy journals each connection, and the program connects again.

    Limits: the program is recognised only in Docker and without TLS. A new connection is accepted,
    and closed after its first request.
    """

    traits: ClassVar[FaultTraits] = app_traits(
        "a connection of the program must be closed, and it must connect again"
    )
    own_target: ClassVar[Target] = TheApp()
    evidence_labels: ClassVar[EvidenceLabels] = ProgramRule.evidence_labels

    def unmet_requirement(self, cluster: ClusterSpec) -> str | None:
        return needs_requests("app_cut", cluster)

    def inject(self, cluster: Nodes, victims: Sequence[Broker]) -> Evidence:
        del victims
        return _RULE.inject(cluster, cluster.brokers)

    def hits(self, cluster: Nodes, victims: Sequence[Broker]) -> Sequence[Hit]:
        del victims
        return _RULE.hits(cluster, cluster.brokers)

    def heal(self, cluster: Nodes, victims: Sequence[Broker]) -> Evidence:
        del victims
        return _RULE.heal(cluster, cluster.brokers)
