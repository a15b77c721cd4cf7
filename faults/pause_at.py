"""Stall one of a broker's threads at an exact point in its code."""

from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import Any, ClassVar

from faults.failpoints.armed import Armed
from faults.failpoints.base import LABELS, FailpointFault
from harness.core.cluster import Broker, Cluster
from harness.core.errors import ClusterBroken, WaitTimeout
from harness.core.evidence import EvidenceLabel, EvidenceLabels, per_broker
from harness.core.fault import Evidence, FaultTraits, fault
from harness.core.wait import occurs, wait_until

_STALL_S = 10.0
"""The rule records a hit just before the thread stalls."""
_RELEASE_S = 30.0
_PAUSE = FaultTraits(
    hits_code=True,
    proof="the rule must record a hit, and thread dumps must show the thread there and then gone",
)
_PAUSE_AFTER_RESTART = replace(_PAUSE, stops_process=True, ends_lead_by="crash")


@fault("pause_at")
@dataclass(frozen=True, slots=True)
class PauseAt(FailpointFault):
    """Stall the first thread that reaches a failpoint until the fault is healed.

    Models a thread that is descheduled or waits for a slow disk. The broker keeps running and
    sending heartbeats, so a short window stays open for another step.

    Evidence: the rule records the hit with its thread and time, and a thread dump shows the thread
    at the point. After healing, a second dump does not.

    Limits: the thread keeps its locks, so other threads may wait for it. A stalled leader is not
    replaced, so `--available-within` does not apply during the fault.

    Attributes:
        point: a name from `kafka-chaos list failpoints`. By default the seed chooses.
        topic: fire only for this topic. By default, for any that is not internal.
        partition: fire only for this partition of `topic`.
        skip: let the point pass this many times first.
        file: a YAML file that defines a custom `point`.
        definition: the custom point itself, which plans store in place of reading `file` again.
    """

    action: ClassVar[str] = "pause"
    noun: ClassVar[str] = "pause"
    evidence_labels: ClassVar[EvidenceLabels] = {
        **LABELS,
        "stalled_in": EvidenceLabel(
            "thread dump",
            per_broker("a thread of broker {} {}", {"none": "was not seen at the point"}),
        ),
        "still_stalled": EvidenceLabel("thread dump", "still stalled in broker {}"),
    }

    @property
    def traits(self) -> FaultTraits:
        return _PAUSE_AFTER_RESTART if self.restarts_first else _PAUSE

    def _on_hit(self, cluster: Cluster, victim: Broker, armed: Armed) -> None:
        # Another fault may have killed or frozen the JVM.
        with suppress(ClusterBroken, WaitTimeout):
            if _can_be_dumped(cluster, victim, armed):
                armed.stacks[victim.node_id] = wait_until(
                    lambda: armed.stalled_frames(cluster, victim),
                    timeout_s=_STALL_S,
                    what=f"a stalled thread in node {victim.node_id}",
                )

    def heal(self, cluster: Cluster, victims: Sequence[Broker]) -> Evidence:
        # The dump of a new hit must be taken before the thread is released.
        self.hits(cluster, victims)
        armed = self._disarm(cluster, victims)
        armed.outcome = armed.outcome or _confirm(cluster, armed.among(victims), armed)
        question = "did another fault stop the broker before its threads were dumped?"
        return self._healed(cluster, victims, question=question)


def _confirm(
    cluster: Cluster, paused: Sequence[Broker], armed: Armed
) -> tuple[bool, Mapping[str, Any]]:
    stalled = [victim.node_id for victim in paused if not _is_released(cluster, victim, armed)]
    frames = {victim.node_id: armed.stacks.get(victim.node_id) for victim in paused}
    places = {node: stack and f"stalled in {stack[0]}" for node, stack in frames.items()}
    return any(frames.values()) and not stalled, {"stalled_in": places, "still_stalled": stalled}


def _can_be_dumped(cluster: Cluster, victim: Broker, armed: Armed) -> bool:
    process = armed.living_process(cluster, victim)
    return process is not None and process.state != "T"


def _is_released(cluster: Cluster, victim: Broker, armed: Armed) -> bool:
    def is_released() -> bool:
        # A frozen JVM releases the thread as soon as it continues.
        with suppress(ClusterBroken):
            return not _can_be_dumped(cluster, victim, armed) or not armed.stalled_frames(
                cluster, victim
            )
        return False

    return occurs(is_released, timeout_s=_RELEASE_S, what="a stalled thread to continue")
