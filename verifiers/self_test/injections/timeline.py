"""Injected anomalies in high watermarks, ISR sizes and acknowledgement times."""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from operator import attrgetter

import numpy as np

from harness.core.support.grouping import by_key
from harness.core.version import numbers
from harness.journals.clients import acks_all_processes
from harness.journals.samples import SAMPLES, IsrCountSample, WatermarkSample
from harness.journals.topic_settings import TOPIC_SETTINGS
from verifiers.facts.timeline.builder import MONOTONE_SINCE
from verifiers.facts.timeline.partition_states import CommittedState
from verifiers.facts.timeline.windows import demands, high_watermarks
from verifiers.run_folder.folder import TopicPartition, partition_name
from verifiers.self_test.injection import (
    InjectedChange,
    injected,
    injection,
    violation_at,
    violation_of,
)
from verifiers.self_test.new_clients import new_consumer_polls
from verifiers.self_test.run_contents import NONE, Flags, NotInjectable, RunContents, first_of
from verifiers.self_test.run_copy import RunCopy

_SENDS_BACK = 3
_MARGIN = 1.05


@injection("hw-regression")
def hw_regression(copy: RunCopy) -> InjectedChange:
    """Add a sample with a higher high watermark just before a leader's last sample.

    A later sample would also bound earlier reads.
    """
    _require_monotonic_watermark(copy.contents)
    lacking = "no high watermark sample began after all earlier ones had ended"
    last = first_of(_last_samples(copy.contents), lacking)
    at_ns, offset = last.asked_ns - 1, last.offset
    higher = replace(last, offset=offset + 1, asked_ns=at_ns, answered_ns=at_ns)
    copy.add_lines(SAMPLES, [higher])
    tp = last.topic_partition
    return injected(
        f"the leader of {partition_name(tp)} reported high watermark {offset + 1}, then {offset}",
        violation_at("hw-regression", tp, offset, detail={"was": str(offset + 1)}),
    )


@injection("read-beyond-hw")
def read_beyond_hw(copy: RunCopy) -> InjectedChange:
    """Add a poll of a record before it was committed."""
    contents = copy.contents
    clean = by_key(contents.clean, attrgetter("topic_partition"))
    beyond = (
        (record, bound)
        for bound in contents.timeline_rows["read_limits"]
        for record in clean.get((bound["topic"], bound["partition"]), ())
        if record.offset >= max(bound["high_watermark"], bound["epoch_start"])
        and not contents.has_any(("read-beyond-hw",), record.topic_partition)
    )
    lacking = "no known high watermark bounds the polls"
    record, bound = first_of(beyond, lacking)
    new_consumer_polls(copy, record, time_ns=bound["to_ns"] - 1)
    return injected(
        f"a consumer received {record.name} when the high watermark was {bound['high_watermark']}",
        violation_of(
            "read-beyond-hw", record, detail={"high_watermark": str(bound["high_watermark"])}
        ),
    )


@injection("acked-below-min-isr")
def acked_below_min_isr(copy: RunCopy) -> InjectedChange:
    """Add a sample in which a leader reports too small an ISR while it acknowledges sends.

    If the ISR was never below the contract's minimum, that minimum is raised.
    """
    contents = copy.contents
    producers = acks_all_processes(contents.path)
    if not producers:
        raise NotInjectable("no producer is known to have used acks=all")
    sends = contents.rows("send")
    invoked, completed = sends.numbers("invoke_ns"), sends.numbers("complete_ns")
    acked = sends.among("type", "ok") & sends.among("process", *producers)
    for min_isr, tp, state in _short_isr_states(contents):
        within = (invoked >= state.from_ns) & (completed <= state.to_ns)
        within &= acked & contents.in_partition("send", tp)
        if not within.any():
            continue
        asked_ns = int(np.sort(invoked[within])[-_SENDS_BACK:][0])
        due = within & (invoked >= asked_ns)
        detail = {"leader": str(state.leader), "isr": ",".join(map(str, state.isr))}
        sample = IsrCountSample(
            topic=tp[0],
            partition=tp[1],
            asked_ns=asked_ns,
            answered_ns=asked_ns,
            broker=state.leader or 0,
            count=len(state.isr),
        )
        copy.add_lines(SAMPLES, [sample])
        copy.edit_run(contract={**(contents.run.info.contract or {}), "min_isr": min_isr})
        return injected(
            f"the leader of {partition_name(tp)} reported that {len(state.isr)} of "
            f"{min_isr} replicas were in sync, and then acknowledged {due.sum()} sends",
            *(
                violation_at("acked-below-min-isr", tp, *place, detail=detail)
                for _, *place in sends.cells(due, "offset", "value", "process")
            ),
        )
    raise NotInjectable("no send was acknowledged while an ISR was known to be small")


