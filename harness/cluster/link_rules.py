"""Packet filter rules for links between nodes."""

from collections.abc import Iterable, Mapping
from typing import Any, Protocol

from harness.core.cluster import Direction

Rule = dict[str, Any]
"""One container's argument to the agent command `cut` (compose/agent/README.md)."""


class NodeNetwork(Protocol):
    """A node's network namespace: a process in it, and its IP addresses by network."""

    @property
    def pid(self) -> int: ...

    @property
    def addresses(self) -> Mapping[str, str]: ...


NodeLink = tuple[NodeNetwork, NodeNetwork, tuple[int, ...] | None]
"""Both nodes and the affected ports: None for all traffic, empty for none."""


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
