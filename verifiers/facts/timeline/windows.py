"""The intervals in which the ISR was too small, reads were bounded, or writes had to succeed."""

from collections.abc import Mapping, Sequence
from itertools import pairwise
from operator import attrgetter
from typing import Any

from harness.core.app.model import INPUTS_PAUSED
from harness.core.contract import Contract
from harness.core.support.grouping import by_key
from harness.journals.faults import RecordedFault
from harness.journals.run_info import ClusterInfo
from harness.journals.samples import IsrCountSample, WatermarkSample, samples_of
from verifiers.facts.timeline.partition_states import CommittedState, Timeline
from verifiers.run_folder.folder import TopicPartition

_Row = dict[str, Any]

EpochStarts = Mapping[TopicPartition, Sequence[tuple[int, int]]]
"""Leader epochs of partitions, and the offsets at which they begin."""


def shortages(timeline: Timeline, min_isr: int) -> list[_Row]:
    """Return `small_isr_windows`, without `producers`: when an ISR was certainly too small.

    An interval starts when the leader itself reports the small ISR, in agreement with the committed
    state, since a leader cannot act on metadata that it has not received. It ends before the next
    state with a large enough ISR or another leader is appended.
    """
    # A leader counts itself, so a broker that reports 0 does not lead yet, and the previous leader
    # may still acknowledge with all its replicas.
    few = (
        each for each in samples_of(IsrCountSample, timeline.samples) if 0 < each.count < min_isr
    )
    # Later samples within the same interval add nothing.
    first: dict[tuple[str, int, int], _Row] = {}
    for sample in sorted(few, key=lambda sample: sample.answered_ns):
        tp, leader = sample.topic_partition, sample.broker
        asked_ns, answered_ns = sample.asked_ns, sample.answered_ns
        states = timeline.states.get(tp, ())
        for number, state in enumerate(states):
            if (
                state.from_ns <= asked_ns
                and answered_ns <= state.to_ns
                and state.leader == leader
                and len(state.isr) < min_isr
            ):
                to_ns = _shortage_end_ns(states, number, min_isr)
                shortage = {
                    "topic": tp[0],
                    "partition": tp[1],
                    "from_ns": answered_ns,
                    "to_ns": to_ns,
                    "leader": leader,
                    "isr": ",".join(map(str, state.isr)),
                }
                first.setdefault((*tp, to_ns), shortage)
    return list(first.values())


def _shortage_end_ns(states: Sequence[CommittedState], number: int, min_isr: int) -> int:
    """Return until when the ISR certainly stayed too small under one leader."""
    state = states[number]
    while state.joins_next and number + 1 < len(states):
        number += 1
        following = states[number]
        same = (following.leader, following.leader_epoch) == (state.leader, state.leader_epoch)
        if not same or len(following.isr) >= min_isr:
            break
        state = following
    return state.to_ns


def high_watermarks(timeline: Timeline) -> list[WatermarkSample]:
    """Return the high watermark samples whose leader epoch is known, in order."""
    sampled = samples_of(WatermarkSample, timeline.samples)
    return [sample for sample in sampled if sample.leader_epoch is not None]


def ceilings(timeline: Timeline, starts: EpochStarts) -> list[_Row]:
    """Return `read_limits`: the highest readable offset between consecutive samples.

    The high watermark never falls within a leader epoch, so a sample bounds all earlier reads in
    that epoch. Each interval is limited to the time when the epoch was certainly the latest,
    because a deposed leader keeps responding with stale data. A deposed leader may also have a
    higher high watermark than its successor, so only records of the epoch itself are bounded.

    An epoch that is missing from `starts` has no records or is unknown, and bounds nothing.
    """
    sampled = by_key(high_watermarks(timeline), attrgetter("topic", "partition", "leader_epoch"))
    intervals = {tp: _epoch_intervals(states) for tp, states in timeline.states.items()}
    first_offsets = {tp: dict(own) for tp, own in starts.items()}
    rows: list[_Row] = []
    for (topic, partition, epoch), samples in sampled.items():
        interval = intervals.get((topic, partition), {}).get(epoch)
        start = first_offsets.get((topic, partition), {}).get(epoch)
        if interval is None or start is None:
            continue
        ordered = sorted(samples, key=lambda sample: sample.asked_ns)
        begins = [0, *(sample.asked_ns for sample in ordered)]
        lowest: tuple[int, int] | None = None
        # The high watermark of a sample bounds every earlier read.
        for begin_ns, sample in reversed(list(zip(begins, ordered, strict=False))):
            offset, asked_ns = sample.offset, sample.asked_ns
            if lowest is None or offset <= lowest[0]:
                lowest = (offset, asked_ns)
            from_ns, to_ns = max(begin_ns, interval[0]), min(asked_ns, interval[1])
            if from_ns < to_ns:
                rows.append(
                    {
                        "topic": topic,
                        "partition": partition,
                        "from_ns": from_ns,
                        "to_ns": to_ns,
                        "high_watermark": lowest[0],
                        "leader_epoch": epoch,
                        "epoch_start": start,
                        "asked_ns": lowest[1],
                    }
                )
    return rows


def _epoch_intervals(states: Sequence[CommittedState]) -> dict[int, tuple[int, int]]:
    """Return the interval in which each epoch was certainly the latest."""
    intervals: dict[int, tuple[int, int]] = {}
    newer_ns: int | None = None
    for epoch, own in sorted(by_key(states, attrgetter("leader_epoch")).items(), reverse=True):
        intervals[epoch] = own[0].from_ns, states[-1].to_ns if newer_ns is None else newer_ns
        begun_ns = min(state.after_ns for state in own)
        newer_ns = begun_ns if newer_ns is None else min(newer_ns, begun_ns)
    return intervals


def demands(
    faults: Sequence[RecordedFault],
    cluster: ClusterInfo,
    contract: Contract,
    load_ns: tuple[int, int],
) -> list[tuple[int, int]]:
    """Return the intervals of the load in which the faults leave every partition writable.

    That needs min.insync.replicas of each partition's replicas, and a majority of the controllers.
    A victim counts as down from the fault's start until its heal, whatever the fault does.
    """
    points = sorted({*load_ns, *(t for fault in faults for t in (fault.decided_ns, fault.end_ns))})
    intervals: list[tuple[int, int]] = []
    for begin_ns, end_ns in pairwise(points):
        if not load_ns[0] <= begin_ns < end_ns <= load_ns[1]:
            continue
        active = [f for f in faults if f.decided_ns < end_ns and begin_ns < f.end_ns]
        hit = frozenset[int]().union(*(f.victims for f in active))
        # A broker with a stalled thread keeps its session, so no other takes over its roles.
        is_stalled = any(f.traits.hits_code and not f.traits.stops_process for f in active)
        is_idle = any(INPUTS_PAUSED in f.details("inject") for f in active)
        if _is_enough(hit, cluster, contract) and not (is_stalled or is_idle):
            if intervals and intervals[-1][1] == begin_ns:
                intervals[-1] = (intervals[-1][0], end_ns)
            else:
                intervals.append((begin_ns, end_ns))
    return intervals


def _is_enough(hit: frozenset[int], cluster: ClusterInfo, contract: Contract) -> bool:
    brokers = {
        *cluster.broker_ids,
        *range(cluster.brokers + 1, cluster.brokers + cluster.spare_brokers + 1),
    }
    if len(hit & brokers) > contract.replication_factor - max(1, contract.min_isr):
        return False
    if cluster.uses_zookeeper:
        return hit <= brokers
    electors = cluster.voter_ids
    return len(hit.intersection(electors)) <= (len(electors) - 1) // 2
