"""The invariants of the cleaner and of DeleteRecords."""

from collections.abc import Callable, Sequence
from itertools import takewhile

from harness.journals.log_starts import LogStart
from harness.journals.replica_states import READING_NS, ReplicaState
from verifiers.facts.causes.window import states_during
from verifiers.facts.invariants.evidence import Logged
from verifiers.facts.invariants.findings import Findings, Invariant, Violation, reading_step
from verifiers.facts.invariants.partition import PartitionHistory

_CLEANER_START_NS = 5_000_000_000
"""The cleaner chooses its range at most this long before it logs it."""
_SAME_PROCESS_NS = 1_000_000_000
"""No JVM restarts and loads its logs within this time."""


def check_cleaner(history: PartitionHistory, passes: Sequence[Logged], findings: Findings) -> None:
    """Check that the range of each pass ends at or below the replica's high watermark."""
    for each in passes:
        around = []
        for reading in history.since(each.broker, each.after_ns - _CLEANER_START_NS):
            around.append(reading)
            if reading.last_ns >= each.by_ns:
                break
        if not around or around[-1].last_ns < each.by_ns or _is_later(around[-1], each.by_ns):
            continue
        # Under a new leader, a follower's high watermark can fall.
        if around[0].epoch != around[-1].epoch or around[0].reached_ns > each.after_ns:
            continue
        findings.checked[Invariant.REMOVAL] += 1
        if each.offset > max(reading.watermark for reading in around):
            later = around[-1]
            steps = (
                each.step(f"compacts its log up to offset {each.offset:,}"),
                reading_step(later, later.last_ns),
                *history.snapshot(each.by_ns, later),
            )
            findings.add(
                Violation(
                    invariant=Invariant.REMOVAL,
                    kind="cleaner",
                    tp=history.tp,
                    broker=each.broker,
                    epoch=later.epoch,
                    time_ns=each.by_ns,
                    offset=later.watermark,
                    steps=steps,
                )
            )


def check_deletions(
    history: PartitionHistory,
    confirmed: Sequence[LogStart],
    stayed_alive: Callable[[int, int, int], bool],
    findings: Findings,
) -> None:
    """Check that each replica that the leader knew to be alive had moved its log start offset.

    `stayed_alive` tells whether a broker was certainly not fenced between two times.
    """
    for request in confirmed:
        states = states_during(history.states, request.asked_ns, request.answered_ns)
        if len({(state.leader_epoch, state.replicas) for state in states}) != 1:
            continue
        for broker in states[0].replicas:
            reading = next(history.since(broker, request.answered_ns), None)
            if reading is None or _is_later(reading, request.answered_ns):
                continue
            time_ns = max(reading.first_ns, request.answered_ns)
            joined_ns = _known_alive_ns(history, broker, states[0].leader_epoch, request.asked_ns)
            read_ns = time_ns + READING_NS + reading.error_ns
            if joined_ns is None or not stayed_alive(broker, joined_ns, read_ns):
                continue
            findings.checked[Invariant.REMOVAL] += 1
            if reading.start < request.offset:
                text = f"DeleteRecords up to offset {request.offset:,} is acknowledged"
                steps = (
                    (request.answered_ns, "client", text),
                    reading_step(reading, time_ns),
                    *history.snapshot(time_ns, reading),
                )
                findings.add(
                    Violation(
                        invariant=Invariant.REMOVAL,
                        kind="delete-records",
                        tp=history.tp,
                        broker=broker,
                        epoch=reading.epoch,
                        time_ns=time_ns,
                        offset=reading.start,
                        steps=steps,
                    )
                )


def _is_later(reading: ReplicaState, time_ns: int) -> bool:
    """Return whether a reading may come from a later process than the one at a time."""
    return reading.first_ns + reading.error_ns > time_ns + _SAME_PROCESS_NS


def _known_alive_ns(history: PartitionHistory, broker: int, epoch: int, by_ns: int) -> int | None:
    """Return when a broker was last in the ISR of an epoch, unless another leader may respond."""
    latest = filter(None, (history.before(each, by_ns) for each in history.readings))
    if {reading.epoch for reading in latest if reading.isr} != {epoch}:
        return None
    for state in takewhile(lambda s: s.leader_epoch >= epoch, history.states_before(by_ns)):
        if state.leader_epoch == epoch and broker in state.isr and state.from_ns <= by_ns:
            return min(state.to_ns, by_ns) - _SAME_PROCESS_NS
    return None
