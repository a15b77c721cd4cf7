"""Packet filter rules for requests between containers, and for their clients."""

from collections.abc import Iterable, Mapping, Sequence

from harness.cluster.docker.containers import NodeContainer
from harness.cluster.link_rules import NodeLink, Rule
from harness.cluster.node import Node
from harness.core.cluster import ClientDirection
from harness.core.errors import ClusterBroken

_CLIENT_SIDES: Mapping[ClientDirection, str] = {
    "both": "both",
    "to_broker": "in",
    "to_client": "out",
}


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
