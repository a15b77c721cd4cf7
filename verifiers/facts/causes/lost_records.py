"""The windows of the events after which a partition lacks records that clients had seen.

Such a window begins when the first record that the event can lose was committed, and ends when no
broker can acknowledge or serve such a record any more. It has settled once the log has passed its
former end, because offsets are reused until then.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from itertools import pairwise
from typing import Any

from harness.core.coordinators import OFFSETS_TOPIC
from harness.journals.reasons import LossCode
from verifiers.facts.causes.groups import offsets_partitions
from verifiers.facts.causes.leaders import elections
from verifiers.facts.causes.loss_causes import destroyed_copies
from verifiers.facts.causes.run_events import LeaderChange, RunEvents
from verifiers.facts.causes.window import (
    END_NS,
    METADATA_NS,
    CauseWindow,
    S,
    at,
    later,
    states_during,
    tested_partitions,
    unknown_window,
)
from verifiers.facts.history.recorded import ANY_PARTITION
from verifiers.oracle.causes import INTERNAL_LOSSES, Cause
from verifiers.run_folder.folder import TopicPartition, partition_name
from verifiers.run_folder.retention import compacted_topics, expiring_topics

Row = Mapping[str, Any]
"""A row of the `loss_causes` frame."""

_DEPOSED_NS = 30 * S
"""How much longer than usual a deposed leader may need to learn of an election, at most."""
_IN_FLIGHT_NS = 30 * S
"""How long before it loses its log a coordinator may have begun what it has not finished."""


def lost_records(events: RunEvents, loss_causes: Sequence[Row]) -> Iterator[CauseWindow]:
    """Yield the windows of the topics under test, given the rows of `loss_causes`."""
    contract = events.run.contract
    for tp in tested_partitions(events):
        if tp not in events.timeline.states:
            what = f"the leaders of {partition_name(tp)}"
            causes = {
                Cause.LOSS: contract.acks != "all",
                Cause.UNCLEAN_ELECTION: contract.unclean_election,
                Cause.COPIES_DESTROYED: any(cut.cause for _, cut in events.cuts),
                Cause.BELOW_MIN_ISR: any(cut.cause for _, cut in events.cuts),
            }
            yield from (unknown_window(cause, what, tp) for cause in causes if causes[cause])
        elif contract.unclean_election:
            yield from _with_offsets(events, tp, loss_causes)
    for row in loss_causes:
        # A record that no broker has read had no offset, and no client has seen it.
        if row["partition"] == ANY_PARTITION or row["cause"].code is LossCode.CONNECTION_CLOSED:
            continue
        if row["destroys"]:
            yield _destruction(events, Cause.COPIES_DESTROYED, row)
        elif row["takes_a_copy"] and _was_served_below_min_isr(events, row):
            yield _destruction(events, Cause.BELOW_MIN_ISR, row)
        if contract.acks != "all":
            yield _unreplicated(events, row)


def lost_state(events: RunEvents) -> Iterator[CauseWindow]:
    """Yield the windows of the internal topics, which affect every partition under test."""
    for topic, (unclean, destroyed) in INTERNAL_LOSSES.items():
        partitions = [tp for tp in events.timeline.states if tp[0] == topic]
        if not partitions:
            yield unknown_window(unclean, f"the leaders of {topic}")
            yield unknown_window(destroyed, f"the ISRs of {topic}")
            continue
        wanted = sorted(offsets_partitions(events) if topic == OFFSETS_TOPIC else partitions)
        windows = [
            *(replace(w, cause=unclean) for tp in wanted for w in _unclean_elections(events, tp)),
            *(_destruction(events, destroyed, row) for row in destroyed_copies(events, {topic})),
        ]
        for window in windows:
            if window.tp in wanted:
                yield replace(window, tp=None, from_ns=window.at_ns - _IN_FLIGHT_NS)


def _with_offsets(
    events: RunEvents, tp: TopicPartition, loss_causes: Sequence[Row]
) -> Iterator[CauseWindow]:
    """Yield a partition's unclean elections, with the offsets between which its log diverged."""
    # Where records are removed, a reset to the log's start cannot be told from another jump.
    removing = (*compacted_topics(events.run), *expiring_topics(events.run))
    is_complete = all(topic.name != tp[0] for topic in removing)
    changes = [r for r in loss_causes if r["is_lead"] and (r["topic"], r["partition"]) == tp]
    samples, earlier = events.watermarks.get(tp, ()), list[CauseWindow]()
    for window in sorted(_unclean_elections(events, tp), key=lambda each: each.at_ns):
        committed = [each.offset for each in samples if each.answered_ns <= window.from_ns]
        # The new leader may also lack what was written since an election that it has missed.
        missed = [each.kept_below or 0 for each in earlier if each.to_ns >= window.from_ns]
        kept_below = min([committed[-1], *missed]) if committed and is_complete else None
        starts = [row["cut_to"] for row in changes if window.at_ns <= row["at_ns"] <= window.to_ns]
        new_from = None if None in starts else max(starts, default=None)
        earlier.append(replace(window, kept_below=kept_below, new_from=new_from))
    yield from earlier


