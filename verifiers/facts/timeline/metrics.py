"""How fast leaders, ISRs and replicas reacted to each fault."""

from collections.abc import Iterable, Mapping, Sequence
from itertools import pairwise
from operator import attrgetter

from harness.core.support.grouping import by_key
from harness.journals.faults import RecordedFault
from harness.journals.run_info import TopicInfo
from harness.journals.samples import ReplicaSample, Sample, samples_of
from harness.journals.timeline import PolledState
from harness.journals.verdict_sections import ReactionTimes, ReplicaLag, TimelineSection
from verifiers.facts.timeline.partition_states import Timeline
from verifiers.run_folder.broker_logs import in_utc
from verifiers.run_folder.folder import TopicPartition


def reaction_times(
    timeline: Timeline, faults: Iterable[RecordedFault], topics: Iterable[TopicInfo]
) -> TimelineSection:
    """Return the cluster's reaction times for verdict.json, given the faults in order.

    Times are when the monitor saw a change, up to 0.25 s late. Request faults are left out: their
    victims are all nodes, and they come too often to measure anything between them.

    Returns:
        `faults`, by id: `shrink_s` from the fault's start until all victims had left their ISRs,
        `elect_s` until their partitions had new leaders, and `recover_s` from the heal until all
        ISRs were full; each null if that did not happen before the next fault or the end.
        `changes`: the number of leader and ISR changes. `controllers`: each election, timed by the
        controller's clock. `widest_lag`: the sample furthest behind its partition's longest log.
    """
    history = by_key(timeline.lines, attrgetter("topic", "partition"))
    copies = {topic.name: topic.replication_factor for topic in topics}
    spans = [span for span in faults if span.victims and not span.traits.hits_requests]
    following_ns = [*(span.decided_ns for span in spans[1:]), None]
    return {
        "changes": sum(_changes(lines) for lines in history.values()),
        "controllers": [
            {"at_utc": in_utc(change.at_ms), "node": change.node_id, "epoch": change.epoch}
            for change in (timeline.log.controllers if timeline.log else ())
        ],
        "faults": {
            span.id: _of_fault(span, history, copies, until_ns)
            for span, until_ns in zip(spans, following_ns, strict=False)
        },
        "widest_lag": _widest_lag(timeline.samples),
    }


def _widest_lag(samples: Sequence[Sample]) -> ReplicaLag | None:
    replicas = samples_of(ReplicaSample, samples)
    # Brokers are sampled one after another, so a few milliseconds of writes appear as lag.
    lags = [
        (max(sample.log_end for sample in in_round) - line.log_end, line)
        for in_round in by_key(replicas, attrgetter("asked_ns", "topic", "partition")).values()
        for line in in_round
    ]
    if not lags:
        return None
    records, line = max(lags, key=lambda lag: (lag[0], -lag[1].asked_ns))
    return ReplicaLag(
        records=records,
        broker=line.broker,
        topic=line.topic,
        partition=line.partition,
        at_ns=line.asked_ns,
    )


def _of_fault(
    span: RecordedFault,
    history: Mapping[TopicPartition, Sequence[PolledState]],
    copies: Mapping[str, int],
    until_ns: int | None,
) -> ReactionTimes:
    decided_ns, victims = span.decided_ns, span.victims
    begin_ns = span.end_ns if span.is_healed else None
    shrinks, elections, recoveries = [], [], []
    for tp, lines in history.items():
        before = [line for line in lines if line.time_ns <= decided_ns]
        after = [line for line in lines if line.time_ns > decided_ns]
        if not before:
            continue
        if victims & set(before[-1].isr):
            shrinks.append(_first(line for line in after if not victims & set(line.isr)))
        if before[-1].leader in victims:
            elections.append(_first(line for line in after if line.leader not in (None, *victims)))
        if begin_ns is not None:
            known = [line for line in lines if line.time_ns <= begin_ns][-1]
            later = [known, *(line for line in lines if line.time_ns > begin_ns)]
            full_isr_ns = _first(line for line in later if len(line.isr) >= copies.get(tp[0], 0))
            recoveries.append(None if full_isr_ns is None else max(full_isr_ns, begin_ns))
    return {
        "shrink_s": _latest(shrinks, decided_ns, until_ns),
        "elect_s": _latest(elections, decided_ns, until_ns),
        "recover_s": None if begin_ns is None else _latest(recoveries, begin_ns, until_ns),
    }


def _first(lines: Iterable[PolledState]) -> int | None:
    return next((line.time_ns for line in lines), None)


def _latest(moments: Sequence[int | None], since_ns: int, until_ns: int | None) -> float | None:
    known = [moment for moment in moments if moment is not None]
    if not known or len(known) < len(moments):
        return None
    if until_ns is not None and max(known) > until_ns:
        return None
    return round((max(known) - since_ns) / 1e9, 3)


def _changes(lines: Sequence[PolledState]) -> int:
    states = [(line.leader, line.isr) for line in lines]
    return sum(before != after for before, after in pairwise(states))
