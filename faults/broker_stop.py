"""Stop a broker with a controlled shutdown."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import ClassVar

from faults.support.checks import answers, killed, restarted, why_unseen
from harness.core.cluster import Answer, Broker, Nodes, Processes
from harness.core.errors import ClusterBroken, UsageError, WaitTimeout
from harness.core.evidence import EvidenceLabel, EvidenceLabels, per_broker
from harness.core.fault import Evidence, FaultTraits, fault
from harness.core.wait import occurs, wait_until

_EXIT_TIMEOUT_S = 60.0
"""How long healing waits for a JVM that is still shutting down."""
_CLEAN_EXIT_STATUSES = (0, 143)
"""143 is 128 + SIGTERM."""


@fault("broker_stop")
@dataclass(frozen=True, slots=True)
class BrokerStop:
    """Stop the brokers with SIGTERM (controlled shutdown); heal by restarting them.

    Models a rolling restart: leadership moves first, and logs are flushed and closed.

    Evidence: the process exits with status 143 or 0, its listener refuses connections, and every
    log directory has a clean-shutdown marker. After healing, a new process responds.

    Limits: a shutdown that exceeds `limit_s` is not confirmed, and is not hurried. Healing waits
    another 60 s, then kills the JVM and reports it as `killed`, because a broker can deadlock in
    shutdown (KAFKA-4039).

    Attributes:
        limit_s: the time allowed for the shutdown, in seconds.
    """

    traits: ClassVar[FaultTraits] = FaultTraits(
        stops_process=True,
        ends_lead_by="shutdown",
        proof="the process must end by SIGTERM in time and leave its clean-shutdown marker",
    )
    evidence_labels: ClassVar[EvidenceLabels] = {
        "still_running": EvidenceLabel("process table", "still running: {}"),
        "limit_s": EvidenceLabel("", "the limit was {} s"),
        "clean_shutdown": EvidenceLabel(
            "clean-shutdown marker",
            per_broker(
                "broker {} left {} clean-shutdown marker", {"yes": "a"}, empty="no marker checked"
            ),
        ),
    }

    limit_s: float = 25.0

    def __post_init__(self) -> None:
        if self.limit_s <= 0:
            raise UsageError(f"limit_s={self.limit_s} is invalid: it must be above 0 seconds.")

    def inject(self, cluster: Processes, victims: Sequence[Broker]) -> Evidence:
        before = {broker: len(cluster.exit_statuses(broker)) for broker in victims}
        for broker in victims:
            cluster.hold_down(broker)
            cluster.signal(broker, "SIGTERM")
        try:
            wait_until(
                lambda: all(len(cluster.exit_statuses(b)) > before[b] for b in victims),
                timeout_s=self.limit_s,
                what="the brokers to shut down",
            )
        except WaitTimeout:
            running = [b.node_id for b in victims if cluster.process_of(b) is not None]
            return Evidence(
                "inject",
                observed=False,
                details={"still_running": running, "limit_s": self.limit_s},
                question="does its shutdown take longer than limit_s?",
            )
        ended = {b.node_id: list(cluster.exit_statuses(b)[before[b] :]) for b in victims}
        gone = all(cluster.process_of(broker) is None for broker in victims)
        listeners = answers(cluster, victims)
        # Isolated controllers write no marker.
        clean = {
            b.node_id: has_shutdown_marker(cluster, b) for b in victims if b in cluster.brokers
        }
        exited_cleanly = all(
            len(codes) == 1 and codes[0] in _CLEAN_EXIT_STATUSES for codes in ended.values()
        )
        refused = set(listeners.values()) == {Answer.REFUSED}
        return Evidence(
            "inject",
            observed=gone and exited_cleanly and all(clean.values()) and refused,
            details={
                "exit_status": {node: codes[-1] for node, codes in ended.items()},
                "clean_shutdown": clean,
                "listener": listeners,
            },
            question=why_unseen(listeners),
        )

    def heal(self, cluster: Processes, victims: Sequence[Broker]) -> Evidence:
        hung = [broker for broker in victims if not _start_after_exit(cluster, broker)]
        killed(cluster, hung)
        return restarted(cluster, victims, hung=hung)


def has_shutdown_marker(cluster: Nodes, broker: Broker) -> bool:
    """Return whether every log directory has the marker, which a broker removes at startup."""
    paths = [f"{folder}/.kafka_cleanshutdown" for folder in cluster.layout_of(broker).log_dirs]
    if not paths:
        raise ClusterBroken(f"The log directories of node {broker.node_id} are unknown.")
    # Older versions write an empty marker, so check existence and not content.
    return all(cluster.ask_agent(broker, "read", path=path, limit=1)["exists"] for path in paths)


def _start_after_exit(cluster: Processes, broker: Broker) -> bool:
    return occurs(
        lambda: _try_start(cluster, broker),
        timeout_s=_EXIT_TIMEOUT_S,
        what=f"broker {broker.node_id} to exit before its restart",
    )


def _try_start(cluster: Processes, broker: Broker) -> bool:
    try:
        cluster.start(broker)
    except ClusterBroken:
        # The agent refuses while the old JVM is still shutting down.
        return False
    return True
