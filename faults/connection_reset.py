"""Reset established connections."""

from dataclasses import dataclass
from typing import Any

from faults.support.request_proxy import ProxiedListener, ProxyFault, check_listener
from faults.support.request_selection import check_ms
from harness.core.deployment.spec import ClusterSpec
from harness.core.fault import FaultTraits, fault


@fault("connection_reset")
@dataclass(frozen=True, slots=True)
class ConnectionReset(ProxyFault):
    """Reset the established connections of a listener, once or repeatedly.

    Models a load balancer or firewall that loses its connection table. New connections succeed.

    Evidence: the proxy journals each reset connection, and a sender reconnects.

    Limits: between nodes with TLS, the proxy cannot read client ids, so it identifies senders by
    their address.

    Attributes:
        listener: `client`, `replication` or `controller`.
        every_ms: repeat at this interval, in milliseconds. By default it resets once.
    """

    listener: ProxiedListener = "client"
    every_ms: int | None = None

    def __post_init__(self) -> None:
        check_listener(self.listener)
        check_ms("every_ms", self.every_ms)

    @property
    def traits(self) -> FaultTraits:
        return FaultTraits(
            hits_requests=True,
            cuts_clients=self.listener == "client",
            needs_container=self.listener != "client",
            proof="a connection must be reset, and its sender must reconnect",
        )

    def listener_on(self, cluster: ClusterSpec | None) -> ProxiedListener:  # noqa: ARG002 (overrides)
        return self.listener

    def rule_settings(self) -> dict[str, Any]:
        return {"effect": "reset", "ms": self.every_ms or 0}

    def describe_hit(self, api: str | None, sender: str) -> str:  # noqa: ARG002 (overrides)
        return f"reset connection of {sender}"
