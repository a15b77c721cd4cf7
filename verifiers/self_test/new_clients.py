"""Sends and reads by added clients, which leave the order of the run's own operations intact."""

from dataclasses import asdict
from typing import Any

from harness.core.op import value_of
from verifiers.self_test.run_contents import Record
from verifiers.self_test.run_copy import RunCopy


def new_record(
    copy: RunCopy,
    sent: str = "",
    *,
    at: Record | None = None,
    sequence: int = 0,
    txn: int | None = None,
) -> Record:
    """Return a record of a new producer that no consumer has read.

    `sent` is the outcome of its send (ok, fail or info), or empty if it was never sent. The send
    has an offset if it was acknowledged or transactional. The record takes the offset of `at`, or
    else follows the end of a partition by `sequence` places.
    """
    contents = copy.contents
    tp = contents.some_partition if at is None else at.topic_partition
    offset = contents.free_offset(tp) + sequence if at is None else at.offset
    record = Record(
        topic=tp[0],
        partition=tp[1],
        offset=offset,
        value=value_of(contents.new_process, sequence),
        process=contents.new_process,
        op=sequence,
        txn=txn,
    )
    if sent:
        has_offset = sent == "ok" or txn is not None
        copy.add(
            "send",
            **{**asdict(record), "offset": offset if has_offset else None},
            type=sent,
            invoke_ns=contents.after_ns,
            complete_ns=contents.after_ns,
            error=None if sent == "ok" else "injected",
        )
    return record


def new_producer_ends_transaction(copy: RunCopy, kind: str, *, number: int = 0) -> int:
    """Add a transaction of the new producer with outcome ok, fail or info, and return its number.

    Transactions take no time and are 1 ns apart. Raises NotInjectable if the run has none.
    """
    copy.contents.require_transactions()
    now_ns = copy.contents.after_ns + number
    copy.add(
        "txn",
        process=copy.contents.new_process,
        txn=number,
        type=kind,
        invoke_ns=now_ns,
        complete_ns=now_ns,
        committing=kind != "fail",
    )
    return number


def add_to_final_read(copy: RunCopy, record: Record) -> None:
    readers = copy.contents.rows("final").numbers("process")
    reader = int(readers[0]) if len(readers) else copy.contents.new_process + 1
    _read(copy, "final", record, process=reader)


def new_consumer_polls(copy: RunCopy, record: Record, **more: Any) -> int:  # noqa: ANN401  (cells)
    """Add a poll of the record by a new consumer, and return the consumer's process number."""
    reader = int(more.pop("process", copy.contents.new_process + 1))
    _read(copy, "poll", record, process=reader, **more)
    return reader


def _read(copy: RunCopy, dataset: str, record: Record, **more: Any) -> None:  # noqa: ANN401  (cells)
    row = {
        "op": 1 << 30,
        "position": 0,
        "topic": record.topic,
        "partition": record.partition,
        "offset": record.offset,
        "value": record.value,
        "time_ns": copy.contents.after_ns,
    }
    copy.add(dataset, **(row | more))
