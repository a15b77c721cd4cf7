"""The windows of elections and ISR changes."""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from itertools import pairwise

from harness.core.deployment.spec import ClusterSpec
from harness.core.kafka.time_limits import detection_timeouts_s
from harness.journals.faults import RecordedFault
from verifiers.facts.causes.run_events import RunEvents
from verifiers.facts.causes.window import (
    END_NS,
    METADATA_NS,
    RECONNECT_NS,
    CauseWindow,
    S,
    at,
    fault_window,
    later,
    node_faults,
)
from verifiers.facts.timeline.partition_states import CommittedState
from verifiers.oracle.causes import Cause, Effect
from verifiers.run_folder.folder import TopicPartition, partition_name


def elections(events: RunEvents, tp: TopicPartition) -> Iterator[CauseWindow]:
    """Yield a window for each new leader epoch, and for each leader that may not know of it.

    A deposed leader keeps answering requests from its own state until it learns of the election.
    """
    states = events.timeline.states.get(tp)
    if not states:
        yield from _possible_elections(events, tp)
        return
    for number, (before, after) in enumerate(pairwise(states), start=1):
        if (before.leader, before.leader_epoch) == (after.leader, after.leader_epoch):
            continue
        election = CauseWindow(
            cause=Cause.ELECTION,
            text=_election_text(events, tp, before, after),
            at_ns=before.to_ns,
            from_ns=before.to_ns,
            to_ns=after.from_ns + METADATA_NS,
            tp=tp,
        )
        yield election
        old = before.leader
        if old is None or (old == after.leader and before.joins_next):
            continue
        if not _is_dead(events, old, before.to_ns, after.from_ns):
            informed_ns = _informed_ns(events, old, before.to_ns, after.from_ns)
            yield replace(
                election,
                cause=Cause.DEPOSED_LEADER,
                text=f"{election.text}, and broker {old} may not have known of it yet",
                to_ns=min(informed_ns, _rejoined_ns(states, number, old) + S),
            )


def offset_resets(events: RunEvents, tp: TopicPartition) -> Iterator[CauseWindow]:
    """Yield the windows in which an isolated leader can send a consumer to its reset's target.

    The checker recognises the log's start and a recorded target. The end of the log is at least the
    high watermark from before the election.
    """
    for window in _isolated_leaders(events, tp):
        yield replace(window, effect=Effect.OFFSET_RESET)
        for process in events.run.resetting_to_end:
            samples = events.watermarks.get(tp, ())
            earlier = (each.offset for each in samples if each.answered_ns <= window.from_ns)
            yield replace(window, process=process, lowest_offset=max(earlier, default=1))


def _isolated_leaders(events: RunEvents, tp: TopicPartition) -> Iterator[CauseWindow]:
    """Yield a window for each deposed leader whose log a fault let fall behind its successor's."""
    states = events.timeline.states.get(tp)
    for fault in () if states else node_faults(events):
        if fault.traits.deposes_silently:
            window = fault_window(events, Cause.ISOLATED_LEADER, fault, RECONNECT_NS)
            yield replace(window, tp=tp, is_certain=False)
    for before, after in pairwise(states or ()):
        if before.leader in (None, after.leader):
            continue
        controllers = _controllers_around(events, before.to_ns, after.from_ns)
        for fault in events.fault_spans.during(before.to_ns, after.from_ns):
            is_cut = controllers is None or fault.victims & {before.leader, *controllers}
            traits = fault.traits
            is_slow = traits.slows_links or traits.slows_cpu or traits.slows_disk
            may_fence = traits.cuts_links or is_slow or (traits.hits_code and not traits.is_crash)
            is_hindered = may_fence and not traits.is_harmless and before.leader in fault.victims
            if (traits.deposes_silently and is_cut) or is_hindered:
                yield CauseWindow(
                    cause=Cause.ISOLATED_LEADER,
                    at_ns=before.to_ns,
                    from_ns=before.to_ns,
                    text=f"{_election_text(events, tp, before, after)}, during {fault.name}",
                    to_ns=later(fault.end_ns, RECONNECT_NS),
                    tp=tp,
                )


def isr_changes(events: RunEvents, tp: TopicPartition) -> Iterator[CauseWindow]:
    """Yield a window for the partition's first leader, and for each shrink of its ISR."""
    states = events.timeline.states.get(tp, ())
    begun_ns = max(states[0].from_ns if states else 0, events.run.origin_ns)
    yield CauseWindow(
        cause=Cause.PARTITION_START,
        text=f"clients began to use {partition_name(tp)} at {at(events, begun_ns)}",
        at_ns=0,
        from_ns=0,
        to_ns=begun_ns + METADATA_NS,
        tp=tp,
    )
    for before, after in pairwise(states):
        if left := sorted(set(before.isr) - set(after.isr)):
            yield CauseWindow(
                cause=Cause.ISR_SHRINK,
                text=f"broker {left[0]} left the ISR of {partition_name(tp)} at "
                f"{at(events, after.from_ns)}",
                at_ns=before.to_ns,
                from_ns=before.to_ns,
                to_ns=after.from_ns,
                tp=tp,
            )


