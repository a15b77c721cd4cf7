"""Accept connections, but let none of them become usable."""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import Any, ClassVar, Literal

from faults.support.request_proxy import ProxiedListener, ProxyFault, disarm, journal_of
from harness.core.cluster import Broker, Nodes
from harness.core.deployment.spec import ClusterSpec
from harness.core.evidence import EvidenceLabel, EvidenceLabels
from harness.core.fault import Evidence, FaultTraits, fault
from harness.core.wait import occurs

_TIMEOUT_S = 45.0
"""Above the longest default request timeout of the client libraries, which is 40 s."""


@fault("handshake_failure")
@dataclass(frozen=True, slots=True)
class HandshakeFailure(ProxyFault):
    """Close the clients' connections, and let every new one fail after it has been accepted.

    Models a load balancer or a forwarded port without a broker behind it. Unlike
    `connection_reset`, it closes with a FIN. A new connection fails after its first request.

    Evidence: the proxy journals each connection, and a sender reconnects.

    Limits: a silent connection stays so after the heal, which waits up to 45 s for the clients to
    abandon them all, and records how many are left.

    Attributes:
        how: `close` closes each new connection, and `silence` never responds on it.
    """

    traits: ClassVar[FaultTraits] = FaultTraits(
        hits_requests=True,
        cuts_clients=True,
        needs_container=False,
        proof="a connection must be closed, and its sender must reconnect",
    )
    extra_lease_s: ClassVar[float] = _TIMEOUT_S
    evidence_labels: ClassVar[EvidenceLabels] = {
        **ProxyFault.evidence_labels,
        "kept_silent": EvidenceLabel(
            "proxy journal", "clients still wait on {} silent connections"
        ),
    }

    how: Literal["close", "silence"] = "close"

    def listener_on(self, cluster: ClusterSpec | None) -> ProxiedListener:  # noqa: ARG002 (overrides)
        return "client"

    def rule_settings(self) -> dict[str, Any]:
        return {"effect": self.how, "ms": 0}

    def describe_hit(self, api: str | None, sender: str) -> str:  # noqa: ARG002 (overrides)
        return f"{'closed' if self.how == 'close' else 'closed or silent'} connection of {sender}"

    def heal(self, cluster: Nodes, victims: Sequence[Broker]) -> Evidence:
        def count_silent() -> int:
            return int((journal_of(cluster) or {}).get("unanswered", 0))

        # Until then, a client may still wait on a connection of this fault.
        disarm(cluster)
        what = "the clients to abandon their silent connections"
        are_abandoned = occurs(lambda: not count_silent(), timeout_s=_TIMEOUT_S, what=what)
        kept = {} if are_abandoned else {"kept_silent": count_silent()}
        evidence = ProxyFault.heal(self, cluster, victims)
        return replace(evidence, details={**evidence.details, **kept})
