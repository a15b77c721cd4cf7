"""Reset the connections of the user's application to one broker."""

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import ClassVar

from faults.scheduling.targets import TheApp
from faults.support.app_instances import app_traits, application_of
from harness.core.cluster import Broker, Nodes
from harness.core.errors import NotInjected, WaitTimeout
from harness.core.evidence import EvidenceLabel, EvidenceLabels
from harness.core.fault import Evidence, FaultTraits, Target, fault
from harness.core.proxy_rule import GatewayRule
from harness.core.wait import wait_until

_CONNECTED_S = 30.0


@fault("app_reset")
@dataclass(frozen=True, slots=True)
class AppReset:
    """Reset the program's connections to one broker, so that it sees ECONNRESET.

    Models a firewall that drops its state. Unlike `connection_reset`, it needs no target: each
    injection takes the next broker to which the program is connected.

    Evidence: the gateway journals each connection that it has reset.

    Limits: it needs `--app`.
    """

    traits: ClassVar[FaultTraits] = app_traits("a connection of the program must be closed")
    own_target: ClassVar[Target] = TheApp()
    instead_for_service: ClassVar[str] = "connection_reset"
    extra_lease_s: ClassVar[float] = _CONNECTED_S
    evidence_labels: ClassVar[EvidenceLabels] = {
        "closed_sockets": EvidenceLabel("gateway journal", "{} connections were reset"),
    }

    def inject(self, cluster: Nodes, victims: Sequence[Broker]) -> Evidence:
        del victims
        app, entrance, count = application_of(cluster), cluster.entrance, 0
        if entrance is None:
            raise NotInjected("app_reset needs a run with --app.")

        def reset() -> int:
            connected = {
                (node, alias) for node, alias, *_ in entrance.ask("connections")["connections"]
            }
            if not connected:
                return 0
            node, alias = min(connected, key=lambda each: (app.tally[f"reset {each}"], each))
            app.tally[f"reset {node, alias}"] += 1
            rule = GatewayRule(entrance)
            rule.arm({"effect": "reset", "alias": alias}, [Broker(node, "")])
            rule.disarm()
            return int((rule.journal() or {})["hit_count"])

        with suppress(WaitTimeout):
            count = wait_until(
                reset,
                timeout_s=_CONNECTED_S,
                interval_s=0.02,
                stop=app.stop,
                what="a connection of the program to a broker",
            )
        return Evidence("inject", observed=count > 0, details={"closed_sockets": count})

    def heal(self, cluster: Nodes, victims: Sequence[Broker]) -> Evidence:
        """Nothing stays in place. Whether the program connects again is what the run tests."""
        del cluster, victims
        return Evidence("heal", observed=True)
