"""Situations of controllers, of the metadata quorum, and of brokers' registrations."""

from collections.abc import Iterator
from itertools import pairwise
from operator import attrgetter

from verifiers.facts.causes.intervals import Intervals
from verifiers.facts.causes.run_events import RunEvents
from verifiers.facts.situations.situation import Occurrence, situation

_TOGETHER_NS = 5_000_000_000


def _lost_controllers(events: RunEvents) -> Iterator[Occurrence]:
    for (_, old), (at_ns, new) in pairwise(events.elected_controllers):
        if new.node_id != old.node_id and at_ns >= events.run.origin_ns:
            yield Occurrence(at_ns=at_ns, where=f"node {old.node_id}")


@situation("controller-lost")
def controller_lost(events: RunEvents) -> Iterator[Occurrence]:
    """The active controller is replaced by another one.

    Detected from elections in the KRaft metadata log, so never under ZooKeeper.
    """
    yield from _lost_controllers(events)


@situation("controller-and-leader-lost")
def controller_and_leader_lost(events: RunEvents) -> Iterator[Occurrence]:
    """The active controller and a partition's leader are lost within 5 s of each other."""
    losses = Intervals(events.losses, attrgetter("at_ns", "at_ns"))
    for lost in _lost_controllers(events):
        if losses.during(lost.at_ns - _TOGETHER_NS, lost.at_ns + _TOGETHER_NS):
            yield lost


@situation("quorum-without-majority")
def quorum_without_majority(events: RunEvents) -> Iterator[Occurrence]:
    """Faults on several controllers at once leave the metadata quorum without a majority."""
    voters = events.controllers
    if not voters:
        return
    outages = [fault for fault in events.faults if fault.traits.causes_elections]
    for fault in outages:
        at_ns = fault.decided_ns
        active = events.fault_spans.at(at_ns)
        others = (f.victims for f in active if f.traits.causes_elections and at_ns < f.end_ns)
        hit = frozenset[int]().union(*others)
        if fault.victims & voters and 2 * len(voters - hit) <= len(voters):
            yield Occurrence(at_ns=at_ns)


@situation("broker-fenced-and-back")
def broker_fenced_and_back(events: RunEvents) -> Iterator[Occurrence]:
    """A broker is fenced by the controller and comes back."""
    fenced: set[int] = set()
    for at_ns, registration in events.registrations:
        if at_ns < events.run.origin_ns:
            continue
        broker = registration.node_id
        if registration.state == "fenced":
            fenced.add(broker)
        elif registration.state == "unfenced" and broker in fenced:
            fenced.discard(broker)
            yield Occurrence(at_ns=at_ns, where=f"broker {broker}")
