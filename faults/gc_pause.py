"""Force back-to-back garbage collections in a broker."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from typing import ClassVar

from harness.core.cluster import Broker, Nodes
from harness.core.deployment.spec import ClusterSpec
from harness.core.errors import ClusterBroken, UsageError
from harness.core.evidence import EvidenceLabel, EvidenceLabels, format_value
from harness.core.fault import Evidence, FaultTraits, fault
from harness.core.wait import occurs, wait_until

_DEFAULT_NODES = 2_000_000
_FIRST_PAUSE_S = 10.0
_MARGIN_S = 6.0
_MAX_EXTENSION_S = 18.0
"""The limit in GcStorm.java on continuing while the pauses fall short."""
_COLLECTION_TIME_FACTOR = 1.1
"""The JVM counts more collection time than it logs as pauses."""
_STOP_TIMEOUT_S = 60.0
_QUESTION = "was the JVM busy, paused or killed by something else?"


def _format_pauses(key: str, value: object) -> str | None:
    if not isinstance(value, Mapping) or "pauses" not in value:
        return None
    total_s = format_value(value.get("total_s", value.get("paused_s", "?")))
    node, count = key.removeprefix("broker_"), format_value(value["pauses"])
    return f"broker {node} logged {count} pauses totalling {total_s} s"


@fault("gc_pause")
@dataclass(frozen=True, slots=True)
class GcPause:
    """Make the brokers' JVMs run full garbage collections back to back.

    Models an undersized heap. An attached Java agent causes real stop-the-world pauses for the
    whole hold. It times a short one, and then aims at one as long as the hold, or at several of
    6 s. It lengthens them with a deep stack, which the collector must scan.

    Evidence: the broker's own GC log shows a first pause, and by the end of the hold the logged
    pauses total at least `share` of it.

    Limits: the JVM must write a GC log. Threads run between pauses, long enough for a heartbeat,
    so only a single pause above a timeout makes it expire. On a busy machine, a pause can be
    several times shorter or longer than intended. Use `broker_pause` for a frozen machine.

    Attributes:
        share: the fraction of the hold that the logged pauses must total.
        nodes: instead of the deep stack, the length of a linked list that each collection
            traverses, at 16 bytes per node and at most three quarters of the free heap. 2 million
            give pauses of tenths of a second. 50 to 60 million give 1 s on an idle machine, and up
            to 12 s on a busy one.
    """

    capability: ClassVar[str] = "has_agent"
    traits: ClassVar[FaultTraits] = FaultTraits(
        proof="the pauses in the broker's GC log must add up to most of the hold"
    )
    evidence_labels: ClassVar[EvidenceLabels] = {
        "broker_*": EvidenceLabel("GC log", _format_pauses),
        "wanted_s": EvidenceLabel("", "{} s were required"),
    }

    share: float = 0.8
    nodes: int = 0

    def __post_init__(self) -> None:
        if not 0 < self.share <= 1:
            raise UsageError(f"share={self.share} is invalid: 0 < share ≤ 1.")
        if self.nodes < 0:
            raise UsageError(f"nodes={self.nodes} is invalid: it must be 0 or more.")

    def unmet_requirement(self, cluster: ClusterSpec) -> str | None:
        return cluster.why_no_jvm("gc_pause")

    def inject(self, cluster: Nodes, victims: Sequence[Broker]) -> Evidence:
        # Collections outlast the hold, which starts at the first observed pause. They also end on
        # their own, because a JVM that only collects may not accept the command to stop.
        hold_s = cluster.lease.hold_s
        for broker in victims:
            start_collections(
                cluster,
                broker,
                duration_s=_duration_s(hold_s),
                nodes=self.nodes,
                pauses_s=_COLLECTION_TIME_FACTOR * self.share * hold_s,
                long_s=0 if self.nodes else hold_s,
            )
        begun = occurs(
            lambda: all(logged_pauses_s(cluster, broker) for broker in victims),
            timeout_s=_FIRST_PAUSE_S,
            what="a first pause in the GC logs",
        )
        return Evidence(
            "inject", observed=begun, details=_pauses(cluster, victims), question=_QUESTION
        )

    def heal(self, cluster: Nodes, victims: Sequence[Broker]) -> Evidence:
        hold_s = cluster.lease.hold_s
        wanted_s = self.share * hold_s
        # On a busy machine the gaps between pauses grow, so wait for the missing pause time while
        # the collections continue. A broker without any pause never started collecting.
        occurs(
            lambda: all(
                not pauses or sum(pauses) >= wanted_s
                for pauses in (logged_pauses_s(cluster, broker) for broker in victims)
            ),
            timeout_s=_max_duration_s(hold_s) - hold_s,
            what="the pauses to add up",
        )
        for broker in victims:
            wait_until(
                partial(_try_stop, cluster, broker),
                timeout_s=_STOP_TIMEOUT_S,
                what=f"broker {broker.node_id} to stop its collections",
                interval_s=1.0,
            )
        details = _pauses(cluster, victims)
        return Evidence(
            "heal",
            observed=all(pauses["total_s"] >= wanted_s for pauses in details.values()),
            details={**details, "wanted_s": round(wanted_s, 3)},
            question=_QUESTION,
        )


def start_collections(
    cluster: Nodes,
    broker: Broker,
    *,
    duration_s: float,
    nodes: int = 0,
    pauses_s: float = 0.0,
    long_s: float = 0.0,
) -> None:
    """Start back-to-back collections and return at once.

    They continue past `duration_s` until they total `pauses_s`, for at most three times the
    duration and at most 18 s extra. `long_s` of that time is spent in long pauses.

    Raises:
        ClusterBroken: the JVM has no known GC log.
    """
    path = cluster.layout_of(broker).gc_log
    if path is None:
        raise ClusterBroken(
            f"Node {broker.node_id} writes no GC log that is known, so pauses cannot be confirmed: "
            "start its JVM with -Xlog:gc*:file=…, or label the service kafka-chaos.gc-log with "
            "the path."
        )
    size = cluster.ask_agent(broker, "read", path=path, limit=1)["size"]
    cluster.fault_state[_log_position_key(broker)] = {"path": path, "offset": size}
    cluster.ask_agent(
        broker,
        "gc_storm",
        duration_ms=int(duration_s * 1000),
        nodes=nodes or _DEFAULT_NODES,
        collecting_ms=int(pauses_s * 1000),
        long_ms=int(long_s * 1000),
    )


def stop_collections(cluster: Nodes, broker: Broker) -> None:
    """Stop the collections started under this lease, if any."""
    cluster.ask_agent(broker, "gc_stop")


def logged_pauses_s(cluster: Nodes, broker: Broker) -> list[float]:
    """Return the pauses logged since `start_collections` under this lease; empty before it."""
    position = cluster.fault_state.get(_log_position_key(broker))
    return list(cluster.ask_agent(broker, "gc_pauses", **position)["pauses_s"]) if position else []


def _log_position_key(broker: Broker) -> str:
    return f"gc_log/{broker.node_id}"


def _duration_s(hold_s: float) -> float:
    return hold_s + min(hold_s, _MARGIN_S)


def _max_duration_s(hold_s: float) -> float:
    duration_s = _duration_s(hold_s)
    return duration_s + min(2 * duration_s, _MAX_EXTENSION_S)


def _try_stop(cluster: Nodes, broker: Broker) -> bool:
    try:
        stop_collections(cluster, broker)
    except ClusterBroken:
        return False
    return True


def _pauses(cluster: Nodes, victims: Sequence[Broker]) -> dict[str, dict[str, float]]:
    pauses_by_node = {broker.node_id: logged_pauses_s(cluster, broker) for broker in victims}
    return {
        f"broker_{node}": {
            "pauses": len(pauses),
            "total_s": round(sum(pauses), 3),
            "longest_s": round(max(pauses, default=0.0), 3),
        }
        for node, pauses in pauses_by_node.items()
    }
