"""Step a broker's wall clock."""

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import ClassVar, Literal

from harness.core.cluster import Broker, Nodes
from harness.core.deployment.spec import ClusterSpec
from harness.core.errors import ClusterBroken, UsageError
from harness.core.evidence import EvidenceLabel, EvidenceLabels, per_broker
from harness.core.fault import Evidence, FaultTraits, fault
from harness.core.wait import occurs

_MIN_S, _MAX_S = 2, 12 * 3600
"""Producer ids expire after a day, and duplicates would then be correct behaviour."""
_TOLERANCE_S = 0.5
_TIMEOUT_S = 20.0
_EXPIRIES_S = {
    "producer.id.expiration.ms": 0.001,
    "transactional.id.expiration.ms": 0.001,
    "offsets.retention.minutes": 60,
    "log.retention.ms": 0.001,
    "log.retention.minutes": 60,
    "log.retention.hours": 3600,
}
"""Broker properties after which state is deleted, with their units."""


@fault("clock_jump")
@dataclass(frozen=True, slots=True)
class ClockJump:
    """Step the wall clock of the victims' JVMs; heal by stepping it back.

    Models an NTP step or a resumed virtual machine. The monotonic clock does not move. Only runs
    with this fault preload libfaketime; in Python, pass `ClusterSpec(fake_clock=True)` to `launch`.

    Evidence: the JVM reports its own time, which must differ from the host's by `by_s`. After
    healing, the two agree.

    Limits: either the injection or the heal moves the clock backwards, and some of Kafka's timers
    then stand still for `by_s`. The victims' logs and metadata records carry the shifted time, so
    the verifier knows less exactly when they were written. It needs the built-in broker image.

    Attributes:
        by_s: seconds to jump ahead, or back if negative; 2 to 43,200 (12 hours) either way.
    """

    evidence_labels: ClassVar[EvidenceLabels] = {
        "clock_offset_s": EvidenceLabel(
            "the JVM's clock", per_broker("the clock of broker {} is off by {} s")
        )
    }

    by_s: int = 20

    def __post_init__(self) -> None:
        if not _MIN_S <= abs(self.by_s) <= _MAX_S:
            raise UsageError(
                f"by_s={self.by_s} is invalid: choose {_MIN_S} to {_MAX_S:,}, negative to go back."
            )

    @property
    def traits(self) -> FaultTraits:
        return FaultTraits(
            clock_shift_s=self.by_s,
            exclusive=("wall clock",),
            doctor_check="clock shift",
            proof="the JVM's own clock must show the jump, and then the real time again",
        )

    def unmet_requirement(self, cluster: ClusterSpec) -> str | None:
        if not cluster.has_built_in_image:
            return "clock_jump needs the built-in broker image, into which it loads libfaketime."
        for name, value in cluster.config:
            if value.isdecimal() and 0 < int(value) * _EXPIRIES_S.get(name, 0) < 2 * abs(self.by_s):
                return f"A jump of {self.by_s} s would make {name}={value} expire: jump less far."
        return None

    def adapt_cluster(self, cluster: ClusterSpec) -> ClusterSpec:
        return replace(cluster, fake_clock=True)

    def inject(self, cluster: Nodes, victims: Sequence[Broker]) -> Evidence:
        for victim in victims:
            cluster.ask_agent(victim, "shift_clock", by_s=self.by_s)
        return _await_offset("inject", cluster, victims, self.by_s)

    def heal(self, cluster: Nodes, victims: Sequence[Broker]) -> Evidence:
        cluster.ask_agent(victims[0], "restore_clock")
        return _await_offset("heal", cluster, victims, 0)


def _await_offset(
    phase: Literal["inject", "heal"], cluster: Nodes, victims: Sequence[Broker], expected_s: int
) -> Evidence:
    offsets_s: dict[int, float | None] = dict.fromkeys(victim.node_id for victim in victims)

    def shows_offset(victim: Broker) -> bool:
        # A frozen or starting JVM does not respond.
        with suppress(ClusterBroken):
            bounds = cluster.ask_agent(victim, "clock_offset")
            offsets_s[victim.node_id] = round((bounds["min_s"] + bounds["max_s"]) / 2, 1) or 0.0
            return all(abs(bounds[end] - expected_s) <= _TOLERANCE_S for end in ("min_s", "max_s"))
        return False

    observed = occurs(
        lambda: all(map(shows_offset, victims)),
        timeout_s=_TIMEOUT_S,
        interval_s=0.25,
        what="the JVM's clock to move",
    )
    question = "was the JVM frozen or down?" if None in offsets_s.values() else ""
    return Evidence(phase, observed, {"clock_offset_s": offsets_s}, question)
