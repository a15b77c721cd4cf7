"""A recorded event with its window, and the words that name it."""

from bisect import bisect_left, bisect_right
from collections.abc import Sequence
from dataclasses import dataclass
from operator import attrgetter

from harness.journals.faults import FOR_EVER_NS, RecordedFault
from harness.journals.reasons import fault_text
from verifiers.facts.causes.run_events import RunEvents
from verifiers.facts.timeline.partition_states import CommittedState
from verifiers.oracle.causes import Cause, Effect
from verifiers.run_folder.folder import TopicPartition

S = 1_000_000_000
END_NS = FOR_EVER_NS // 2
"""Later than any run, and early enough to add a timeout to."""
METADATA_NS = 5 * S
"""The time that a reachable broker gets to learn of an election."""
RECONNECT_NS = 10 * S
"""The time that a broker or client gets to reconnect after a heal: one request timeout."""


@dataclass(frozen=True, slots=True, kw_only=True)
class CauseWindow:
    """One event, and what it can explain. Times are on the harness's monotonic clock.

    Attributes:
        text: names the event; for display only.
        at_ns: the earliest time at which it can have happened.
        from_ns, to_ns: the interval that it affects. An event that loses records also affects those
            that were written before it.
        settled_ns: until when its consequences can continue, such as the reuse of offsets; None if
            that is `to_ns`.
        tp, process: the only partition and the only client that it affects; None for all.
        node: it explains only the violations with this `node` in their detail; None for all.
        log: of the violations with a `log` in their detail, it explains only those of this one.
        effect: it explains only the violations with this `effect` in their detail; None for all.
        broker: the replica that was absent.
        lowest_offset, end_offset: it affects no record below the first, or from the second on.
        kept_below: the log is intact below this offset. A consumer's position cannot jump there,
            except to the target of a reset.
        new_from: the records from this offset on are those of the new log. A consumer that has
            read one of them since `to_ns` has got over the event.
        attempts: the most delivery attempts of one record in a share group that it can use up.
        lost_share: the part of the interval, from 0 to 1, that the machine took from the run.
        is_certain: false if the run does not show whether the event happened.
    """

    cause: Cause
    text: str
    at_ns: int
    from_ns: int
    to_ns: int
    settled_ns: int | None = None
    tp: TopicPartition | None = None
    process: int | None = None
    node: int | None = None
    log: str | None = None
    effect: Effect | None = None
    broker: int | None = None
    lowest_offset: int | None = None
    end_offset: int | None = None
    kept_below: int | None = None
    new_from: int | None = None
    attempts: int = 0
    lost_share: float = 0.0
    is_certain: bool = True

    def overlaps(self, from_ns: int, to_ns: int) -> bool:
        return self.from_ns <= to_ns and from_ns <= self.to_ns


def later(time_ns: int, by_ns: int) -> int:
    """Add a duration to a time that may be FOR_EVER_NS."""
    return min(time_ns + by_ns, END_NS)


def at(events: RunEvents, time_ns: int) -> str:
    """Return a time as on the report's axis: "21.6 s"."""
    return f"{(time_ns - events.run.origin_ns) / 1e9:.1f} s"


def fault_window(
    events: RunEvents, cause: Cause, fault: RecordedFault, aftermath_ns: int
) -> CauseWindow:
    """Return the window from a fault's decision until some time after its heal."""
    until = f"to {at(events, fault.end_ns)}" if fault.is_healed else "on"
    name = fault_text(fault.name, fault.id, sorted(fault.victims))
    return CauseWindow(
        cause=cause,
        text=f"{name}, from {at(events, fault.decided_ns)} {until}",
        at_ns=fault.decided_ns,
        from_ns=fault.decided_ns,
        to_ns=later(fault.end_ns, aftermath_ns),
    )


def unknown_window(cause: Cause, what: str, tp: TopicPartition | None = None) -> CauseWindow:
    """Return a window over the whole run, for an event that the run could not have recorded."""
    text = f"the run did not record {what}"
    return CauseWindow(
        cause=cause, text=text, at_ns=0, from_ns=0, to_ns=END_NS, tp=tp, is_certain=False
    )


def node_faults(events: RunEvents) -> list[RecordedFault]:
    """Return the faults on whole nodes. Even one whose injection failed may have done harm."""
    faults = events.run.decided_faults
    return [fault for fault in faults if fault.victims and not fault.traits.hits_requests]


def tested_partitions(events: RunEvents) -> list[TopicPartition]:
    run = events.run
    planned = ((topic.name, n) for topic in run.final_topics for n in range(topic.partitions))
    known = (tp for tp in events.timeline.states if tp[0] in events.tested)
    return sorted({*planned, *known, *((end.topic, end.partition) for end in run.ends)})


def states_during(
    states: Sequence[CommittedState], from_ns: int, to_ns: int
) -> Sequence[CommittedState]:
    """Return the states of a partition that may have held at some time of an interval."""
    first = max(0, bisect_left(states, from_ns, key=attrgetter("from_ns")) - 1)
    return states[first : max(1, bisect_right(states, to_ns, key=attrgetter("after_ns")))]
