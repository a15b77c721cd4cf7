"""Injected duplicate, unexpected and corrupt records."""

from collections import defaultdict
from dataclasses import replace

from verifiers.self_test.injection import InjectedChange, injected, injection, violation_of
from verifiers.self_test.new_clients import (
    add_to_final_read,
    new_consumer_polls,
    new_producer_ends_transaction,
    new_record,
)
from verifiers.self_test.run_contents import AnomalyRow, Record, RunContents, first_of
from verifiers.self_test.run_copy import RunCopy


@injection("duplicate")
def duplicate(copy: RunCopy) -> InjectedChange:
    """Append a second copy of a record to the log, as a retry would.

    It is its producer's last record, so that the copy is not also out of order.
    """
    record = _last_of_producer(copy.contents)
    offset = copy.contents.free_offset(record.topic_partition)
    add_to_final_read(copy, replace(record, offset=offset))
    return injected(
        f"{record.name} is also at @{offset}",
        violation_of("duplicate", record, kind="log", detail={"last_offset": str(offset)}),
    )


@injection("inconsistent-offsets")
def acknowledged_twice(copy: RunCopy) -> InjectedChange:
    record = copy.contents.some_clean
    other = new_record(copy, "ok", at=record)
    because = "an acknowledged record whose offset shows another one is lost"
    return injected(
        f"{record.name} was acknowledged to two producers",
        _conflict(record, other, "acks"),
        violation_of(
            "lost-write",
            other,
            because=because,
            # It was sent after everything else, and nothing has happened since.
            kind="unexplained" if copy.contents.timeline.states else None,
        ),
    )


@injection("inconsistent-offsets", "reads")
def read_twice(copy: RunCopy) -> InjectedChange:
    record = copy.contents.some_clean
    other = new_record(copy, "info", at=record)
    add_to_final_read(copy, other)
    return injected(f"{record.name} was read with two values", _conflict(record, other, "reads"))


@injection("phantom")
def phantom(copy: RunCopy) -> InjectedChange:
    record = new_record(copy)
    add_to_final_read(copy, record)
    return injected(
        f"{record.name} holds a record that no producer sent",
        violation_of("phantom", record, process=None),
    )


@injection("corrupt-record")
def corrupt_record(copy: RunCopy) -> InjectedChange:
    contents = copy.contents
    record = contents.some_clean
    dataset = "poll" if contents.of_value("poll", [record.value]).any() else "final"
    chosen = contents.of_value(dataset, [record.value])
    chosen[int(chosen.argmax()) + 1 :] = False
    copy.put(dataset, chosen, problem="checksum")
    reader = int(contents.rows(dataset).numbers("process")[chosen][0])
    return injected(
        f"{record.name} was read with a wrong checksum",
        violation_of("corrupt-record", record, process=reader, kind="checksum"),
    )


@injection("G1a")
def failed_and_read(copy: RunCopy) -> InjectedChange:
    record = new_record(copy, "fail")
    add_to_final_read(copy, record)
    return _aborted(record, None, "a record whose send had failed was read")


@injection("G1a", "read_committed")
def aborted_and_read(copy: RunCopy) -> InjectedChange:
    record = _sent_and_aborted(copy)
    add_to_final_read(copy, record)
    what = "a record of an aborted transaction is in the final read"
    return _aborted(record, "read_committed", what)


@injection("G1a", "read_uncommitted")
def aborted_and_polled(copy: RunCopy) -> InjectedChange:
    copy.contents.require_transactions()
    readers = sorted(copy.contents.run.uncommitted)
    reader = first_of(readers, "no consumer used isolation.level=read_uncommitted")
    record = _sent_and_aborted(copy)
    new_consumer_polls(copy, record, process=reader)
    what = "a read_uncommitted consumer received a record of an aborted transaction"
    return _aborted(record, "read_uncommitted", what)


def _sent_and_aborted(copy: RunCopy) -> Record:
    number = new_producer_ends_transaction(copy, "fail")
    return new_record(copy, "fail", txn=number)


def _aborted(record: Record, kind: str | None, what: str) -> InjectedChange:
    return injected(f"{what}: {record.name}", violation_of("G1a", record, kind=kind))


def _conflict(record: Record, other: Record, kind: str) -> AnomalyRow:
    # The values of a new process are higher than those of all others.
    detail = {"other_value": str(record.value)}
    return violation_of("inconsistent-offsets", other, kind=kind, detail=detail)


def _last_of_producer(contents: RunContents) -> Record:
    """Return a clean record that was its producer's last send to its partition."""
    last: dict[tuple[int, int | None], int] = defaultdict(lambda: -1)
    cells = contents.rows("send").cells(contents.sent, "process", "partition", "op")
    for _, process, partition, op in cells:
        last[process, partition] = max(last[process, partition], op)
    candidates = (
        record
        for record in reversed(contents.clean)
        # A send of unknown partition may have gone to any.
        if record.op == last[record.process, record.partition] > last[record.process, None]
    )
    return first_of(candidates, "no producer's last record is free of anomalies")
