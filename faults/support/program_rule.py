"""A rule in the request proxy that applies only to the user's program."""

from abc import ABC, abstractmethod
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any, ClassVar

from faults.scheduling.targets import TheApp
from faults.support.app_instances import application_of
from faults.support.request_proxy import ProxiedListener, ProxyFault
from harness.core.cluster import Broker, Nodes
from harness.core.deployment.spec import ClusterSpec
from harness.core.evidence import EvidenceLabels
from harness.core.fault import Evidence, Target
from harness.core.hit import Hit
from harness.core.support.registry import registered_name
from harness.security.access import why_requests_are_unseen


class OfProgram(ProxyFault):
    """Hits only the requests of the user's program."""

    __slots__ = ()

    def listener_on(self, cluster: ClusterSpec | None) -> ProxiedListener:
        del cluster
        return "client"

    def _arm(self, cluster: Nodes, node: Broker, port: int, settings: dict[str, Any]) -> None:
        # The run has put the proxy in the program's path.
        cluster.ask_agent(
            node, "proxy_arm", port=port, node=node.node_id, rule=cluster.fault_state["rule"],
            settings=settings | application_of(cluster).routes.senders(),
        )  # fmt: skip

    def _ports(self, cluster: Nodes, nodes: Sequence[Broker]) -> list[tuple[Broker, int]]:
        ports = application_of(cluster).routes.ports
        return [
            (node, port) for node in nodes for node_id, port in ports if node_id == node.node_id
        ]


@dataclass(frozen=True, slots=True)
class ProgramRule(OfProgram):
    """`settings` are those of `proxy_arm`, and `hit` describes one with {api} and {sender}."""

    settings: Mapping[str, Any]
    hit: str

    def rule_settings(self) -> dict[str, Any]:
        return {"ms": 0, **self.settings}

    def describe_hit(self, api: str | None, sender: str) -> str:
        return self.hit.format(api=api, sender=sender)


class ProgramRuleFault(ABC):
    """A fault on the program that consists of one rule on every broker."""

    __slots__ = ()

    own_target: ClassVar[Target] = TheApp()
    evidence_labels: ClassVar[EvidenceLabels] = ProgramRule.evidence_labels

    @abstractmethod
    def rule(self) -> ProgramRule: ...

    def unmet_requirement(self, cluster: ClusterSpec) -> str | None:
        return needs_requests(registered_name(self), cluster)

    def inject(self, cluster: Nodes, victims: Sequence[Broker]) -> Evidence:
        del victims
        return self.rule().inject(cluster, cluster.brokers)

    def hits(self, cluster: Nodes, victims: Sequence[Broker]) -> Sequence[Hit]:
        del victims
        return self.rule().hits(cluster, cluster.brokers)

    def heal(self, cluster: Nodes, victims: Sequence[Broker]) -> Evidence:
        del victims
        return self.rule().heal(cluster, cluster.brokers)


def needs_requests(name: str, cluster: ClusterSpec) -> str | None:
    """Return the unmet requirement of a fault that must read the program's requests."""
    is_unseen = why_requests_are_unseen(cluster)
    return f"{name} can see requests only in Docker and without TLS." if is_unseen else None
