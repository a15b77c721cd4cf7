"""The visible effects of each fault on Kafka and its clients."""

from bisect import bisect_left, bisect_right
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import pairwise
from operator import attrgetter, itemgetter
from statistics import median_high
from typing import Any, Literal, TypeVar

from harness.core.hit import HIT_COUNT
from harness.journals.faults import RecordedFault
from verifiers.facts.causes.run_events import RunEvents
from verifiers.facts.timeline.metadata_log import CONTROLLER_REGISTERED

Felt = Literal["felt", "unfelt", "unproven"]
_Event = TypeVar("_Event")
_COMPLETION = itemgetter("complete_ns")

AFTERMATH_S = 10.0
"""How long after a fault is healed an effect is still attributed to it."""
SLOW_FACTOR = 5
SLOW_S = 0.5
"""Sends are slow if they take longer than this, and SLOW_FACTOR times longer than before faults."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Effect:
    """The effect of one fault.

    `felt` is "unproven" if the fault was not confirmed, else "felt" if it has any `signs` and
    "unfelt" if not. `signs` has at most one sentence for each kind of effect.
    """

    felt: Felt
    signs: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True, kw_only=True)
class Latency:
    """The p99 latency of the sends acknowledged in the interval that starts at `at_ns`."""

    at_ns: int
    p99_s: float


@dataclass(frozen=True, slots=True, kw_only=True)
class _Clients:
    """The failed sends and the latencies in order, and the latency before any fault."""

    failed: Sequence[Mapping[str, Any]]
    latencies: Sequence[Latency]
    usual_s: float | None

    @classmethod
    def of(cls, events: RunEvents, latencies: Sequence[Latency]) -> "_Clients":
        first_ns = min((fault.decided_ns for fault in events.faults), default=0)
        quiet = [each.p99_s for each in latencies if events.run.origin_ns < each.at_ns < first_ns]
        return cls(
            failed=sorted(events.sends.failed, key=_COMPLETION),
            latencies=sorted(latencies, key=attrgetter("at_ns")),
            # Use the median, because the first sends wait for metadata and connections.
            usual_s=median_high(quiet) if quiet else None,
        )


def effects(
    events: RunEvents, latencies: Sequence[Latency], proven: Mapping[str, bool]
) -> dict[str, Effect]:
    """Return the effect of every fault by id. `proven` is whether each one was confirmed."""
    by_id = {
        fault_id: Effect(felt="unproven") for fault_id, is_proven in proven.items() if not is_proven
    }
    clients = _Clients.of(events, latencies)
    for fault in events.faults:
        if not proven.get(fault.id):
            continue
        until_ns = fault.end_ns + round(AFTERMATH_S * 1e9)
        later = [
            other.decided_ns
            for other in events.fault_spans.during(fault.end_ns, until_ns)
            if fault.traits.hits_requests or not other.traits.hits_requests
        ]
        # Anything after the next fault starts is attributed to that fault. A request fault does not
        # end the aftermath of another kind.
        until_ns = min([until_ns, *(at_ns for at_ns in later if at_ns > fault.end_ns)])
        signs = tuple(_signs(events, replace(fault, end_ns=until_ns), clients))
        by_id[fault.id] = Effect(felt="felt" if signs else "unfelt", signs=signs)
    for operation in events.run.operations:
        if proven.get(operation.id):
            signs = tuple(_of_operation(events, operation, by_id))
            by_id[operation.id] = Effect(felt="felt" if signs else "unfelt", signs=signs)
    for fault in events.run.app_faults:
        if proven.get(fault.id) and events.run.app and events.run.app.was_processing(fault):
            by_id[fault.id] = Effect(felt="felt", signs=("the program was processing",))
        elif proven.get(fault.id) and events.run.mirror:
            # The run injects a fault only once it has seen that.
            by_id[fault.id] = Effect(felt="felt", signs=("MirrorMaker was copying",))
    for fault in events.run.thread_delays:
        if proven.get(fault.id):
            sign = f"threads were delayed {fault.details('heal').get(HIT_COUNT, 0):,} times"
            by_id[fault.id] = Effect(felt="felt", signs=(sign,))
    # A confirmed fault that is missing here had no recorded effect.
    return {fault_id: by_id.get(fault_id, Effect(felt="unfelt")) for fault_id in proven}


def _signs(events: RunEvents, fault: RecordedFault, clients: _Clients) -> Iterator[str]:
    """Yield the signs of a fault whose span has been extended by the aftermath."""
    if not fault.traits.hits_requests or _may_change_cluster(events, fault):
        yield from _of_partitions(events, fault)
        yield from _of_nodes(events, fault)
    yield from _of_clients(events, fault, clients)
    # A retry takes milliseconds and leaves no trace in the history. The fault was confirmed only
    # if a sender or a broker reacted to a hit.
    if fault.traits.hits_requests and (count := fault.details("heal").get("hit_count")):
        yield f"requests or connections hit: {count:,}"


def _may_change_cluster(events: RunEvents, request_fault: RecordedFault) -> bool:
    """Return whether it hits traffic between nodes while no other kind of fault has an effect."""
    since_ns = request_fault.decided_ns - round(AFTERMATH_S * 1e9)
    near = events.fault_spans.during(since_ns, request_fault.end_ns)
    return request_fault.traits.takes_roles and all(other.traits.hits_requests for other in near)


def _of_nodes(events: RunEvents, fault: RecordedFault) -> Iterator[str]:
    for (_, old), (at_ns, new) in pairwise(events.elected_controllers):
        if fault.covers(at_ns) and old.node_id in fault.victims and new.node_id != old.node_id:
            yield f"node {new.node_id} became the controller {_after(fault, at_ns)}"
            break
    for at_ns, event in events.registration_times.during(fault.decided_ns, fault.end_ns):
        if event.node_id in fault.victims:
            role = "node" if event.state == CONTROLLER_REGISTERED else "broker"
            yield f"{role} {event.node_id} was {event.state} {_after(fault, at_ns)}"
            break
    for at_ns, cut in _during(fault, events.cuts, itemgetter(0)):
        if cut.broker in fault.victims:
            place = f"{cut.topic}-{cut.partition} to offset {cut.to:,}"
            yield f"broker {cut.broker} truncated {place} {_after(fault, at_ns)}"
            break


def _of_operation(
    events: RunEvents, operation: RecordedFault, by_id: Mapping[str, Effect]
) -> Iterator[str]:
    own = (each for each in events.run.changes if each.fault_id == operation.id)
    if changed := list(dict.fromkeys(each.change.what for each in own if each.completed_ns)):
        yield f"Kafka changed the {_and_more(changed[0], changed)}"
    children = (by_id.get(fault.id) for fault in events.faults if fault.parent == operation.id)
    yield from next((child.signs for child in children if child and child.signs), ())


def _of_partitions(events: RunEvents, fault: RecordedFault) -> Iterator[str]:
    shrunk = [
        (at_ns, partition, min(victims))
        for at_ns, partition, brokers in _during(fault, events.isr_shrinks, itemgetter(0))
        if (victims := fault.victims & brokers)
    ]
    led = [
        (change.at_ns, change.where, change.before.leader)
        for change in _during(fault, events.leader_changes, attrgetter("at_ns"))
        if change.before.leader in fault.victims
    ]
    if led:
        at_ns, partition, broker = min(led)
        partitions = _and_more(partition, led)
        yield f"broker {broker} lost leadership of {partitions} {_after(fault, at_ns)}"
    if shrunk:
        at_ns, partition, broker = min(shrunk)
        partitions = _and_more(partition, shrunk)
        yield f"broker {broker} left the ISR of {partitions} {_after(fault, at_ns)}"


def _of_clients(events: RunEvents, fault: RecordedFault, clients: _Clients) -> Iterator[str]:
    failed = _during(fault, clients.failed, _COMPLETION)
    if errors := [send["error"] for send in failed if send["error"]]:
        yield f"{len(errors):,} sends ended in {errors[0]}"
    during = [each.p99_s for each in _during(fault, clients.latencies, attrgetter("at_ns"))]
    usual_s = clients.usual_s
    if usual_s is not None and max(during, default=0) > max(SLOW_S, SLOW_FACTOR * usual_s):
        yield f"sends took up to {max(during):.1f} s, against {usual_s:.3f} s before any fault"
    for event in events.lost_partitions:
        if fault.covers(event["time_ns"]):
            yield f"the session of consumer {event['process']} expired"
            break


def _during(
    fault: RecordedFault, in_order: Sequence[_Event], time_ns: Callable[[_Event], int]
) -> Sequence[_Event]:
    first = bisect_left(in_order, fault.decided_ns, key=time_ns)
    return in_order[first : bisect_right(in_order, fault.end_ns, key=time_ns)]


def _and_more(partition: str, entries: Sequence[object]) -> str:
    return partition if len(entries) == 1 else f"{partition} and {len(entries) - 1} more"


def _after(fault: RecordedFault, at_ns: int) -> str:
    return f"after {max(0, at_ns - fault.decided_ns) / 1e9:.1f} s"
