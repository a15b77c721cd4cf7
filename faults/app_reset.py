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
from harness.core.wait import wait_until

_CONNECTED_S = 30.0


@fault("app_reset")
@dataclass(frozen=True, slots=True)
class AppReset:
    """Reset the program's connections to one broker, so that it sees ECONNRESET.

    Models a firewall that drops its state. Docker's proxy turns the resets of `connection_reset`
    into an orderly close, which libraries handle in other code. So this fault acts on the program's
    own sockets. Each injection takes the next broker to which the program is connected.

    Evidence: the kernel reports the state CLOSE for a socket that was connected to a broker.

    Limits: Linux 5.6 or later, and the permission to trace the program's processes. Unlike after
    a reset by the peer, a blocking read gets EPIPE first, and later reads get ENOTCONN. An
    `--app-service` needs no such fault, because it does not connect through Docker's proxy.
    """

    traits: ClassVar[FaultTraits] = app_traits("a connection of the program must be closed")
    own_target: ClassVar[Target] = TheApp()
    instead_for_service: ClassVar[str] = "connection_reset"
    extra_lease_s: ClassVar[float] = _CONNECTED_S
    evidence_labels: ClassVar[EvidenceLabels] = {
        "closed_sockets": EvidenceLabel("the program's sockets", "{} connections were reset"),
    }

    def inject(self, cluster: Nodes, victims: Sequence[Broker]) -> Evidence:
        del victims
        app, count = application_of(cluster), 0
        if (connections := app.connections) is None:
            raise NotInjected("app_reset needs --app, and the addresses of the brokers.")
        with suppress(WaitTimeout):
            count = wait_until(
                connections.reset, timeout_s=_CONNECTED_S, interval_s=0.02, stop=app.stop,
                what="a connection of the program to a broker",
            )  # fmt: skip
        return Evidence(
            "inject",
            observed=count > 0,
            details={"closed_sockets": count},
            question="may the run trace the program's processes?",
        )

    def heal(self, cluster: Nodes, victims: Sequence[Broker]) -> Evidence:
        """Nothing stays in place. Whether the program connects again is what the run tests."""
        del cluster, victims
        return Evidence("heal", observed=True)
