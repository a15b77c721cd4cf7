"""The invariants of the controller's changes to a partition. They need no times."""

from collections.abc import Collection, Iterator, Sequence
from itertools import pairwise

from verifiers.facts.causes.run_events import is_unclean
from verifiers.facts.invariants.findings import Findings, Invariant, Violation, change_step
from verifiers.facts.invariants.partition import PartitionHistory
from verifiers.facts.timeline.partition_states import CommittedState


def check_changes(
    history: PartitionHistory,
    fenced: Sequence[Collection[int]],
    findings: Findings,
    *,
    since_ns: int,
    may_be_unclean: bool,
) -> None:
    """`fenced` has the fenced brokers at each state; it is empty under ZooKeeper."""
    last_leader = None
    for number, (before, after) in enumerate(pairwise(history.states), 1):
        last_leader = last_leader if before.leader is None else before.leader
        if not before.joins_next or after.from_ns < since_ns:
            continue
        findings.checked[Invariant.MEMBERSHIP] += 1
        wrong = list(_wrong_members(before, after, fenced[number] if fenced else ()))
        # One record may both remove the last eligible replica and elect the last known leader.
        is_last_known = after.leader == last_leader and not before.isr and len(before.elr) <= 1
        if is_unclean(before, after) and not (may_be_unclean or is_last_known):
            wrong.append(("unclean-election", after.leader or 0))
        for kind, broker in wrong:
            steps = (change_step(before), change_step(after), *history.snapshot(after.from_ns))
            findings.add(
                Violation(
                    invariant=Invariant.MEMBERSHIP,
                    kind=kind,
                    tp=history.tp,
                    broker=broker,
                    epoch=after.leader_epoch,
                    time_ns=after.from_ns,
                    steps=steps,
                )
            )


def _wrong_members(
    before: CommittedState, after: CommittedState, fenced: Collection[int]
) -> Iterator[tuple[str, int]]:
    for broker in after.isr:
        if broker in after.elr:
            yield "in-isr-and-elr", broker
        # Cancelling a reassignment uncleanly puts any old replica into the ISR.
        is_fallback = after.leader is None and after.replicas != before.replicas
        if broker in fenced and broker not in before.isr and not is_fallback:
            yield "fenced-joined", broker
