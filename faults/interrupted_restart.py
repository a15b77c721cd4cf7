"""End a broker in the middle of its shutdown or its start-up."""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from random import Random
from typing import ClassVar, Literal, get_args

from faults.support.checks import answers, killed, restarted, why_unseen
from harness.core.cluster import Answer, Broker, Cluster
from harness.core.deployment.spec import ClusterSpec
from harness.core.errors import UsageError
from harness.core.evidence import EvidenceLabel, EvidenceLabels
from harness.core.fault import Evidence, FaultTraits, fault
from harness.core.scenario import Scenario
from harness.core.version import numbers
from harness.core.wait import occurs

Stage = Literal["stopping", "closing_logs", "starting", "loading_logs", "joining"]

_LINES: dict[Stage, str] = {
    "stopping": r"Terminating process due to signal",
    "closing_logs": r"Shutting down\. \(\S*LogManager\)",
    "starting": r"Registered signal handlers",
    "loading_logs": r"Loading logs",
    "joining": r"Loaded \d+ logs|Logs loading complete",
}
"""What a node logs when it reaches each stage."""
_OF_SHUTDOWN = ("stopping", "closing_logs")
_FIRST_WITH_LINES = (2, 1)
_STAGE_S = 60.0
"""Allows for another fault that keeps the controllers down."""
_EXIT_S = 25.0


@fault("interrupted_restart")
@dataclass(frozen=True, slots=True)
class InterruptedRestart:
    """End a broker at a stage of its shutdown or start-up; heal by starting it.

    Models a restart that is cut short by a timeout, an operator or a crash. For a stage of the
    shutdown, the broker gets SIGTERM and then SIGKILL. For a stage of the start-up, it is killed
    and started, and then gets the second signal.

    Evidence: the broker logs the line with which the stage begins, and is still running when it
    gets the signal. Its listener then refuses connections. After healing, a new process responds.

    Limits: a built-in cluster of Kafka 2.1 or later. The signal follows the line by about a
    millisecond. Of several targets, only the first is interrupted, and the others are then killed.
    An isolated controller has no logs to close or load, so it is hit at `stopping` or `starting`.
    A process that outlasts SIGTERM by 25 s is killed.

    Attributes:
        at: `stopping`, `closing_logs`, `starting`, `loading_logs`, or `joining` (after loading). By
            default the seed chooses for each step.
        how: the second signal of a start-up: `kill` (SIGKILL) or `stop` (SIGTERM). By default the
            seed chooses.
    """

    evidence_labels: ClassVar[EvidenceLabels] = {
        "line": EvidenceLabel("server log", "signalled at: {}"),
        "restarted": EvidenceLabel("", "started in between: {}"),
    }
    extra_lease_s: ClassVar[float] = _STAGE_S + _EXIT_S

    at: Stage | None = None
    how: Literal["kill", "stop"] | None = None

    def __post_init__(self) -> None:
        if self.at in _OF_SHUTDOWN and self.how == "stop":
            raise UsageError(f"A broker at {self.at} is already being stopped: choose how=kill.")

    @property
    def traits(self) -> FaultTraits:
        return FaultTraits(
            stops_process=True,
            stops_twice=self.at not in _OF_SHUTDOWN,
            # A broker closes its logs after the controller has approved its shutdown.
            ends_lead_by="shutdown" if self.at in (None, "closing_logs") else "crash",
            proof="the process must log the stage, get its signal and be gone, then respond again",
        )

    def unmet_requirement(self, cluster: ClusterSpec) -> str | None:
        if not cluster.has_built_in_image or numbers(cluster.kafka) < _FIRST_WITH_LINES:
            return (
                "interrupted_restart reads the server log of a built-in broker of Kafka 2.1 or "
                "later: use broker_kill or broker_stop."
            )
        return None

    def resolve(self, random: Random, scenario: Scenario) -> "InterruptedRestart":  # noqa: ARG002 (protocol signature)
        stages = [s for s in get_args(Stage) if self.how != "stop" or s not in _OF_SHUTDOWN]
        at = self.at or random.choice(stages)
        may_stop = at not in _OF_SHUTDOWN and random.getrandbits(1)
        return replace(self, at=at, how=self.how or ("stop" if may_stop else "kill"))

    def inject(self, cluster: Cluster, victims: Sequence[Broker]) -> Evidence:
        node, stage = victims[0], self.at or "closing_logs"
        is_shutdown = stage in _OF_SHUTDOWN
        if node not in cluster.brokers:
            stage = "stopping" if is_shutdown else "starting"
        if not is_shutdown:
            killed(cluster, [node])
        cluster.hold_down(node)
        line = cluster.ask_agent(
            node,
            "interrupt",
            path=cluster.layout_of(node).server_log,
            pattern=_LINES[stage],
            first="SIGTERM" if is_shutdown else "start",
            second="SIGTERM" if self.how == "stop" else "SIGKILL",
            limit_s=_STAGE_S,
        )["line"]
        if line:
            occurs(
                lambda: cluster.process_of(node) is None,
                timeout_s=_EXIT_S,
                what=f"node {node.node_id} to exit",
            )
        killed(cluster, [each for each in victims if cluster.process_of(each) is not None])
        listeners = answers(cluster, victims)
        return Evidence(
            "inject",
            observed=bool(line) and set(listeners.values()) == {Answer.REFUSED},
            details={
                "line": line,
                "listener": listeners,
                "restarted": [] if is_shutdown else [node.node_id],
            },
            question=why_unseen(listeners) if line else f"did the node never reach {stage}?",
        )

    def heal(self, cluster: Cluster, victims: Sequence[Broker]) -> Evidence:
        return restarted(cluster, victims)
