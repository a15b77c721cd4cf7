"""The invariants, how often each was checked, and the violations."""

from collections import Counter
from collections.abc import Iterable
from dataclasses import dataclass, field
from enum import StrEnum

from harness.journals.replica_states import ReplicaState
from verifiers.facts.timeline.partition_states import CommittedState
from verifiers.run_folder.folder import TopicPartition


class Invariant(StrEnum):
    """The value is the anomaly that reports a violation."""

    WATERMARK = "unsafe-high-watermark"
    COMPLETENESS = "incomplete-replica"
    MEMBERSHIP = "unsafe-partition-change"
    TRUNCATION = "committed-truncation"
    REMOVAL = "premature-removal"
    QUORUM = "unsafe-quorum"
    DERIVED_STATE = "derived-state-divergence"


_NO_OCCASION = {
    Invariant.WATERMARK: "no follower was read in an ISR",
    Invariant.COMPLETENESS: "no record was committed",
    Invariant.MEMBERSHIP: "no leader or ISR changed",
    Invariant.TRUNCATION: "no replica with committed records truncated",
    Invariant.REMOVAL: "no compaction or DeleteRecords was seen",
    Invariant.QUORUM: "no KRaft quorum of several voters was seen",
    Invariant.DERIVED_STATE: "no two whole logs were idle at one offset",
}

Step = tuple[int, str, str]
"""A time, who acted or was observed, and a text for display."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Violation:
    """`broker` is the replica that lacks something, or else the one that acted in `epoch`."""

    invariant: Invariant
    kind: str
    tp: TopicPartition
    broker: int
    epoch: int
    time_ns: int
    offset: int | None = None
    steps: Iterable[Step]


@dataclass(slots=True)
class Findings:
    """A wrong state shows in many readings, so only the first of a broker and epoch is kept."""

    checked: Counter[Invariant] = field(default_factory=Counter)
    violations: dict[tuple[object, ...], Violation] = field(default_factory=dict)
    why_no_readings: str = ""

    def why_not_checked(self) -> dict[str, str]:
        """Return the reason for each invariant that was never checked."""
        return {
            str(each): reason if each is Invariant.MEMBERSHIP else self.why_no_readings or reason
            for each, reason in _NO_OCCASION.items()
            if not self.checked[each]
        }

    def add(self, each: Violation) -> None:
        self.violations.setdefault(
            (each.invariant, each.kind, each.tp, each.broker, each.epoch), each
        )


def reading_step(state: ReplicaState, time_ns: int | None = None) -> Step:
    start = f"log start {state.start:,}, " if state.start else ""
    role = f"; leader with ISR {list(state.isr)}" if state.isr else ""
    text = (
        f"{start}LEO {state.end:,}, high watermark {state.watermark:,}, epoch {state.epoch}{role}"
    )
    return time_ns or state.first_ns, f"node {state.broker}", text


def change_step(state: CommittedState) -> Step:
    leader = "no leader" if state.leader is None else f"leader {state.leader}"
    elr = f", ELR {sorted(state.elr)}" if state.elr else ""
    return (
        state.from_ns,
        "controller",
        f"{leader}, epoch {state.leader_epoch}, ISR {sorted(state.isr)}{elr}",
    )
