"""The windows of faults on the brokers that have a partition."""

from collections.abc import Iterator, Sequence
from dataclasses import replace

from harness.journals.faults import RecordedFault
from verifiers.facts.causes.run_events import RunEvents
from verifiers.facts.causes.window import (
    END_NS,
    METADATA_NS,
    RECONNECT_NS,
    CauseWindow,
    fault_window,
    later,
    node_faults,
    states_during,
    unknown_window,
)
from verifiers.facts.timeline.partition_states import CommittedState
from verifiers.oracle.causes import Cause
from verifiers.run_folder.folder import TopicPartition


def replica_faults(events: RunEvents, tp: TopicPartition) -> Iterator[CauseWindow]:
    """Yield the windows of each fault on the partition's leader or on another of its replicas."""
    if not events.run.info.cluster.backend.sees_nodes:
        yield unknown_window(Cause.CLOCK_SHIFT, "the brokers' clocks", tp)
    states = events.timeline.states.get(tp, ())
    for fault in node_faults(events):
        window = fault_window(events, Cause.REPLICA_FAULT, fault, RECONNECT_NS)
        window = replace(window, tp=tp, is_certain=bool(states))
        during = states_during(states, fault.decided_ns, fault.end_ns)
        if states and all(fault.victims.isdisjoint(replicas_of(state)) for state in during):
            continue
        yield window
        traits = fault.traits
        if traits.is_crash and (not states or any(fault.victims & set(s.isr) for s in during)):
            yield replace(window, cause=Cause.REPLICA_CRASH)
        if traits.may_silence or traits.slows_cpu or traits.hits_code:
            yield replace(window, cause=Cause.REPLICA_STALL)
        if traits.clock_shift_s:
            yield replace(window, cause=Cause.CLOCK_SHIFT, to_ns=later(fault.end_ns, 0))
        if led := led_by_victims(states, fault):
            yield replace(
                window,
                cause=Cause.LEADER_FAULT,
                from_ns=led[0],
                to_ns=min(window.to_ns, later(led[1], METADATA_NS))
                if traits.is_crash
                else window.to_ns,
                attempts=_attempts(events, fault),
            )


def replicas_of(state: CommittedState) -> set[int]:
    return {*state.replicas, *state.isr}


def led_by_victims(
    states: Sequence[CommittedState], fault: RecordedFault
) -> tuple[int, int] | None:
    """Return from when a victim led during a fault, and when it was replaced, if it was.

    Without states, it may have led throughout.
    """
    if not states:
        return fault.decided_ns, END_NS
    during = states_during(states, fault.decided_ns, fault.end_ns)
    numbers = [number for number, state in enumerate(during) if state.leader in fault.victims]
    if not numbers:
        return None
    following = during[numbers[-1] + 1 :]
    until_ns = following[0].from_ns if following else END_NS
    return max(fault.decided_ns, during[numbers[0]].after_ns), until_ns


def _attempts(events: RunEvents, fault: RecordedFault) -> int:
    """Return how many delivery attempts of one record a fault on its leader can use up unseen."""
    if events.run.group is None or fault.traits.is_crash or fault.traits.cuts_links:
        # Only the response in flight is lost; later requests do not arrive.
        return 1
    # Each member has one fetch in flight, which a broker may serve after its timeout.
    return events.run.group.most_members
