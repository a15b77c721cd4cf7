"""Injected torn transactions, early reads and fenced commits."""

from verifiers.run_folder.folder import partition_name
from verifiers.self_test.injection import InjectedChange, injected, injection, violation_of
from verifiers.self_test.new_clients import (
    add_to_final_read,
    new_consumer_polls,
    new_producer_ends_transaction,
    new_record,
)
from verifiers.self_test.run_contents import AnomalyRow, first_of
from verifiers.self_test.run_copy import RunCopy


@injection("torn-transaction")
def torn_transaction(copy: RunCopy) -> InjectedChange:
    """Add a transaction with an unknown outcome, and one of its two records to the final read.

    If the transaction were committed, the missing record would also be a lost write.
    """
    number = new_producer_ends_transaction(copy, "info")
    first, second = (new_record(copy, "info", sequence=at, txn=number) for at in (0, 1))
    add_to_final_read(copy, first)
    return injected(
        f"the final read has {first.name} but not @{second.offset} of the same transaction",
        violation_of(
            "torn-transaction",
            second,
            kind="decided",
            detail={"type": "info", "found": "1", "lacking": "1"},
        ),
    )


@injection("precommitted-read")
def precommitted_read(copy: RunCopy) -> InjectedChange:
    number = new_producer_ends_transaction(copy, "ok")
    record = new_record(copy, "ok", txn=number)
    add_to_final_read(copy, record)
    new_consumer_polls(copy, record, process=copy.contents.new_process, txn=number)
    return injected(
        f"a transaction read its own record, {record.name}",
        violation_of(
            "precommitted-read",
            record,
            kind="read_committed",
            detail={"txn": str(number), "records": "1"},
        ),
    )


@injection("G1c")
def circular_read(copy: RunCopy) -> InjectedChange:
    """Add two transactions that each read the other's record."""
    return _cycle(copy, "G1c", readers=(1, 0))


@injection("G1c-realtime")
def circular_read_realtime(copy: RunCopy) -> InjectedChange:
    """Add a transaction that reads a record of one that began after it ended."""
    return _cycle(copy, "G1c-realtime", readers=(None, 0))


def _cycle(copy: RunCopy, anomaly: str, readers: tuple[int | None, int]) -> InjectedChange:
    """Add two transactions with one record each; `readers` says which one reads each record."""
    numbers = [new_producer_ends_transaction(copy, "ok", number=number) for number in (0, 1)]
    records = [new_record(copy, "ok", sequence=number, txn=number) for number in numbers]
    for number, record, reader in zip(numbers, records, readers, strict=True):
        add_to_final_read(copy, record)
        if reader is not None:
            new_consumer_polls(copy, record, process=record.process, op=number, txn=reader)
    first = records[readers.index(None) + 1 if None in readers else 0]
    return injected(
        f"two transactions of process {first.process} form a read cycle in "
        f"{partition_name(first.topic_partition)}",
        violation_of(anomaly, first, detail={"transactions": "2"}),
    )


@injection("zombie-commit")
def zombie_commit(copy: RunCopy) -> InjectedChange:
    """Record a takeover by another client just before a transaction's commit."""
    contents = copy.contents
    contents.require_transactions()
    txns, events = contents.rows("txn"), contents.rows("event")
    takeovers = events.cells(events.among("f", "takeover"), "process", "op")
    taken = {(process, number) for _, process, number in takeovers}
    committed = txns.cells(txns.among("type", "ok"), "process", "txn", "complete_ns")
    candidates = (
        (process, number, committed_ns)
        for _, process, number, committed_ns in committed
        if (process, number) not in taken and number is not None
    )
    process, number, committed_ns = first_of(candidates, "no transaction was committed")
    copy.add("event", process=process, op=number, f="takeover", time_ns=committed_ns - 1)
    return injected(
        f"process {process} committed transaction {number} after it was fenced",
        AnomalyRow(anomaly="zombie-commit", process=process, detail={"txn": str(number)}),
    )