def long_absences(events: RunEvents, tp: TopicPartition) -> Iterator[CauseWindow]:
    """Yield a window whenever a replica of a compacted topic may have missed a tombstone or marker.

    It begins when the replica may have stopped fetching, which is before it left the ISR.
    """
    topics = (topic for topic in events.run.info.topics if topic.name == tp[0])
    cleanup = next((topic.cleanup for topic in topics), None)
    if cleanup is None or not cleanup.compacts:
        return
    config = tuple((key, str(value)) for key, value in events.run.info.cluster.config.items())
    _, lag_s = detection_timeouts_s(ClusterSpec(config=config))
    spans = _absent_replicas(events, tp)
    for broker in sorted({broker for absent, _, _ in spans for broker in absent}):
        for from_ns, to_ns in _joined([span[1:] for span in spans if broker in span[0]]):
            if to_ns - from_ns > cleanup.delete_retention_ms * 1_000_000:
                yield CauseWindow(
                    cause=Cause.LONG_ABSENCE,
                    text=f"broker {broker} was outside the ISR of {partition_name(tp)} from "
                    f"{at(events, from_ns)} to {at(events, to_ns)}",
                    at_ns=from_ns,
                    from_ns=from_ns - round(lag_s * S),
                    to_ns=to_ns,
                    tp=tp,
                    broker=broker,
                )


def _absent_replicas(events: RunEvents, tp: TopicPartition) -> list[tuple[set[int], int, int]]:
    """Return the replicas outside the ISR in each state, and the state's start and end."""
    if states := events.timeline.states.get(tp):
        return [(set(s.replicas) - set(s.isr), s.after_ns, s.to_ns) for s in states]
    polled = [line for line in events.timeline.lines if line.topic_partition == tp]
    return [
        (set(line.replicas) - set(line.isr), line.time_ns, following.time_ns)
        for line, following in pairwise(polled)
    ]


def _joined(intervals: Sequence[tuple[int, int]]) -> list[tuple[int, int]]:
    joined: list[tuple[int, int]] = []
    for from_ns, to_ns in intervals:
        if joined and from_ns <= joined[-1][1]:
            from_ns = joined.pop()[0]
        joined.append((from_ns, to_ns))
    return joined


def _election_text(
    events: RunEvents, tp: TopicPartition, before: CommittedState, after: CommittedState
) -> str:
    name, time = partition_name(tp), at(events, after.from_ns)
    if after.leader is None:
        return f"{name} lost its leader at {time}"
    if before.leader in (None, after.leader):
        return f"broker {after.leader} began leader epoch {after.leader_epoch} of {name} at {time}"
    return (
        f"leadership of {name} moved from broker {before.leader} to broker {after.leader} at {time}"
    )


def _possible_elections(events: RunEvents, tp: TopicPartition) -> Iterator[CauseWindow]:
    """Polled metadata shows elections late, and may miss those during a fault."""
    lines = [line for line in events.timeline.lines if line.topic_partition == tp]
    seen = [
        CauseWindow(
            cause=Cause.ELECTION,
            text=f"{partition_name(tp)} had another leader at {at(events, following.time_ns)}",
            at_ns=following.time_ns - METADATA_NS,
            from_ns=following.time_ns - METADATA_NS,
            to_ns=following.time_ns + METADATA_NS,
            tp=tp,
        )
        for line, following in pairwise(lines)
        if line.leader != following.leader
    ]
    yield from seen
    yield from (replace(each, cause=Cause.DEPOSED_LEADER, is_certain=False) for each in seen)
    for fault in node_faults(events):
        window = replace(
            fault_window(events, Cause.ELECTION, fault, RECONNECT_NS), tp=tp, is_certain=False
        )
        yield window
        if not fault.traits.is_crash:
            yield replace(window, cause=Cause.DEPOSED_LEADER)


def _is_dead(events: RunEvents, node: int, from_ns: int, to_ns: int) -> bool:
    return any(
        (died_ns := _died_ns(fault, node)) is not None
        and died_ns <= from_ns
        and to_ns <= fault.end_ns
        for fault in events.fault_spans.at(from_ns)
    )


def _died_ns(fault: RecordedFault, node: int) -> int | None:
    """Return a time by which a fault had ended a node's process; None if it did not."""
    if not fault.traits.is_crash or node not in fault.victims:
        return None
    if fault.traits.hits_code:
        return next((hit.at_ns + hit.error_ns for hit in fault.hits if hit.node == node), None)
    return fault.injected_ns


def _informed_ns(events: RunEvents, old: int, from_ns: int, elected_ns: int) -> int:
    """Return when a deposed leader must know of an election, or was killed."""
    until_ns = elected_ns + METADATA_NS
    controllers = _controllers_around(events, from_ns, until_ns)
    for fault in events.decided_spans.since(from_ns - RECONNECT_NS):
        if fault.decided_ns > until_ns:
            break
        if fault.traits.cuts_clients:
            continue
        if (died_ns := _died_ns(fault, old)) is not None and died_ns >= elected_ns:
            return min(until_ns, died_ns)
        is_at_election = fault.decided_ns <= elected_ns + METADATA_NS
        if fault.traits.hits_requests:
            hides = is_at_election and elected_ns - METADATA_NS <= fault.end_ns
        else:
            # A fault on the controller can isolate every other node from it.
            is_on_controller = controllers is None or not controllers.isdisjoint(fault.victims)
            hides = old in fault.victims or (is_at_election and is_on_controller)
        if hides and fault.victims:
            until_ns = max(until_ns, later(fault.end_ns, RECONNECT_NS))
    return until_ns


def _controllers_around(events: RunEvents, from_ns: int, to_ns: int) -> set[int] | None:
    """Return the nodes that were the active controller in an interval; None if unknown."""
    elected = events.elected_controllers
    earlier = [change.node_id for at_ns, change in elected if at_ns <= from_ns]
    during = [change.node_id for at_ns, change in elected if from_ns < at_ns <= to_ns]
    return {earlier[-1], *during} if earlier else None


def _rejoined_ns(states: Sequence[CommittedState], first: int, broker: int) -> int:
    """Return when a broker was first added to the ISR again, which needs a fetch as a follower."""
    for number in range(first, len(states) - 1):
        if broker not in states[number].isr and broker in states[number + 1].isr:
            return states[number + 1].from_ns
    return END_NS
