"""The windows of the machine's stalls, CPU pressure and clock steps, and of delayed threads."""

from collections.abc import Iterable, Iterator
from dataclasses import replace
from itertools import pairwise
from operator import attrgetter

from harness.core.hit import DELAYED_S
from harness.core.kafka.membership import SESSIONS
from harness.journals.machine import (
    NORMAL_SLOWDOWN,
    ClockStep,
    CpuPressure,
    MachineEvent,
    MachineStall,
)
from verifiers.facts.causes.groups import membership_of
from verifiers.facts.causes.run_events import RunEvents
from verifiers.facts.causes.window import RECONNECT_NS, CauseWindow, S, fault_window, later
from verifiers.facts.timeline.machine import forward_steps
from verifiers.oracle.causes import Cause

_SHIFT_NS = S // 2
"""The checkers that distrust a shifted clock have a wider margin than this."""


def machine_windows(events: RunEvents) -> Iterator[CauseWindow]:
    machine, origin_ns = events.timeline.machine, events.run.origin_ns
    yield from delays(machine, origin_ns)
    for fault in events.run.thread_delays:
        # At worst, every delay in a node held up the same work.
        delayed_s = max(fault.details("heal").get(DELAYED_S, {}).values(), default=0)
        if delayed_s:
            share = min(1.0, delayed_s * S / (fault.end_ns - fault.decided_ns))
            yield replace(fault_window(events, Cause.THREAD_DELAY, fault, 0), lost_share=share)
    for step in forward_steps(machine):
        if step.by_ns >= _SHIFT_NS:
            yield _window(Cause.CLOCK_SHIFT, step, origin_ns, step.to_ns)
    if membership := membership_of(events.run):
        # The last heartbeat may have been one interval before the stall.
        expires_ns = (membership.session_s - membership.heartbeat_s) * S
        for stall in machine:
            if isinstance(stall, MachineStall) and stall.to_ns - stall.from_ns >= expires_ns:
                to_ns = later(stall.to_ns, round(SESSIONS * membership.session_s * S))
                yield _window(Cause.SESSION_STALL, stall, origin_ns, to_ns)


def delays(events: Iterable[MachineEvent], origin_ns: int) -> list[CauseWindow]:
    """Return the windows in which the machine lost time. None overlap, so they can be added up."""
    waiting = [_delay(event, origin_ns) for event in events]
    waiting.sort(key=attrgetter("from_ns"), reverse=True)
    edges = sorted({at_ns for each in waiting for at_ns in (each.from_ns, each.to_ns)})
    active, pieces = list[CauseWindow](), []
    for from_ns, to_ns in pairwise(edges):
        while waiting and waiting[-1].from_ns <= from_ns:
            active.append(waiting.pop())
        if active := [each for each in active if each.to_ns > from_ns and each.lost_share]:
            worst = max(active, key=attrgetter("lost_share"))
            pieces.append(replace(worst, from_ns=from_ns, to_ns=to_ns))
    return pieces


def lost_ns(events: Iterable[MachineEvent], from_ns: int, to_ns: int) -> float:
    """Return how much of an interval the machine lost."""
    return sum(
        window.lost_share * max(0, min(to_ns, window.to_ns) - max(from_ns, window.from_ns))
        for window in delays(events, 0)
    )


def _delay(event: MachineEvent, origin_ns: int) -> CauseWindow:
    """Timeouts that a stall or a forward step has expired cost a reconnection on top."""
    if isinstance(event, CpuPressure):
        window = _window(Cause.CPU_PRESSURE, event, origin_ns, event.to_ns)
        return replace(
            window, lost_share=1 - NORMAL_SLOWDOWN / max(NORMAL_SLOWDOWN, event.slowdown)
        )
    if isinstance(event, ClockStep):
        # A step back postpones every deadline on the wall clock by its size.
        cost_ns = -event.by_ns if event.by_ns < 0 else min(event.by_ns, RECONNECT_NS)
        window = _window(Cause.CLOCK_STEP, event, origin_ns, later(event.to_ns, cost_ns))
        return replace(window, from_ns=event.to_ns, lost_share=1.0)
    to_ns = later(event.to_ns, min(event.to_ns - event.from_ns, RECONNECT_NS))
    return replace(_window(Cause.MACHINE_STALL, event, origin_ns, to_ns), lost_share=1.0)


def _window(cause: Cause, event: MachineEvent, origin_ns: int, to_ns: int) -> CauseWindow:
    at_ns, what = (
        event.from_ns,
        f"the machine stalled for {(event.to_ns - event.from_ns) / S:.1f} s",
    )
    if isinstance(event, CpuPressure):
        what = f"the machine's CPUs were overloaded by a factor of {event.slowdown:g}"
    elif isinstance(event, ClockStep):
        at_ns, what = event.to_ns, f"the machine's clock stepped by {event.by_ns / S:+.3f} s"
    text = f"{what} at {(at_ns - origin_ns) / S:.1f} s"
    return CauseWindow(
        cause=cause, text=text, at_ns=event.from_ns, from_ns=event.from_ns, to_ns=to_ns
    )
