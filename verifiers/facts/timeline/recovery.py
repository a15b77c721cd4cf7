"""Whether the cluster recovered within its bound after the last fault was healed."""

from collections.abc import Collection, Iterator, Mapping, Sequence
from operator import attrgetter
from typing import Any

from harness.core.support.grouping import by_key
from harness.journals.run_info import RecoveryInfo
from harness.journals.samples import ReplicaSample, Sample, samples_of
from harness.journals.verdict_sections import RecoveryEntry
from verifiers.facts.timeline.partition_states import CommittedState
from verifiers.facts.timeline.truncation_loops import Replica
from verifiers.run_folder.folder import TopicPartition

_Row = dict[str, Any]
_States = Mapping[TopicPartition, Sequence[CommittedState]]
CAUGHT_UP_S = 30.0
"""How long a replica outside the ISR must keep up with its leader to count as caught up: the
default of replica.lag.time.max.ms."""


def recoveries(
    recovery: RecoveryInfo | None,
    samples: Sequence[Sample],
    looping: Collection[Replica] = (),
    states: _States | None = None,
) -> list[_Row]:
    """Return the rows of the `recoveries` frame."""
    if recovery is None:
        return []
    times = {
        "from_ns": recovery.from_ns,
        "to_ns": recovery.to_ns,
        "bound_ns": round(recovery.bound_s * 1e9),
    }
    if not recovery.whole and not recovery.answered:
        return [{"topic": "", "kind": "unanswered", **times}]
    rows: list[_Row] = [{"topic": "", "kind": None, **times}]
    if not recovery.whole:
        span = (times["from_ns"], times["to_ns"])
        missing = _missing(recovery, samples, span, looping, states or {})
        rows += [{**row, **times} for row in missing]
    return rows


def recovery_in(recovery: RecoveryInfo | None) -> RecoveryEntry | None:
    """Return `timeline.recovery` of verdict.json; None if run.json does not record it."""
    if recovery is None:
        return None
    took_ns = recovery.to_ns - recovery.from_ns
    return {
        "bound_s": recovery.bound_s,
        "took_s": round(took_ns / 1e9, 3),
        "whole": recovery.whole,
    }


def _missing(
    recovery: RecoveryInfo,
    samples: Sequence[Sample],
    span: tuple[int, int],
    looping: Collection[Replica],
    states: _States,
) -> Iterator[_Row]:
    unregistered, left_down = recovery.unregistered, recovery.left_down
    listed: set[int] = set()
    for state in recovery.partitions:
        place = {"topic": state.topic, "partition": state.partition}
        known = {"leader": state.leader, "isr": ",".join(map(str, state.isr))}
        if state.leader is None:
            yield {**place, **known, "kind": "leaderless"}
            continue
        for node in sorted(set(state.replicas) - set(state.isr) - left_down):
            listed.add(node)
            tp = state.topic, state.partition
            outside = _outside_isr(states.get(tp, ()), node, span)
            since_ns = _caught_up_since(samples, tp, state.leader, node, outside)
            caught_up_ns = None if since_ns is None else span[1] - since_ns
            kind = "behind"
            if node in unregistered:
                kind = "unregistered"
            elif caught_up_ns is not None and caught_up_ns >= CAUGHT_UP_S * 1e9:
                kind = "caught-up"
            elif (*tp, node) in looping:
                kind = "truncating"
            yield {**place, **known, "missing": node, "kind": kind, "caught_up_ns": caught_up_ns}
    for node in sorted(unregistered - listed):
        yield {"topic": "", "missing": node, "kind": "unregistered"}


def _outside_isr(
    states: Sequence[CommittedState], node: int, span: tuple[int, int]
) -> tuple[int, int]:
    """Return the part of a span since the replica was last in the ISR.

    A follower that trails its leader can rejoin the ISR, and be removed again, many times.
    """
    in_sync_ns = (each.to_ns for each in states if node in each.isr and each.from_ns <= span[1])
    return max([span[0], *in_sync_ns]), span[1]


def _caught_up_since(
    samples: Sequence[Sample],
    tp: TopicPartition,
    leader: int,
    node: int,
    span: tuple[int, int],
) -> int | None:
    """Return since when a replica has had everything that its leader had one sample earlier.

    The two are sampled one after the other while records arrive, so one round cannot be compared.
    """
    sampled = (
        sample
        for sample in samples_of(ReplicaSample, samples)
        if sample.topic_partition == tp and span[0] <= sample.asked_ns <= span[1]
    )
    since_ns, before = None, None
    for asked_ns, in_round in sorted(by_key(sampled, attrgetter("asked_ns")).items()):
        by_broker = {line.broker: line.log_end for line in in_round}
        if leader not in by_broker or node not in by_broker:
            since_ns, before = None, None
            continue
        holds_all = before is not None and by_broker[node] >= before
        since_ns = (since_ns or asked_ns) if holds_all else None
        before = by_broker[leader]
    return since_ns
