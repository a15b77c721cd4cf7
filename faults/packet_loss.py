"""Drop a random share of a node's packets."""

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

_MIN_PERCENT, _MAX_PERCENT = 1, 90
_MIN_PROBES = 500
_EXPECTED_LOSSES = 100
"""Fewer than half of them is a deviation of five sigma."""


@fault("packet_loss")
@dataclass(frozen=True, slots=True)
class PacketLoss(Impairment):
    """Drop a random share of the packets that the victims receive.

    Models a faulty cable or an overloaded switch. TCP retransmits, so requests are slow but
    complete. It works on IP packets, so also under TLS.

    Evidence: of 500 to 10,000 probes from another node, through the same rules, at least half the
    expected share is lost. After healing, less than a tenth of it is.

    Limits: between containers, one packet can hold up to 64 KiB of merged segments, so fewer are
    lost per megabyte than on a real network. Losses are independent and do not come in bursts.

    Attributes:
        percent: the share to drop, 1 to 90. Use `partition` or `host_vanish` to drop all.
        listener: `all`, `client`, `replication` or `controller`, whichever end connected.
    """

    evidence_key: ClassVar[str] = "lost_percent"
    evidence_labels: ClassVar[EvidenceLabels] = {
        evidence_key: EvidenceLabel(
            "measured loss", per_broker("probes lost on the way to {}: {}%")
        )
    }

    percent: float = 5
    listener: ImpairedListener = "all"

    def __post_init__(self) -> None:
        check_impaired_listener(self.listener)
        if not _MIN_PERCENT <= self.percent <= _MAX_PERCENT:
            raise UsageError(
                f"percent={self.percent:g} is invalid: choose {_MIN_PERCENT} to {_MAX_PERCENT}."
            )

    @property
    def traits(self) -> FaultTraits:
        proof = "a matching share of probes must be lost, and then none"
        return impairment_traits(
            self.listener, exclusive=("packet loss",), doctor_check="packet loss", proof=proof
        )

    def impair(self, cluster: Nodes, victim: Broker, traffic: object) -> Mapping[str, Any]:
        cluster.ask_agent(victim, "lose_packets", traffic=traffic, percent=self.percent)
        return {}

    def restore(self, cluster: Nodes, victim: Broker) -> None:
        cluster.ask_agent(victim, "end_loss")

    def measure(self, cluster: Nodes, victim: Broker, route: Route) -> Measurement | None:
        count = max(_MIN_PROBES, round(100 * _EXPECTED_LOSSES / self.percent))
        arrived = cluster.ask_agent(
            victim, "measure_echoes", route=route, count=count, send_s=0.5, wait_s=3
        )["arrived"]
        if not arrived:
            return None
        lost_percent = 100 * (count - arrived) / count
        return Measurement(
            value=round(lost_percent, 1),
            is_impaired=lost_percent >= self.percent / 2,
            is_normal=lost_percent < self.percent / 10,
        )
