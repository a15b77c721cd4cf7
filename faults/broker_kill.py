"""Crash a broker process."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import ClassVar

from faults.support.checks import answers, kill_details, killed, restarted, why_unseen
from harness.core.cluster import Answer, Broker, Processes
from harness.core.fault import Evidence, FaultTraits, fault


@fault("broker_kill")
@dataclass(frozen=True, slots=True)
class BrokerKill:
    """Kill the brokers' JVMs with SIGKILL; heal by restarting them.

    Models a crash or an out-of-memory kill: connections are reset and the host stays up.

    Evidence: the process is gone and its listener refuses connections. After healing, a new process
    responds to ApiVersions.

    Limits: the page cache survives, so acknowledged but unflushed records are kept. Use
    `power_loss` to lose them.
    """

    capability: ClassVar[str] = "signals_jvms"
    traits: ClassVar[FaultTraits] = FaultTraits(
        stops_process=True,
        ends_lead_by="crash",
        proof="the process must be gone and its listener must refuse connections, then respond",
    )

    def inject(self, cluster: Processes, victims: Sequence[Broker]) -> Evidence:
        before = killed(cluster, victims)
        listeners = answers(cluster, victims)
        return Evidence(
            "inject",
            observed=all(before.values()) and set(listeners.values()) == {Answer.REFUSED},
            details={**kill_details(before), "listener": listeners},
            question=why_unseen(listeners, answered="did something else restart the broker?"),
        )

    def heal(self, cluster: Processes, victims: Sequence[Broker]) -> Evidence:
        return restarted(cluster, victims)
