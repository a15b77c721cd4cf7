"""A rule for requests that applies only to the user's program."""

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
from harness.core.proxy_rule import AgentRule


class OfProgram(ProxyFault):
    """Hits only the requests of the user's program."""

    __slots__ = ()

    def listener_on(self, cluster: ClusterSpec | None) -> ProxiedListener:
        del cluster
        return "client"

    def _route(self, rule: AgentRule) -> None:
        """The run has put the proxy in the path of a service."""

    def _ports(self, cluster: Nodes, nodes: Sequence[Broker]) -> list[tuple[Broker, int]]:
        routes = application_of(cluster).routes
        return routes.ports_of(nodes) if routes else []


@dataclass(frozen=True, slots=True)
class ProgramRule(OfProgram):
    """`settings` are those of its rule, and `hit` describes one with {api} and {sender}."""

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

    def inject(self, cluster: Nodes, victims: Sequence[Broker]) -> Evidence:
        del victims
        return self.rule().inject(cluster, cluster.brokers)

    def hits(self, cluster: Nodes, victims: Sequence[Broker]) -> Sequence[Hit]:
        del victims
        return self.rule().hits(cluster, cluster.brokers)

    def heal(self, cluster: Nodes, victims: Sequence[Broker]) -> Evidence:
        del victims
        return self.rule().heal(cluster, cluster.brokers)
