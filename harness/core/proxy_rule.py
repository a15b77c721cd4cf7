"""One rule for requests, in the gateway or in the fault agent's proxy."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any
from uuid import uuid4

from harness.core.cluster import Broker, Entrance, Nodes

Journal = Mapping[str, Any]
"""The state and the hits of a rule. compose/agent/README.md has its keys, and the settings."""


@dataclass(frozen=True, slots=True)
class GatewayRule:
    """It applies to the clients of one entrance."""

    entrance: Entrance
    name: str = field(default_factory=lambda: uuid4().hex)

    def arm(self, settings: Mapping[str, Any], nodes: Sequence[Broker] = ()) -> None:
        """Without `nodes`, it applies to all brokers, including those that join later."""
        ids = [node.node_id for node in nodes]
        self.entrance.ask("arm", rule=self.name, settings=settings, nodes=ids)

    def journal(self) -> Journal | None:
        return self.entrance.ask("journal", rule=self.name) or None

    def disarm(self) -> None:
        """Select nothing more, and deliver what is held."""
        self.entrance.ask("disarm", rule=self.name)

    def release(self) -> None:
        """The gateway stays in the path."""


@dataclass(frozen=True, slots=True)
class AgentRule:
    """It applies to the redirected `ports` of some nodes, under the lease of `cluster`."""

    cluster: Nodes
    ports: Sequence[tuple[Broker, int]]
    name: str = field(default_factory=lambda: uuid4().hex)

    def route(self, *, reset_direct: bool) -> None:
        """Put the proxy in the path. `reset_direct` ends the connections that bypass it."""
        for node, port in self.ports:
            self.cluster.ask_agent(node, "proxy_route", port=port, reset_direct=reset_direct)

    def arm(self, settings: Mapping[str, Any]) -> None:
        for node, port in self.ports:
            self.cluster.ask_agent(
                node, "proxy_arm", port=port, node=node.node_id, rule=self.name, settings=settings
            )

    def redirected(self) -> dict[int, bool]:
        """Return whether the kernel of each node redirects its port."""
        return {
            node.node_id: port in self.cluster.ask_agent(node, "proxy_redirects")["ports"]
            for node, port in self.ports
        }

    def journal(self) -> Journal | None:
        """Return None if the proxy has exited."""
        journal: Journal | None = self._ask("proxy_journal", rule=self.name)["journal"]
        return journal

    def disarm(self) -> None:
        self._ask("proxy_disarm")

    def release(self) -> None:
        self._ask("proxy_unroute")

    def _ask(self, command: str, **arguments: str) -> Mapping[str, Any]:
        return self.cluster.ask_agent(self.ports[0][0], command, **arguments)


ProxyRule = GatewayRule | AgentRule
