"""The transactions, sends and events of the clients, from the sealed history."""

from bisect import bisect_left, bisect_right
from collections.abc import Iterator
from operator import attrgetter, itemgetter
from typing import Any, NamedTuple

import pyarrow.compute as pc

from harness.core.support.grouping import by_key
from harness.journals.verdict import ViolationExample
from verifiers.catalogue.datasets import read_rows
from verifiers.catalogue.evidence import (
    SECOND_NS,
    Event,
    Place,
    RunEvidence,
    in_order,
    number,
    once,
    sender,
)

_UNSETTLED_NS = 120 * SECOND_NS
"""The default transaction timeout, plus the longest default interval of aborting expired ones."""
_NUMBER, _BEGIN = attrgetter("number"), attrgetter("from_ns")


class Transaction(NamedTuple):
    """A transaction, on the harness's clock.

    Its markers were written by `settled_ns`, the end of the client's next committed transaction.
    Without one, it is the time by which a coordinator would have aborted it.
    """

    process: int
    number: int
    from_ns: int
    to_ns: int
    settled_ns: int


def transaction_of(evidence: RunEvidence, violation: ViolationExample) -> Transaction | None:
    """Return the transaction that a violation names, that sent its record, or that it ended."""
    if (txn := number(violation, "txn")) is not None:
        return numbered_transaction(evidence, sender(violation), txn)
    return transaction_at(
        evidence, sender(violation), number(violation, "invoke_ns") or violation.time_ns
    )


def transaction_at(
    evidence: RunEvidence, process: int | None, at_ns: int | None
) -> Transaction | None:
    """Return the last transaction that a client began by a time."""
    transactions = _transactions(evidence, process)
    begun = 0 if at_ns is None else bisect_right(transactions, at_ns, key=_BEGIN)
    return transactions[begun - 1] if begun else None


def numbered_transaction(
    evidence: RunEvidence, process: int | None, txn: int
) -> Transaction | None:
    transactions = _transactions(evidence, process)
    position = bisect_left(transactions, txn, key=_NUMBER)
    return next(
        (each for each in transactions[position : position + 1] if each.number == txn), None
    )


@once
def _transactions(evidence: RunEvidence, process: int | None) -> list[Transaction]:
    if process is None:
        return []
    columns = ("process", "txn", "type", "invoke_ns", "complete_ns")
    batches = read_rows(evidence.run.path, "history/txn", columns, pc.field("process") == process)
    rows = [row for batch in batches for row in batch.to_pylist()]
    transactions, next_commit_ns = [], None
    for row in sorted(rows, key=lambda row: -row["txn"]):
        to_ns = row["complete_ns"]
        settled_ns = next_commit_ns or to_ns + _UNSETTLED_NS
        transactions.append(Transaction(process, row["txn"], row["invoke_ns"], to_ns, settled_ns))
        if row["type"] == "ok":
            next_commit_ns = to_ns
    return transactions[::-1]


def acknowledged_offsets(evidence: RunEvidence, process: int, place: Place) -> Iterator[int]:
    """Yield the offsets at which a client's sends to a partition were acknowledged."""
    columns = ("process", "topic", "partition", "offset")
    wanted = (
        (pc.field("process") == process)
        & (pc.field("topic") == place[0])
        & (pc.field("partition") == place[1])
        & (pc.field("offset") >= 0)
    )
    for batch in read_rows(evidence.run.path, "history/send", columns, wanted):
        yield from batch["offset"].to_pylist()


def failed_sends(evidence: RunEvidence, process: int | None, error: str) -> list[Event]:
    """Return a client's sends whose error contains a text.

    Each event lasts from the invocation to the completion, and has the partition as its text.
    """
    return _failed_sends(evidence, error).get(process, [])


@once
def _failed_sends(evidence: RunEvidence, error: str) -> dict[int | None, list[Event]]:
    columns = ("process", "error", "topic", "partition", "invoke_ns", "complete_ns")
    wanted = pc.match_substring(pc.field("error").cast("string"), error)
    batches = read_rows(evidence.run.path, "history/send", columns, wanted)
    rows = (row for batch in batches for row in batch.to_pylist())
    return {
        process: in_order(
            Event(
                at_ns=row["complete_ns"],
                margin_ns=row["complete_ns"] - (row["invoke_ns"] or row["complete_ns"]),
                text="" if row["partition"] is None else f"{row['topic']}-{row['partition']}",
            )
            for row in of_process
        )
        for process, of_process in by_key(rows, itemgetter("process")).items()
    }


def events_in(evidence: RunEvidence, place: Place, *kinds: str) -> list[dict[str, Any]]:
    """Return the clients' events of these kinds in a partition, in time order."""
    is_own = (pc.field("topic") == place[0]) & (pc.field("partition") == place[1])
    columns = ("process", "f", "topic", "partition", "offset", "time_ns", "detail")
    is_wanted = is_own & pc.field("f").isin(kinds)
    batches = read_rows(evidence.run.path, "history/event", columns, is_wanted)
    return sorted((row for each in batches for row in each.to_pylist()), key=itemgetter("time_ns"))
