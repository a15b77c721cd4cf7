"""Injected polls and sends that are out of order."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from itertools import pairwise
from operator import itemgetter
from typing import Any

from harness.core.support.grouping import by_key
from verifiers.checks.polling import RESETS
from verifiers.run_folder.folder import TopicPartition, partition_name
from verifiers.self_test.injection import (
    InjectedChange,
    injected,
    injection,
    violation_at,
    violation_of,
)
from verifiers.self_test.run_contents import NONE, AnomalyRow, Record, RunContents, first_of
from verifiers.self_test.run_copy import RunCopy


@dataclass(frozen=True, slots=True, kw_only=True)
class PolledRecord:
    """A record that a consumer polled. `row` is its index in the poll dataset."""

    row: int
    process: int
    topic_partition: TopicPartition
    op: int
    offset: int
    value: int
    time_ns: int

    @property
    def name(self) -> str:
        return f"{partition_name(self.topic_partition)} @{self.offset}"


Breaks = Sequence[tuple[str, int | None, int]]
"""Events after which a consumer may resume anywhere (RESETS or a rebalance): f, op, time_ns."""

_POLL_ANOMALIES = ("nonmonotonic-poll", "int-nonmonotonic-poll", "poll-skip", "int-poll-skip")


@injection("nonmonotonic-poll")
def nonmonotonic_poll(copy: RunCopy) -> InjectedChange:
    last = _last_polled(copy.contents)
    _poll_again(copy, last, op=last.op + (1 << 30), position=0, time_ns=last.time_ns + 1)
    kind = _kind(copy.contents, last, last.time_ns + 1)
    partition = partition_name(last.topic_partition)
    return injected(
        f"process {last.process} received its last record of {partition} again",
        _violation_at_poll("nonmonotonic-poll", last, kind=kind),
    )


@injection("int-nonmonotonic-poll")
def int_nonmonotonic_poll(copy: RunCopy) -> InjectedChange:
    last = _last_polled(copy.contents)
    polls = copy.contents.rows("poll")
    same_poll = polls.among("process", last.process) & polls.among("op", last.op)
    position = int(polls.numbers("position")[same_poll].max()) + 1
    _poll_again(copy, last, op=last.op, position=position, time_ns=last.time_ns)
    partition = partition_name(last.topic_partition)
    return injected(
        f"process {last.process} received its last record of {partition} twice in a poll",
        _violation_at_poll("int-nonmonotonic-poll", last),
    )


@injection("poll-skip")
def poll_skip(copy: RunCopy) -> InjectedChange:
    lacking = "no consumer received clean records of a partition in two polls"
    return _withheld(copy, "poll-skip", lacking, one_poll=False)


@injection("int-poll-skip")
def int_poll_skip(copy: RunCopy) -> InjectedChange:
    lacking = "no poll returned three clean records of a partition"
    return _withheld(copy, "int-poll-skip", lacking, one_poll=True)


def _withheld(copy: RunCopy, anomaly: str, lacking: str, *, one_poll: bool) -> InjectedChange:
    """Remove a polled record whose two neighbours came in one poll, or in two."""
    candidates = (
        (before, record, after)
        for sequence, breaks in _poll_sequences(copy.contents)
        for before, record, after in zip(sequence, sequence[1:], sequence[2:], strict=False)
        if before.offset + 1 == record.offset == after.offset - 1
        and (before.op == after.op) == one_poll
        and _is_undisturbed(copy.contents, breaks, (before, record, after))
    )
    before, record, after = first_of(candidates, lacking)
    copy.drop_row("poll", record.row)
    between = ", between two others of one poll" if one_poll else ""
    kind = None if one_poll else _kind(copy.contents, before, after.time_ns)
    return injected(
        f"process {record.process} did not receive {record.name}{between}",
        _violation_at_poll(anomaly, after, kind=kind, detail={"skipped": "1"}),
    )


@injection("nonmonotonic-send")
def nonmonotonic_send(copy: RunCopy) -> InjectedChange:
    """Swap two consecutive records of a producer in every dataset."""
    return _reversed(copy, "nonmonotonic-send", in_txn=False)


@injection("int-nonmonotonic-send")
def int_nonmonotonic_send(copy: RunCopy) -> InjectedChange:
    """Swap two consecutive records of a transaction in every dataset."""
    return _reversed(copy, "int-nonmonotonic-send", in_txn=True)


def _reversed(copy: RunCopy, anomaly: str, *, in_txn: bool) -> InjectedChange:
    within = " in one transaction" if in_txn else ""
    lacking = "no producer sent two consecutive clean records to a partition" + within
    first, second = first_of(_neighbours(copy.contents, in_txn=in_txn), lacking)
    for record, other in ((first, second), (second, first)):
        copy.put("send", copy.contents.of_value("send", [record.value]), offset=other.offset)
        for dataset in ("poll", "final"):
            copy.put(dataset, copy.contents.of_value(dataset, [record.value]), value=other.value)
    return injected(
        f"the records of process {first.process} at @{first.offset} and @{second.offset} of "
        f"{partition_name(first.topic_partition)} were swapped",
        violation_of(
            anomaly,
            second,
            offset=first.offset,
            kind="order",
            detail={"after_value": str(first.value), "after_offset": str(second.offset)},
        ),
    )


def _violation_at_poll(anomaly: str, polled: PolledRecord, **more: Any) -> AnomalyRow:  # noqa: ANN401  (as in offence_at)
    return violation_at(
        anomaly, polled.topic_partition, polled.offset, polled.value, polled.process, **more
    )


def _kind(contents: RunContents, before: PolledRecord, until_ns: int) -> str:
    """Return the kind of a jump from a record to one that was polled at a later time."""
    if before.process not in contents.run.notified:
        return "subscribe" if before.process in contents.run.subscribed else "assign"
    events = contents.rows("event")
    own = events.among("f", "rebalance") & events.among("process", before.process)
    own &= contents.in_partition("event", before.topic_partition)
    changes = (row[1:] for row in events.cells(own, "time_ns", "op", "detail"))
    time_ns, op, detail = max((c for c in changes if c[0] <= until_ns), default=(0, 0, ""))
    is_kept = detail == "assigned" and op < before.op and time_ns < before.time_ns
    return "kept" if is_kept else "subscribe"


def _poll_again(
    copy: RunCopy, polled: PolledRecord, *, op: int, position: int, time_ns: int
) -> None:
    again = copy.contents.rows("poll").row(polled.row)
    copy.add("poll", **(again | {"op": op, "position": position, "time_ns": time_ns, "txn": None}))


def _last_polled(contents: RunContents) -> PolledRecord:
    """Return a clean record that was a consumer's last from its partition."""
    ends = (
        sequence[-1]
        for sequence, breaks in _poll_sequences(contents)
        if _is_undisturbed(contents, breaks, sequence[-1:])
    )
    return first_of(ends, "no consumer's last record of a partition is free of anomalies")


