"""Delay a node's packets."""

from collections.abc import Mapping
from dataclasses import dataclass
from statistics import median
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

_MIN_MS, _MAX_MS = 10, 10_000
_PROBES = 100
_MARGIN_S = 2.0


@fault("latency")
@dataclass(frozen=True, slots=True)
class Latency(Impairment):
    """Delay the packets that the victims receive, so that every round trip takes longer.

    Models a distant or congested network. It works on IP packets, so also under TLS. It uses netem
    if the kernel has it, and otherwise holds the packets in an NFQUEUE.

    Evidence: the median round trip of 100 probes from another node, through the same rules. It must
    be at least `ms` minus `jitter`, and at least half of `ms`. After healing it is below half.

    Limits: packets keep their order, so under heavy traffic the delay approaches `ms` plus
    `jitter`. Between two victims it doubles. A node has one `latency` or `bandwidth` at a time.

    Attributes:
        ms: the delay in milliseconds, 10 to 10,000.
        jitter: each packet's delay varies uniformly by up to this many milliseconds either way.
        listener: `all`, `client`, `replication` or `controller`, whichever end connected.
    """

    evidence_key: ClassVar[str] = "round_trip_ms"
    capability: ClassVar[str] = "has_agent"
    evidence_labels: ClassVar[EvidenceLabels] = {
        evidence_key: EvidenceLabel("measured round trip", per_broker("round trip to {}: {} ms")),
        "method": EvidenceLabel("", "delayed with {}"),
    }

    ms: int = 200
    jitter: int = 0
    listener: ImpairedListener = "all"

    def __post_init__(self) -> None:
        check_impaired_listener(self.listener)
        if not _MIN_MS <= self.ms <= _MAX_MS:
            raise UsageError(f"ms={self.ms} is invalid: choose {_MIN_MS} to {_MAX_MS:,}.")
        if not 0 <= self.jitter <= self.ms:
            raise UsageError(f"jitter={self.jitter} is invalid: choose 0 to ms, {self.ms}.")

    @property
    def traits(self) -> FaultTraits:
        proof = "the measured round trip must grow by the delay, and shrink again"
        return impairment_traits(
            self.listener, exclusive=("packet queue",), doctor_check="packet delay", proof=proof
        )

    def impair(self, cluster: Nodes, victim: Broker, traffic: object) -> Mapping[str, Any]:
        response = cluster.ask_agent(
            victim, "delay_packets", traffic=traffic, ms=self.ms, jitter_ms=self.jitter
        )
        return {"method": response["method"]}

    def restore(self, cluster: Nodes, victim: Broker) -> None:
        cluster.ask_agent(victim, "remove_queues")

    def measure(self, cluster: Nodes, victim: Broker, route: Route) -> Measurement | None:
        # Twice, because the peer may be a victim too.
        wait_s = 2 * (self.ms + self.jitter) / 1000 + _MARGIN_S
        echoes = cluster.ask_agent(
            victim, "measure_echoes", route=route, count=_PROBES, send_s=0.2, wait_s=wait_s
        )
        if not echoes["round_trips_ms"]:
            return None
        median_ms = median(echoes["round_trips_ms"])
        return Measurement(
            value=round(median_ms, 1),
            is_impaired=median_ms >= max(self.ms - self.jitter, self.ms / 2),
            is_normal=median_ms < self.ms / 2,
        )
