"""Limit a broker's CPU time."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, ClassVar

from harness.core.cluster import Broker, Nodes
from harness.core.deployment.spec import ClusterSpec
from harness.core.errors import UsageError
from harness.core.evidence import EvidenceLabel, EvidenceLabels, per_broker
from harness.core.fault import Evidence, FaultTraits, fault
from harness.core.wait import occurs, pause

_MAX_PERCENT = 1600
_WINDOW_S = 1.0
_TIMEOUT_S = 10.0
_EXCESS_FACTOR, _EXCESS_PERCENT = 1.2, 3
"""A window can span one more quota period, and the process table counts in steps of 10 ms."""


@dataclass(frozen=True, slots=True, kw_only=True)
class _Usage:
    """One window. `percent` is None unless one JVM ran throughout."""

    percent: float | None
    throttled_periods: int


@fault("cpu_limit")
@dataclass(frozen=True, slots=True)
class CpuLimit:
    """Limit the CPU time of the victims' containers with a cgroup quota.

    Models a Kubernetes CPU limit or a noisy neighbour. All threads stop once the quota of a 100 ms
    period is used up.

    Evidence: within one second the scheduler throttles the container, and the JVM's CPU time in the
    process table stays within the limit. After healing, a second passes without throttling.

    Limits: a broker that needs less than the limit is not throttled, and the fault is not
    confirmed. With `--compose`, a service with its own CPU limit may stay throttled.

    Attributes:
        percent: of one core, 1 to 1,600.
    """

    traits: ClassVar[FaultTraits] = FaultTraits(
        slows_cpu=True,
        exclusive=("CPU quota",),
        doctor_check="CPU limit",
        proof="the scheduler must throttle the broker, which must need more CPU than the limit",
    )
    evidence_labels: ClassVar[EvidenceLabels] = {
        "cpu_percent": EvidenceLabel("process table", per_broker("broker {} used {}% of a core")),
        "throttled_periods": EvidenceLabel(
            "scheduler statistics", per_broker("broker {} was throttled in {} periods")
        ),
    }

    percent: float = 5

    def __post_init__(self) -> None:
        if not 1 <= self.percent <= _MAX_PERCENT:
            raise UsageError(f"percent={self.percent:g} is invalid: choose 1 to {_MAX_PERCENT:,}.")

    def adapt_cluster(self, cluster: ClusterSpec) -> ClusterSpec:
        """Return the cluster as it is: the fault works on any."""
        return cluster

    def inject(self, cluster: Nodes, victims: Sequence[Broker]) -> Evidence:
        for victim in victims:
            cluster.ask_agent(victim, "cpu_limit", percent=self.percent)
        observed, details = _await_usage(cluster, victims, self._is_limited)
        return Evidence("inject", observed, details, "did the broker need less CPU than the limit?")

    def heal(self, cluster: Nodes, victims: Sequence[Broker]) -> Evidence:
        cluster.ask_agent(victims[0], "cpu_unlimit")
        return Evidence("heal", *_await_usage(cluster, victims, lambda u: not u.throttled_periods))

    def _is_limited(self, usage: _Usage) -> bool:
        most = _EXCESS_FACTOR * self.percent + _EXCESS_PERCENT
        return usage.throttled_periods > 0 and usage.percent is not None and usage.percent <= most


def _await_usage(
    cluster: Nodes, victims: Sequence[Broker], holds: Callable[[_Usage], bool]
) -> tuple[bool, Mapping[str, Any]]:
    """Wait until a condition has held for each victim in some window; also return the details."""
    usages: dict[Broker, _Usage] = {}
    pending = list(victims)

    def has_held() -> bool:
        before = {victim: cluster.ask_agent(victim, "cpu_usage") for victim in pending}
        pause(_WINDOW_S)
        for victim, first in before.items():
            usages[victim] = _between(first, cluster.ask_agent(victim, "cpu_usage"))
        pending[:] = [victim for victim in pending if not holds(usages[victim])]
        return not pending

    occurs(has_held, timeout_s=_TIMEOUT_S, what="the CPU limit to change the broker's usage")
    return not pending, {
        "cpu_percent": {v.node_id: usage.percent for v, usage in usages.items()},
        "throttled_periods": {v.node_id: usage.throttled_periods for v, usage in usages.items()},
    }


def _between(first: Mapping[str, Any], last: Mapping[str, Any]) -> _Usage:
    percent = 100 * (last["cpu_s"] - first["cpu_s"]) * 1e9 / (last["at_ns"] - first["at_ns"])
    return _Usage(
        percent=round(percent, 1) if first["pid"] and first["pid"] == last["pid"] else None,
        throttled_periods=last["throttled_periods"] - first["throttled_periods"],
    )