def _poll_sequences(contents: RunContents) -> Iterator[tuple[list[PolledRecord], Breaks]]:
    """Yield each consumer's records of each partition in order, and its resets and rebalances.

    Assigned consumers come first. Partitions with a poll anomaly are skipped, and so are
    read_uncommitted consumers, whose polls of undecided transactions do not count, and the
    members of share groups.
    """
    polls, events = contents.rows("poll"), contents.rows("event")
    breaking = events.among("f", "rebalance", *RESETS)
    columns = ("process", "topic", "partition")
    sequences = polls.table.group_by(columns).aggregate([]).select(columns).to_pylist()
    keys = [
        (sequence["process"], (sequence["topic"], sequence["partition"])) for sequence in sequences
    ]
    for process, tp in sorted(
        keys, key=lambda sequence: (sequence[0] in contents.run.subscribed, sequence)
    ):
        if process in contents.run.uncommitted | contents.run.sharing or contents.has_any(
            _POLL_ANOMALIES, tp
        ):
            continue
        chosen = contents.in_partition("poll", tp) & polls.among("process", process)
        cells = polls.cells(chosen, "time_ns", "op", "position", "offset", "value")
        sequence = [
            PolledRecord(
                row=row,
                process=process,
                topic_partition=tp,
                op=op,
                offset=offset,
                value=value,
                time_ns=time_ns,
            )
            for row, time_ns, op, _, offset, value in sorted(cells, key=itemgetter(1, 2, 3))
        ]
        resets = events.cells(breaking & events.among("process", process), "f", "op", "time_ns")
        yield sequence, [(f, op, time_ns) for _, f, op, time_ns in resets]


def _is_undisturbed(contents: RunContents, breaks: Breaks, polled: Sequence[PolledRecord]) -> bool:
    """Return whether polled records are clean, with no reset or rebalance among them.

    A reset counts from the first record until just after the last; a rebalance, within their polls.
    """
    polls = {record.op for record in polled}
    between = range(polled[0].time_ns, polled[-1].time_ns + 2)
    return all(record.value in contents.by_value for record in polled) and not any(
        op in polls if f == "rebalance" else time_ns in between for f, op, time_ns in breaks
    )


def _neighbours(contents: RunContents, *, in_txn: bool) -> Iterator[tuple[Record, Record]]:
    """Yield pairs of clean records that a producer sent consecutively to one partition.

    With `in_txn` both are in one transaction; otherwise neither is transactional.
    """
    sends, events = contents.rows("send"), contents.rows("event")
    unplaced = contents.sent & (sends.numbers("partition") == NONE)
    excluded = {
        *sends.numbers("process")[unplaced].tolist(),
        # These producers were recreated after an error.
        *events.numbers("process")[events.among("f", "error")].tolist(),
        *(row.process for row in contents.found if row.anomaly.endswith("nonmonotonic-send")),
    }
    processes = [process for process in excluded if process is not None]
    undisturbed = contents.sent & ~sends.among("process", *processes)
    cells = sends.cells(undisturbed, "process", "topic", "partition", "op", "value")
    for sequence in by_key(cells, itemgetter(1, 2, 3)).values():
        values = [value for *_, value in sorted(sequence, key=itemgetter(4))]
        pairs = list(pairwise(map(contents.by_value.get, values)))
        middle = len(pairs) // 2
        for first, second in pairs[middle:] + pairs[:middle]:
            if (
                first is not None
                and second is not None
                and first.offset < second.offset
                and first.txn == second.txn
                and (first.txn is not None) == in_txn
            ):
                yield first, second