@injection("unavailable")
def unavailable(copy: RunCopy) -> InjectedChange:
    """Delay a partition's acknowledgements beyond the availability bound.

    If the scenario has no bound, one is set that the unchanged run meets.
    """
    contents = copy.contents
    run, sends = contents.run, contents.rows("send")
    load_ns = run.info.load_ns
    spans = demands(run.decided_faults, run.info.cluster, run.contract, load_ns) if load_ns else []
    acked = sends.among("type", "ok") & (sends.numbers("complete_ns") != NONE)
    placed = sends.numbers("partition") != NONE
    sent = sends.cells(placed, "topic", "partition")
    topic_partitions = sorted({(topic, partition) for _, topic, partition in sent})
    if not spans or not topic_partitions:
        raise NotInjectable("at no time did the faults leave enough brokers under load")
    scenario_bound_s = run.info.available_within_s
    widest_ns = max(_widest_ns(contents, tp, acked, spans) for tp in topic_partitions)
    bound_ns = (
        round(float(scenario_bound_s) * 1e9) if scenario_bound_s else round(widest_ns * _MARGIN) + 1
    )
    begin_ns, end_ns = max(spans, key=lambda span: span[1] - span[0])
    candidates = [tp for tp in topic_partitions if not contents.has_any(("unavailable",), tp)]
    if end_ns - begin_ns <= bound_ns or not candidates:
        raise NotInjectable(
            f"the faults left enough brokers for at most {(end_ns - begin_ns) / 1e9:.1f} s, and "
            f"the bound is {bound_ns / 1e9:.1f} s"
        )
    tp = candidates[0]
    times = sends.numbers("complete_ns")
    late = acked & contents.in_partition("send", tp) & (times >= begin_ns) & (times <= end_ns)
    copy.put("send", late, complete_ns=end_ns + 1)
    if not scenario_bound_s:
        copy.edit_run(available_within_s=bound_ns / 1e9)
    return injected(
        f"nothing was acknowledged in {partition_name(tp)} for {(end_ns - begin_ns) / 1e9:.1f} s",
        violation_at("unavailable", tp),
    )


def _require_monotonic_watermark(contents: RunContents) -> None:
    known = numbers(contents.run.kafka)
    if known and known < MONOTONE_SINCE:
        raise NotInjectable(f"leaders of Kafka {contents.run.kafka} may lower the high watermark")


def _last_samples(contents: RunContents) -> Iterator[WatermarkSample]:
    """Yield the last sample of each partition and epoch, if it began after all others ended."""
    sampled = high_watermarks(contents.timeline)
    by_epoch = by_key(sampled, attrgetter("topic", "partition", "leader_epoch"))
    for (topic, partition, _), samples in by_epoch.items():
        *others, last = sorted(samples, key=lambda sample: sample.asked_ns)
        in_order = all(
            sample.answered_ns < last.asked_ns - 1 and sample.offset <= last.offset
            for sample in others
        )
        if in_order and not contents.has_any(("hw-regression",), (topic, partition)):
            yield last


def _short_isr_states(
    contents: RunContents,
) -> Iterator[tuple[int, TopicPartition, CommittedState]]:
    """Yield min ISR values with the partition states whose ISR is smaller.

    A state is skipped if the next one continues the shortage. The contract's own value comes first.
    """
    contract = contents.run.contract
    sampled = any(isinstance(sample, IsrCountSample) for sample in contents.timeline.samples)
    changed = TOPIC_SETTINGS.read(contents.path)
    wanted = [contract.min_isr]
    if not sampled and not changed:
        # Otherwise a higher minimum could make other sampled intervals violations too.
        wanted += range(contract.min_isr + 1, contract.replication_factor + 1)
    for min_isr in wanted:
        for tp, states in contents.timeline.states.items():
            for state, following in zip(states, [*states[1:], None], strict=True):
                continues = (
                    following is not None
                    and state.joins_next
                    and len(following.isr) < min_isr
                    and (following.leader, following.leader_epoch)
                    == (state.leader, state.leader_epoch)
                )
                small = state.leader is not None and len(state.isr) < min_isr
                if small and not continues and state.from_ns < state.to_ns:
                    yield min_isr, tp, state


def _widest_ns(
    contents: RunContents, tp: TopicPartition, acked: Flags, spans: Sequence[tuple[int, int]]
) -> int:
    """Return a partition's longest time without an acknowledgement within the intervals."""
    times = np.sort(
        contents.rows("send").numbers("complete_ns")[acked & contents.in_partition("send", tp)]
    )
    widest = 0
    for begin_ns, end_ns in spans:
        within = times[(times >= begin_ns) & (times <= end_ns)]
        gaps = np.diff(np.concatenate(([begin_ns], within, [end_ns])))
        widest = max(widest, int(gaps.max()))
    return widest
