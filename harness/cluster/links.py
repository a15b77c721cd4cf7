"""Packet filter rules for links between nodes and to clients, and probes from this machine."""

from collections.abc import Iterable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from typing import Any

from harness.cluster.broker_socket import BrokerSocket
from harness.cluster.containers import NodeContainer
from harness.cluster.topology import Node
from harness.core.cluster import Address, Answer, ClientDirection, Direction
from harness.core.errors import ClusterBroken

Rule = dict[str, Any]
"""One container's argument to the agent command `cut` (compose/agent/README.md)."""

NodeLink = tuple[NodeContainer, NodeContainer, tuple[int, ...] | None]
"""Both nodes and the affected ports: None for all traffic, empty for none."""

_API_VERSIONS = 18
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


def probe_listeners(
    addresses: Mapping[int, Address | None],
    *,
    timeout_s: float,
    security: Mapping[str, str] | None = None,
) -> dict[int, Answer]:
    """Send ApiVersions to all listeners in parallel, with librdkafka's `security` settings.

    An address of None is unreachable.
    """
    with ThreadPoolExecutor(max_workers=max(1, len(addresses))) as threads:
        answers = threads.map(
            lambda address: _probe(address, timeout_s, security or {}), addresses.values()
        )
        return dict(zip(addresses, answers, strict=True))


def _probe(address: Address | None, timeout_s: float, security: Mapping[str, str]) -> Answer:
    if address is None:
        return Answer.UNREACHABLE
    # ApiVersions needs no SASL authentication.
    protocol = security.get("security.protocol", "").replace("SASL_", "")
    anonymous = {**security, "security.protocol": protocol}
    try:
        with closing(BrokerSocket(address, anonymous, timeout_s=timeout_s)) as connection:
            connection.request(_API_VERSIONS, 0, b"")
    except TimeoutError:
        # Docker's proxy accepts every connection, so dropped packets also look like this.
        return Answer.SILENT
    except OSError:
        return Answer.REFUSED
    return Answer.ANSWERED
