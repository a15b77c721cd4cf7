"""Injected lost, unseen and dirty records."""

from collections.abc import Sequence
from dataclasses import replace
from itertools import takewhile
from operator import attrgetter, itemgetter

from harness.core.support.grouping import by_key
from verifiers.run_folder.folder import TopicPartition, partition_name
from verifiers.self_test.injection import InjectedChange, injected, injection, violation_of
from verifiers.self_test.new_clients import new_consumer_polls, new_record
from verifiers.self_test.run_contents import AnomalyRow, NotInjectable, Record, RunContents
from verifiers.self_test.run_copy import RunCopy

_MAX_RECORDS = 3


@injection("lost-write")
def lost_write(copy: RunCopy) -> InjectedChange:
    """Remove the last records of a partition from the final read and from all polls.

    A record that consumers still polled would also be a dirty-read, and a gap in the middle of
    their polls would be a skip.
    """
    records = _tail(copy.contents)
    _remove_from_reads(copy, records)
    partition = partition_name(records[0].topic_partition)
    return injected(
        f"the last {len(records)} records of {partition} were never read",
        *(violation_of("lost-write", record, kind=_kind(copy.contents)) for record in records),
        *_torn(copy.contents, records),
    )


@injection("unseen")
def unseen(copy: RunCopy) -> InjectedChange:
    """Remove the last records of a partition, and end the final read before them."""
    records = _tail(copy.contents)
    _remove_from_reads(copy, records)
    tp, reached = records[0].topic_partition, records[0].offset
    copy.edit_end(tp, lambda end: replace(end, reached=reached, complete=False))
    return injected(
        f"the final read of {partition_name(tp)} ended at {reached}",
        *(violation_of("unseen", record) for record in records),
    )


@injection("dirty-read")
def dirty_read(copy: RunCopy) -> InjectedChange:
    """Add a poll, beyond the log end, of a record whose send has an unknown outcome."""
    record = new_record(copy, "info")
    reader = new_consumer_polls(copy, record)
    return injected(
        f"a consumer received {record.name}, which the final read lacks",
        violation_of("dirty-read", record, process=reader),
    )


def _kind(contents: RunContents) -> str | None:
    """Return the kind of a loss at the end of a log that no fault has affected since."""
    if contents.has_disks:
        return "unread"
    return "unexplained" if contents.timeline.states else None


def _tail(contents: RunContents) -> list[Record]:
    """Return the longest run of clean records that ends a partition, at most _MAX_RECORDS."""
    tails = [_clean_tail(contents, tp) for tp in contents.topic_partitions]
    longest = max(tails, key=len, default=[])
    if not longest:
        raise NotInjectable("no partition with a complete final read ends in a clean record")
    return longest[::-1]


def _clean_tail(contents: RunContents, tp: TopicPartition) -> list[Record]:
    """Return the clean records at the end of a partition, last first."""
    cells = contents.rows("final").cells(contents.in_partition("final", tp), "offset", "value")
    values = [
        value for _, _, value in sorted(cells, key=itemgetter(1), reverse=True)[:_MAX_RECORDS]
    ]
    clean = takewhile(contents.by_value.__contains__, values)
    return [contents.by_value[value] for value in clean]


def _remove_from_reads(copy: RunCopy, records: Sequence[Record]) -> None:
    values = [record.value for record in records]
    for dataset in ("final", "poll"):
        copy.drop(dataset, copy.contents.of_value(dataset, values))


def _torn(contents: RunContents, records: Sequence[Record]) -> list[AnomalyRow]:
    """Return a violation for each transaction that loses only some of its records."""
    torn = []
    sends = contents.rows("send")
    removed = {record.value for record in records}
    remaining = set(contents.rows("final").numbers("value").tolist()) - removed
    within = [record for record in records if record.txn is not None]
    for (process, txn), lost in by_key(within, attrgetter("process", "txn")).items():
        same_transaction = sends.among("process", process) & sends.among("txn", txn)
        if remaining.intersection(sends.numbers("value")[same_transaction].tolist()):
            because = "the rest of its transaction is still there"
            torn.append(violation_of("torn-transaction", lost[0], kind="decided", because=because))
    return torn
