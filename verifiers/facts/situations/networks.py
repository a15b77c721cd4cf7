"""Situations of slow networks and hosts, new addresses, shifted clocks and racks."""

from bisect import bisect_right
from collections.abc import Iterator
from itertools import pairwise
from operator import attrgetter, itemgetter

from verifiers.facts.causes.run_events import RunEvents
from verifiers.facts.situations.situation import Occurrence, situation
from verifiers.run_folder.folder import partition_name


@situation("slow-follower-left-isr")
def slow_follower_left_isr(events: RunEvents) -> Iterator[Occurrence]:
    """A follower with a slow network or too little CPU leaves the ISR of its leader."""
    for partition, states in events.states():
        for before, after in pairwise(states):
            left = set(before.isr) - set(after.isr)
            if before.leader == after.leader and any(
                (fault.traits.slows_links or fault.traits.slows_cpu) and fault.victims & left
                for fault in events.fault_spans.at(after.from_ns)
            ):
                yield Occurrence(at_ns=after.from_ns, where=partition_name(partition))


@situation("leader-at-new-address")
def leader_at_new_address(events: RunEvents) -> Iterator[Occurrence]:
    """A broker leads a partition with a follower in the ISR after its address has changed."""
    leading = sorted(
        (state.from_ns, state.leader)
        for _, states in events.states()
        for state in states
        if state.leader is not None and len(state.isr) > 1
    )
    for fault in events.faults:
        if fault.traits.changes_address:
            for at_ns, broker in leading[bisect_right(leading, fault.end_ns, key=itemgetter(0)) :]:
                if broker in fault.victims:
                    yield Occurrence(at_ns=at_ns, where=f"broker {broker}")
                    break


@situation("leader-clock-jumped")
def leader_clock_jumped(events: RunEvents) -> Iterator[Occurrence]:
    """The wall clock of a broker jumps while it leads a partition."""
    states_by_partition = dict(events.states())
    for fault in events.faults:
        if fault.traits.clock_shift_s:
            for partition, states in states_by_partition.items():
                begun = bisect_right(states, fault.decided_ns, key=attrgetter("from_ns"))
                if begun and states[begun - 1].leader in fault.victims:
                    yield Occurrence(at_ns=fault.decided_ns, where=partition_name(partition))


@situation("read-from-follower")
def read_from_follower(events: RunEvents) -> Iterator[Occurrence]:
    """A consumer with a client.rack receives records from a follower (KIP-392).

    Detected from librdkafka's statistics, so never with other clients.
    """
    for event in events.client_events:
        if event["f"] == "fetch-source" and event["detail"].startswith("follower"):
            partition = partition_name((event["topic"], event["partition"]))
            yield Occurrence(at_ns=event["time_ns"], where=f"{partition} on {event['detail']}")
