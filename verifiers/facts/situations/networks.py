"""Situations of slow networks and hosts, new addresses, shifted clocks and racks."""

from collections.abc import Iterator
from itertools import pairwise

from verifiers.facts.causes.run_events import RunEvents
from verifiers.facts.situations.situation import Occurrence, situation
from verifiers.run_folder.folder import partition_name


@situation("slow-follower-left-isr")
def slow_follower_left_isr(events: RunEvents) -> Iterator[Occurrence]:
    """A follower with a slow network or too little CPU leaves the ISR of its leader."""
    slowing = [f for f in events.faults if f.traits.slows_links or f.traits.slows_cpu]
    for partition, states in events.states():
        for before, after in pairwise(states):
            left = set(before.isr) - set(after.isr)
            if before.leader == after.leader and any(
                fault.victims & left and fault.covers(after.from_ns) for fault in slowing
            ):
                yield Occurrence(at_ns=after.from_ns, where=partition_name(partition))


@situation("leader-at-new-address")
def leader_at_new_address(events: RunEvents) -> Iterator[Occurrence]:
    """A broker leads a partition with a follower in the ISR after its address has changed."""
    for fault in events.faults:
        if fault.traits.changes_address:
            leading = [
                (state.from_ns, state.leader)
                for _, states in events.states()
                for state in states
                if state.from_ns > fault.end_ns
                and state.leader in fault.victims
                and len(state.isr) > 1
            ]
            for at_ns, broker in sorted(leading)[:1]:
                yield Occurrence(at_ns=at_ns, where=f"broker {broker}")


@situation("leader-clock-jumped")
def leader_clock_jumped(events: RunEvents) -> Iterator[Occurrence]:
    """The wall clock of a broker jumps while it leads a partition."""
    for fault in events.faults:
        if fault.traits.clock_shift_s:
            for partition, states in events.states():
                begun = [state for state in states if state.from_ns <= fault.decided_ns]
                if begun and begun[-1].leader in fault.victims:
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
