"""The base of the faults that make a listener's network slow or lossy."""

from abc import ABC, abstractmethod
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from ipaddress import IPv4Address
from itertools import product
from typing import Any, Literal, get_args

from harness.core.cluster import Broker, NodeLayout, Nodes
from harness.core.deployment.spec import ClusterSpec
from harness.core.errors import ClusterBroken, UsageError, WaitTimeout
from harness.core.fault import Evidence, FaultTraits
from harness.core.wait import wait_until

ImpairedListener = Literal["all", "client", "replication", "controller"]
Route = Mapping[str, Any]
"""The argument of the agent's measurements (compose/agent/README.md)."""

_HEAL_TIMEOUT_S = 30.0


@dataclass(frozen=True, slots=True, kw_only=True)
class Measurement:
    """A path's measured `value`. It can be neither impaired nor normal, but in between."""

    value: object
    is_impaired: bool
    is_normal: bool


class Impairment(ABC):
    """Changes the victims' packets, and measures the path between each victim and another node."""

    __slots__ = ()

    listener: ImpairedListener

    @property
    @abstractmethod
    def evidence_key(self) -> str:
        """The key of the measured values in the evidence."""

    @abstractmethod
    def impair(self, cluster: Nodes, victim: Broker, traffic: object) -> Mapping[str, Any]:
        """Run the agent command, and return details for the evidence."""

    @abstractmethod
    def restore(self, cluster: Nodes, victim: Broker) -> None:
        """Undo `impair` on all nodes."""

    @abstractmethod
    def measure(self, cluster: Nodes, victim: Broker, route: Route) -> Measurement | None:
        """Measure one path; None if nothing gets through."""

    def unmet_requirement(self, cluster: ClusterSpec) -> str | None:
        if cluster.brokers > 1:
            return None
        if self.listener == "replication":
            return "A single broker has no replication traffic: raise --brokers."
        if not cluster.controllers and cluster.mode == "kraft":
            return "Measuring the network needs a second node: raise --brokers or --controllers."
        return None

    def inject(self, cluster: Nodes, victims: Sequence[Broker]) -> Evidence:
        details: dict[str, Any] = {}
        for victim in victims:
            peers, ports = self._traffic(cluster, victim)
            is_between_nodes = self.listener in ("replication", "controller")
            addresses = [a for peer in peers for a in cluster.layout_of(peer).addresses]
            traffic = {"peers": addresses if is_between_nodes else [], "ports": ports}
            details |= self.impair(cluster, victim, traffic)
        measured = {v.node_id: self._measure_victim(cluster, v, victims) for v in victims}
        return Evidence(
            "inject",
            observed=all(each and each.is_impaired for each in measured.values()),
            details=details | self._details(measured),
            question="" if all(measured.values()) else "did a partition block the measurement?",
        )

    def heal(self, cluster: Nodes, victims: Sequence[Broker]) -> Evidence:
        self.restore(cluster, victims[0])
        measured: dict[int, Measurement | None] = {}

        def is_normal(victim: Broker) -> bool:
            # Any path will do, because another fault may slow down a peer.
            for route in self._routes(cluster, victim, victims):
                measurement = measured[victim.node_id] = self.measure(cluster, victim, route)
                if measurement and measurement.is_normal:
                    return True
            return False

        is_healed = False
        # If a victim lacks the listener, `inject` has failed too.
        with suppress(WaitTimeout, _NoListenerError):
            is_healed = wait_until(
                lambda: all(map(is_normal, victims)),
                timeout_s=_HEAL_TIMEOUT_S,
                what="the network to recover",
            )
        return Evidence("heal", observed=is_healed, details=self._details(measured))

    def _details(self, measured: Mapping[int, Measurement | None]) -> dict[str, Any]:
        return {self.evidence_key: {node: each and each.value for node, each in measured.items()}}

    def _measure_victim(
        self, cluster: Nodes, victim: Broker, victims: Sequence[Broker]
    ) -> Measurement | None:
        routes = self._routes(cluster, victim, victims)
        return next(filter(None, (self.measure(cluster, victim, route) for route in routes)), None)

    def _routes(self, cluster: Nodes, victim: Broker, victims: Sequence[Broker]) -> list[Route]:
        """Return the paths between a victim and its peers, those that are no victims first."""
        peers, ports = self._traffic(cluster, victim)
        return [
            _route(cluster.layout_of(victim), cluster.layout_of(peer), ports[0] if ports else 0)
            for peer in sorted(peers, key=lambda peer: peer in victims)
        ]

    def _traffic(self, cluster: Nodes, victim: Broker) -> tuple[list[Broker], list[int]]:
        """Return the nodes that share the listener's traffic with a victim, and its ports."""
        others = [node for node in cluster.nodes if node != victim]
        if self.listener == "all":
            return others, []
        ports = {n: set(cluster.layout_of(n).ports.get(self.listener, ())) for n in cluster.nodes}
        if self.listener == "client":
            peers, selected = others, ports[victim]
            if selected & set(cluster.layout_of(victim).ports.get("replication", ())):
                raise _NoListenerError("Clients and brokers share one listener: use listener=all.")
        else:
            # Every node connects to the controllers, but only brokers replicate.
            joins = any if self.listener == "controller" else all
            peers = [node for node in others if joins((ports[node], ports[victim]))]
            selected = ports[victim].union(*(ports[peer] for peer in peers))
        if not peers or not selected:
            raise _NoListenerError(f"Node {victim.node_id} has no known {self.listener} traffic.")
        return peers, sorted(selected)


class _NoListenerError(ClusterBroken):
    """A victim has no traffic on the listener that can be told apart."""


def impairment_traits(
    listener: ImpairedListener, *, exclusive: tuple[str, ...], doctor_check: str, proof: str
) -> FaultTraits:
    return FaultTraits(
        slows_links=True,
        cuts_clients=listener == "client",
        exclusive=exclusive,
        doctor_check=doctor_check,
        proof=proof,
    )


def check_impaired_listener(listener: str) -> None:
    if listener not in get_args(ImpairedListener):
        raise UsageError(
            f"listener={listener!r} is invalid: choose all, client, replication or controller."
        )


def _route(victim: NodeLayout, peer: NodeLayout, port: int) -> Route:
    # Containers in several networks: the most similar addresses are in the same one.
    address, peer_address = min(
        product(victim.addresses, peer.addresses),
        key=lambda pair: int(IPv4Address(pair[0])) ^ int(IPv4Address(pair[1])),
    )
    return {
        "address": address,
        "port": port,
        "peer_pid": peer.container_pid,
        "peer_address": peer_address,
    }
