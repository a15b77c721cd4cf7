"""Packet filter rules for links between nodes and to clients."""

from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from harness.cluster.docker.containers import NodeContainer
from harness.cluster.node import Node
from harness.core.cluster import ClientDirection, Direction
from harness.core.errors import ClusterBroken

Rule = dict[str, Any]
"""One container's argument to the agent command `cut` (compose/agent/README.md)."""

NodeLink = tuple[NodeContainer, NodeContainer, tuple[int, ...] | None]
"""Both nodes and the affected ports: None for all traffic, empty for none."""

_CLIENT_SIDES: Mapping[ClientDirection, str] = {
    "both": "both", "to_broker": "in", "to_client": "out",
}  # fmt: skip


def link_rules(
    links: Iterable[NodeLink],
    *,
    direction: Direction,
    longer_than: int,
) -> list[Rule]:
    """Return the rules that drop the links' traffic.

    Both directions are dropped at the first node. A single direction is dropped at the receiver,
    so that the sender's network stack does not notice.
    """
    side = "both" if direction == "both" else "in"
    peers: dict[tuple[int, tuple[int, ...] | None], list[str]] = {}
    for first, second, ports in links:
        if ports == ():
            continue
        local, peer = (second, first) if direction == "forth" else (first, second)
        peers.setdefault((local.pid, ports), []).extend(peer.addresses.values())
    return [
        {
            "container_pid": pid,
            "peers": addresses,
            "ports": ports,
            "direction": side,
            "longer_than": longer_than,
        }
        for (pid, ports), addresses in peers.items()
    ]


def request_rules(links: Iterable[NodeLink], api_key: int) -> list[Rule]:
    """Return the rules that drop one API's requests at both ends of the links."""
    return [
        {
            "container_pid": local.pid,
            "peers": list(peer.addresses.values()),
            "ports": ports,
            "direction": "in",
            "api_key": api_key,
        }
        for first, second, ports in links
        if ports
        for local, peer in ((first, second), (second, first))
    ]


def client_ports(node: Node, container: NodeContainer) -> tuple[int, ...]:
    """Return the container ports behind the node's published client port."""
    published: Mapping[str, Sequence[Mapping[str, str]] | None]
    published = container.container.attrs["NetworkSettings"]["Ports"]
    ports = {
        int(port.partition("/")[0])
        for port, bindings in published.items()
        if any(int(binding["HostPort"]) == node.port for binding in bindings or ())
    }
    return tuple(sorted(ports))


def client_rule(
    node: Node,
    container: NodeContainer,
    cluster: Sequence[NodeContainer],
    *,
    direction: ClientDirection,
) -> Rule:
    """Return the rule that disconnects a broker from clients outside the cluster.

    Client packets arrive through the published port, never from an address in `cluster`.
    """
    ports = client_ports(node, container)
    if not ports:
        raise ClusterBroken(f"{node.service} publishes no port {node.port} for clients.")
    others = [other for other in cluster if other.pid != container.pid]
    return {
        "container_pid": container.pid,
        # Not the broker's own address, which matches every incoming packet.
        "spared": [address for other in others for address in other.addresses.values()],
        "ports": list(ports),
        "direction": _CLIENT_SIDES[direction],
    }
