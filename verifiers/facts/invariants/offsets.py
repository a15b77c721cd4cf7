"""The invariants that relate the high watermark to the logs of the ISR and the ELR.

Membership is the controller's, from the moment when it appended the change. A leader must count a
replica from before it requests its addition until after its removal is committed, so that interval
lies within the leader's own. A deposed leader cannot commit a change, so the same holds for it.
"""

from collections.abc import Iterator
from itertools import pairwise

from harness.journals.replica_states import READING_NS, ReplicaState
from verifiers.facts.invariants.evidence import Logged
from verifiers.facts.invariants.findings import (
    Findings,
    Invariant,
    Violation,
    change_step,
    reading_step,
)
from verifiers.facts.invariants.partition import PartitionHistory
from verifiers.facts.timeline.partition_states import CommittedState


def check_members(history: PartitionHistory, findings: Findings) -> None:
    """Check that each member of the ISR and the ELR has what was committed before it was read."""
    for before, state in zip([None, *history.states], history.states, strict=False):
        for broker in (*state.isr, *state.elr):
            # The controller must take a broker out of the ELR when it registers after a crash.
            # Until then it cannot be elected from the ELR, although it may have loaded its logs.
            is_excused = history.is_damaged if broker in state.isr else history.is_unregistered
            for reading, time_ns in _readings_during(history, broker, state):
                commit = history.committed(state.leader_epoch, time_ns)
                times_ns = {time_ns, time_ns + reading.error_ns}
                if commit is None or any(is_excused(broker, each) for each in times_ns):
                    continue
                findings.checked[Invariant.COMPLETENESS] += 1
                findings.checked[Invariant.WATERMARK] += broker in state.isr and not reading.isr
                if reading.end < commit.watermark:
                    invariant, kind = _classify(history, before, state, reading)
                    steps = (
                        *map(change_step, filter(None, (before, state))),
                        reading_step(commit),
                        reading_step(reading, time_ns),
                        *history.snapshot(time_ns, commit, reading),
                    )
                    findings.add(
                        Violation(
                            invariant=invariant,
                            kind=kind,
                            tp=history.tp,
                            broker=broker,
                            epoch=state.leader_epoch,
                            time_ns=time_ns,
                            offset=reading.end,
                            steps=steps,
                        )
                    )
                    break


def _readings_during(
    history: PartitionHistory, broker: int, state: CommittedState
) -> Iterator[tuple[ReplicaState, int]]:
    """Yield a replica's values during a state, each with the last time at which both held."""
    for reading in history.since(broker, state.from_ns):
        time_ns = min(reading.last_ns, state.to_ns - READING_NS - reading.error_ns)
        if time_ns < max(reading.first_ns, state.from_ns):
            return
        yield reading, time_ns


def _classify(
    history: PartitionHistory,
    before: CommittedState | None,
    state: CommittedState,
    reading: ReplicaState,
) -> tuple[Invariant, str]:
    if reading.broker not in state.isr:
        return Invariant.COMPLETENESS, "elr"
    at_change = history.committed(state.leader_epoch, state.from_ns)
    if at_change is None or at_change.watermark <= reading.end:
        return Invariant.WATERMARK, "past-isr"
    return (
        Invariant.COMPLETENESS,
        "joined" if before and reading.broker not in before.isr else "isr",
    )


def check_min_isr(history: PartitionHistory, findings: Findings) -> None:
    """Check that a leader's high watermark stays while its own ISR is below its own minimum."""
    # Kafka lowers the minimum to the number of replicas.
    replicas = min((len(state.replicas) for state in history.states), default=0)
    for own in history.readings.values():
        for first, second in pairwise(own):
            is_below = 0 < len(first.isr) < min(first.min_isr, second.min_isr, replicas)
            if not is_below or (first.version, first.isr) != (second.version, second.isr):
                continue
            findings.checked[Invariant.WATERMARK] += 1
            if second.watermark > first.watermark:
                findings.add(
                    Violation(
                        invariant=Invariant.WATERMARK,
                        kind="below-min-isr",
                        tp=history.tp,
                        broker=first.broker,
                        epoch=first.epoch,
                        time_ns=second.first_ns,
                        offset=first.watermark,
                        steps=(
                            reading_step(first, first.last_ns),
                            reading_step(second),
                            *history.snapshot(second.first_ns, first),
                        ),
                    )
                )


def check_truncations(history: PartitionHistory, cuts: list[Logged], findings: Findings) -> None:
    """Check that a broker's own truncations keep the committed records that it had.

    It is known to have those that were committed while it was in the ISR or the ELR. Above them it
    may have other records. Its own high watermark proves nothing: a follower of Kafka 2.8 adopts
    its leader's before it truncates a diverged log.
    """
    previous_ns: dict[int, int] = {}
    for cut in cuts:
        broker, reading = cut.broker, history.before(cut.broker, cut.after_ns)
        is_current = reading is not None and reading.last_ns > previous_ns.get(broker, 0)
        previous_ns[broker] = cut.by_ns
        own = (s for s in history.states_before(cut.by_ns) if broker in (*s.isr, *s.elr))
        member = next((state for state in own if state.from_ns <= cut.after_ns), None)
        if not (reading and is_current and member) or history.is_damaged(broker, cut.by_ns):
            continue
        latest = next(history.states_before(cut.by_ns))
        epoch = latest.leader_epoch
        commit = history.committed(epoch, cut.after_ns)
        if commit is None or history.lineage(member.leader_epoch) != history.lineage(epoch):
            continue
        findings.checked[Invariant.TRUNCATION] += 1
        as_member = history.committed(epoch, min(member.to_ns, cut.after_ns))
        had = min(reading.end, as_member.watermark if as_member else 0)
        if max(cut.offset, reading.start) < had:
            steps = (
                change_step(member),
                change_step(latest),
                reading_step(commit),
                reading_step(reading),
                cut.step(f"truncates its log to {cut.offset:,}"),
                *history.snapshot(cut.after_ns, commit, reading),
            )
            findings.add(
                Violation(
                    invariant=Invariant.TRUNCATION,
                    kind="truncated",
                    tp=history.tp,
                    broker=broker,
                    epoch=epoch,
                    time_ns=cut.by_ns,
                    offset=cut.offset,
                    steps=steps,
                )
            )
