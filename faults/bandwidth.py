"""Limit the rate of a node's traffic."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, ClassVar

from faults.support.impairment import (
    ImpairedListener,
    Impairment,
    Measurement,
    Route,
    check_impaired_listener,
    impairment_traits,
)
from harness.core.cluster import Broker, Nodes
from harness.core.errors import UsageError
from harness.core.evidence import EvidenceLabel, EvidenceLabels, per_broker
from harness.core.fault import FaultTraits, fault

_MIN_KBIT, _MAX_KBIT = 64, 50_000
_OFFERED, _UNLIMITED, _LIMITED = 3, 2, 1.3
"""Multiples of the limit. The token bucket's first burst adds up to 20% to a measurement."""


@fault("bandwidth")
@dataclass(frozen=True, slots=True)
class Bandwidth(Impairment):
    """Limit the rate at which the victims send, and the rate at which they receive.

    Models a saturated link. Packets queue for up to 200 ms, and are dropped beyond that. It works
    on IP packets, so also under TLS.

    Evidence: probes are offered at three times the limit for a second, to and from another node
    through the same queues, and at most 1.3 times the limit arrives. After healing, at least twice
    the limit does.

    Limits: the kernel needs ifb devices. With `listener=all`, heartbeats wait behind records, so
    the victim may be fenced. A node has one `latency` or `bandwidth` at a time.

    Attributes:
        kbit: kilobits per second in each direction, for all connections together; 64 to 50,000.
        listener: `all`, `client`, `replication` or `controller`, whichever end connected.
    """

    evidence_key: ClassVar[str] = "rate_kbit"
    evidence_labels: ClassVar[EvidenceLabels] = {
        evidence_key: EvidenceLabel("measured rate", per_broker("kbit/s of node {} ({})"))
    }

    kbit: int = 1000
    listener: ImpairedListener = "all"

    def __post_init__(self) -> None:
        check_impaired_listener(self.listener)
        if not _MIN_KBIT <= self.kbit <= _MAX_KBIT:
            raise UsageError(f"kbit={self.kbit} is invalid: choose {_MIN_KBIT} to {_MAX_KBIT:,}.")

    @property
    def traits(self) -> FaultTraits:
        proof = "the measured rate must stay at the limit in both directions, and then exceed it"
        return impairment_traits(
            self.listener,
            exclusive=("packet queue", "packet loss"),
            doctor_check="rate limit",
            proof=proof,
        )

    def impair(self, cluster: Nodes, victim: Broker, traffic: object) -> Mapping[str, Any]:
        cluster.ask_agent(victim, "limit_rate", traffic=traffic, kbit=self.kbit)
        return {}

    def restore(self, cluster: Nodes, victim: Broker) -> None:
        cluster.ask_agent(victim, "remove_queues")

    def measure(self, cluster: Nodes, victim: Broker, route: Route) -> Measurement | None:
        response = cluster.ask_agent(
            victim, "measure_rates", route=route, kbit=_OFFERED * self.kbit, send_s=1
        )
        rates = {name: response[f"{name}_kbit"] for name in ("offered", "in", "out")}
        lower, higher = sorted((rates["in"], rates["out"]))
        if not higher:
            return None
        return Measurement(
            value=rates,
            is_impaired=higher <= _LIMITED * min(self.kbit, rates["offered"] / 2),
            is_normal=lower >= _UNLIMITED * self.kbit,
        )