def _unclean_elections(events: RunEvents, tp: TopicPartition) -> Iterator[CauseWindow]:
    for change in events.unclean_elections:
        if change.partition == tp:
            yield _unclean_election(events, change)
    for before, after in pairwise(events.timeline.states.get(tp, ())):
        if not before.joins_next and after.leader_epoch != before.leader_epoch:
            # Polling ZooKeeper has missed a state, which may have been that of such an election.
            change = LeaderChange(
                partition=tp, after_ns=before.to_ns, at_ns=after.from_ns, before=before, after=after
            )
            yield replace(
                _unclean_election(events, change),
                text=f"the run missed a state of {change.where} before {at(events, change.at_ns)}",
                is_certain=False,
            )


def _unclean_election(events: RunEvents, change: LeaderChange) -> CauseWindow:
    tp, leader = change.partition, change.after.leader
    earlier = states_during(events.timeline.states[tp], 0, change.before.from_ns)
    in_sync_ns = [s.to_ns for s in earlier if leader in s.isr and s.to_ns <= change.after_ns]
    # It has what was committed while it was in sync, unless a fault truncated it afterwards.
    left_ns = max(in_sync_ns, default=0)
    kept_ns = [
        _below_until_ns(events, tp, cut.to)
        for at_ns, cut in events.cuts
        if cut.cause
        and (cut.broker, cut.topic_partition) == (leader, tp)
        and left_ns - _DEPOSED_NS <= at_ns <= change.at_ns
    ]
    deposed_ns = [
        later(window.to_ns, _DEPOSED_NS)
        for window in elections(events, tp)
        if window.cause is Cause.DEPOSED_LEADER and window.overlaps(left_ns, change.at_ns)
    ]
    to_ns = max([change.at_ns + METADATA_NS, *deposed_ns])
    return CauseWindow(
        cause=Cause.UNCLEAN_ELECTION,
        text=f"broker {leader} was elected leader of {change.where} from outside the ISR at "
        f"{at(events, change.at_ns)}",
        at_ns=change.after_ns,
        from_ns=min([left_ns, *kept_ns]),
        to_ns=to_ns,
        settled_ns=_refilled_ns(events, tp, to_ns),
        tp=tp,
    )


def _destruction(events: RunEvents, cause: Cause, row: Row) -> CauseWindow:
    """The loss shows once the broker is back, and the partition has a leader again."""
    tp, at_ns = (row["topic"], row["partition"]), row["at_ns"]
    fault = events.fault_on(row["cause"].broker, at_ns)
    back_ns = fault.end_ns if fault else at_ns
    led_ns = (
        state.from_ns
        for state in states_during(events.timeline.states[tp], back_ns, END_NS)
        if state.leader is not None and state.to_ns > back_ns
    )
    settled_ns = later(max(back_ns, next(led_ns, END_NS)), METADATA_NS)
    return CauseWindow(
        cause=cause,
        text=row["words"],
        at_ns=min(at_ns, fault.decided_ns) if fault else at_ns,
        from_ns=_below_until_ns(events, tp, row["cut_to"]),
        to_ns=at_ns + METADATA_NS,
        settled_ns=_refilled_ns(events, tp, settled_ns),
        tp=tp,
    )


def _was_served_below_min_isr(events: RunEvents, row: Row) -> bool:
    """Return whether the truncated replica was in too small an ISR since it got those records."""
    tp = row["topic"], row["partition"]
    since_ns = _below_until_ns(events, tp, row["cut_to"])
    return any(
        len(state.isr) < events.run.contract.min_isr and row["cause"].broker in state.isr
        for state in states_during(events.timeline.states.get(tp, ()), since_ns, row["at_ns"])
    )


def _unreplicated(events: RunEvents, row: Row) -> CauseWindow:
    """A record that only its leader had is at or above the point where the log continued."""
    tp, to_ns = (row["topic"], row["partition"]), later(row["until_ns"], 0)
    return CauseWindow(
        cause=Cause.LOSS,
        text=row["words"],
        at_ns=row["at_ns"] - METADATA_NS,
        from_ns=row["since_ns"],
        to_ns=to_ns,
        settled_ns=_refilled_ns(events, tp, to_ns),
        tp=tp,
        lowest_offset=row["cut_to"],
    )


def _below_until_ns(events: RunEvents, tp: TopicPartition, offset: int) -> int:
    """Return until when the high watermark was certainly at or below an offset; 0 if unknown."""
    until_ns = 0
    for sample in events.watermarks.get(tp, ()):
        if sample.offset > offset:
            break
        until_ns = sample.asked_ns
    return until_ns


def _refilled_ns(events: RunEvents, tp: TopicPartition, since_ns: int) -> int:
    """Return when the high watermark was next sampled at or above its maximum until a time."""
    samples = events.watermarks.get(tp, ())
    highest = max((s.offset for s in samples if s.asked_ns <= since_ns), default=-1)
    if highest < 0:
        return since_ns
    passed_ns = (
        sample.answered_ns
        for sample in samples
        if sample.asked_ns > since_ns and sample.offset >= highest
    )
    return next(passed_ns, END_NS)
