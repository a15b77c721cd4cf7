"""Transactions that ended with the wrong outcome, or never."""

import re

from harness.core.version import numbers
from harness.journals.faults import FOR_EVER_NS
from harness.journals.verdict import ViolationExample
from verifiers.catalogue.batches import leader_log, replica_log, written_ns
from verifiers.catalogue.defect import Sign
from verifiers.catalogue.evidence import (
    RESPONSE_NS,
    SECOND_NS,
    Event,
    Place,
    RunEvidence,
    between,
    first,
    in_order,
    number,
    once,
    place_of,
    shortly_before,
)
from verifiers.catalogue.history import (
    Transaction,
    numbered_transaction,
    transaction_at,
    transaction_of,
)
from verifiers.catalogue.logs import logged, logged_about
from verifiers.facts.timeline import late_requests
from verifiers.facts.timeline.late_requests import delivered_late, sender_of, stalls

_FIRST_TRANSACTION_VERSION_2 = (4, 0)
_SKIPPED_MARKER = "Couldn't find leader endpoint for partitions"
_REJECTED_END = "but received transaction marker result to send"
_LAST_EPOCH = 32767
_NO_NEXT_ID = f", nextProducerId=-1, producerEpoch={_LAST_EPOCH}, "
_RETRANSMISSION_NS = 120 * SECOND_NS
"""The longest interval between two retransmissions of TCP."""
_UNANSWERED_NS = 30 * SECOND_NS
"""How long a broker may take for a request whose response the proxy did not see."""


def broken_transaction(sign: Sign) -> dict[str, Sign]:
    """Return the signs of a transaction that ended wrongly, including reads before its abort."""

    def was_aborted(evidence: RunEvidence, violation: ViolationExample) -> Event | None:
        log = leader_log(evidence, place_of(violation))
        # An acknowledged record that was aborted is a lost write. Any other is still on disk.
        is_aborted = (violation.topic, violation.value) in _aborted(evidence) or (
            violation.detail.get("send_type") == "info" and log and log.batch_at(violation.offset)
        )
        return sign(evidence, violation) if is_aborted else None

    direct = "G1a", "lost-write(aborted)", "torn-transaction(decided)", "wrong-transaction-marker"
    return {
        **dict.fromkeys(direct, sign),
        "dirty-read": was_aborted,
    }


@once
def _aborted(evidence: RunEvidence) -> set[tuple[str | None, int | None]]:
    return {(each.topic, each.value) for each in evidence.violations("lost-write", "aborted")}


def marker_was_skipped(evidence: RunEvidence, violation: ViolationExample) -> Event | None:
    """The coordinator skipped this partition when it ended this transaction."""
    txn = transaction_of(evidence, violation)
    if txn is None:
        return None
    lines = _about_transactor(evidence, _SKIPPED_MARKER, place_of(violation), txn.process)
    return first(between(lines, txn.from_ns, txn.settled_ns))


def last_marker_was_skipped(evidence: RunEvidence, violation: ViolationExample) -> Event | None:
    """It skipped this partition for this transactional id after the open batch was written."""
    name, place = violation.detail.get("transactional_id"), place_of(violation)
    log = replica_log(evidence, place, number(violation, "broker"))
    opened_ns = written_ns(evidence, log.batch_at(violation.offset) if log else None)
    if name is None or opened_ns is None:
        return None
    lines = between(logged_about(evidence, _SKIPPED_MARKER, place), opened_ns, FOR_EVER_NS)
    return first(line for line in lines if re.search(rf" {re.escape(name)}(?![\w-])", line.text))


def end_txn_was_late(evidence: RunEvidence, violation: ViolationExample) -> Event | None:
    txn = transaction_of(evidence, violation)
    return None if txn is None else _late_end_txn(evidence, txn)


def late_end_txn_committed_offsets(
    evidence: RunEvidence, violation: ViolationExample
) -> Event | None:
    """The transaction that last polled this record was committed, although its client aborted."""
    txn = transaction_at(evidence, violation.process, violation.time_ns)
    return None if txn is None else _late_end_txn(evidence, txn)


def end_txn_failed_after_late_one(
    evidence: RunEvidence, violation: ViolationExample
) -> Event | None:
    is_wrong_state = violation.detail.get("error") == "INVALID_TXN_STATE"
    return end_txn_was_late(evidence, violation) if is_wrong_state else None


def coordinator_was_deposed(evidence: RunEvidence, violation: ViolationExample) -> Event | None:
    """The kind names the cause. A client of transaction version 2 sends no AddPartitionsToTxn."""
    return Event(at_ns=violation.time_ns or 0) if evidence.run.clients_renew_epochs else None


def end_txn_was_late_in_cycle(evidence: RunEvidence, violation: ViolationExample) -> Event | None:
    """One transaction of the cycle was committed before it had read."""
    members = re.findall(r"(\d+)/(\d+)", violation.detail.get("cycle", ""))
    transactions = (numbered_transaction(evidence, int(p), int(txn)) for p, txn in members)
    return first(_late_end_txn(evidence, txn) for txn in transactions if txn)


@once
def _late_end_txn(evidence: RunEvidence, txn: Transaction) -> Event | None:
    """Return an EndTxn request of an earlier transaction that arrived during this one."""
    late = first(
        Event(at_ns=max(txn.from_ns, delivered_ns))
        for held_ns, delivered_ns, answered_ns in _held_end_txns(evidence, txn.process)
        if held_ns < txn.from_ns <= answered_ns and delivered_ns <= txn.to_ns
    ) or _rejected_after_stall(evidence, txn)
    if late is None or not evidence.run.clients_renew_epochs:
        return late
    is_fenced = numbers(evidence.versions.protocol(late.at_ns)) >= _FIRST_TRANSACTION_VERSION_2
    return None if is_fenced else late


@once
def _held_end_txns(evidence: RunEvidence, process: int) -> list[tuple[int, int, int]]:
    """Return when each of a client's held requests was held, delivered and answered."""
    return [
        (
            hit.details["hit_ns"] - hit.error_ns,
            hit.at_ns - hit.error_ns,
            late_requests.answered_ns(hit) or hit.at_ns + _UNANSWERED_NS,
        )
        for fault in evidence.run.journal
        for hit in delivered_late(fault)
        if hit.details.get("api") == "EndTxn" and sender_of(hit) in (None, process)
    ]


def _rejected_after_stall(evidence: RunEvidence, txn: Transaction) -> Event | None:
    """Without a held request, only the rejection of the producer's own EndTxn shows a late one."""
    stalled = {
        node
        for fault in evidence.run.decided_faults
        for from_ns, to_ns in zip(*stalls([fault]).values(), strict=True)
        if from_ns < txn.from_ns <= to_ns + _RETRANSMISSION_NS
        for node in fault.victims
    }
    lines = _about_transactor(evidence, _REJECTED_END, None, txn.process) if stalled else []
    lines = [line for line in lines if line.node in stalled]
    # The client aborts a transaction after it has recorded the failure.
    return first(between(lines, txn.from_ns, min(txn.settled_ns, txn.to_ns + RESPONSE_NS)))


@once
def _about_transactor(
    evidence: RunEvidence, text: str, place: Place | None, process: int
) -> list[Event]:
    lines = logged(evidence, text) if place is None else logged_about(evidence, text, place)
    name = re.compile(rf"-transactor-{process}(?!\d)")
    return in_order(line for line in lines if name.search(line.text))


def failed_at_last_epoch(evidence: RunEvidence, violation: ViolationExample) -> Event | None:
    """A new coordinator left this producer at the last epoch, in which no transaction can end."""
    is_server_error = violation.detail.get("error") in ("UNKNOWN", "UNKNOWN_SERVER_ERROR")
    if violation.process is None or not is_server_error:
        return None
    lines = _about_transactor(evidence, _NO_NEXT_ID, None, violation.process)
    return first(map(_loaded_without_next_id, shortly_before(lines, violation)))


def hangs_at_last_epoch(evidence: RunEvidence, violation: ViolationExample) -> Event | None:
    """It left this producer id at the last epoch, just before the open batch of that epoch."""
    log = replica_log(evidence, place_of(violation), number(violation, "broker"))
    batch = log.batch_at(violation.offset) if log else None
    opened_ns = written_ns(evidence, batch)
    if batch is None or opened_ns is None or batch.producer_epoch != _LAST_EPOCH:
        return None
    lines = between(logged(evidence, _NO_NEXT_ID), opened_ns - RESPONSE_NS, opened_ns + SECOND_NS)
    own = (line for line in lines if f", producerId={batch.producer_id}, " in line.text)
    return first(map(_loaded_without_next_id, own))


def _loaded_without_next_id(line: Event) -> Event | None:
    """An abort is not conclusive: one that fenced the producer had no next id (KAFKA-20090)."""
    is_of_load = "Sending txn markers for" in line.text
    return line._replace(is_conclusive=",COMMIT," in line.text) if is_of_load else None


def previous_epoch_was_forgotten(
    evidence: RunEvidence, violation: ViolationExample
) -> Event | None:
    """A new coordinator rejected the epoch below its own, because it knew no previous one."""
    lines = logged(evidence, "or previous producer epoch -1")
    for line in shortly_before(lines, violation, 2 * SECOND_NS):
        epochs = re.search(r"epoch (\d+) does not match current producer epoch (\d+)", line.text)
        loads = logged(evidence, " transaction metadata from __transaction_state-")
        is_new = any(
            load.node == line.node for load in between(loads, line.at_ns - RESPONSE_NS, line.at_ns)
        )
        if is_new and epochs and int(epochs[1]) + 1 == int(epochs[2]):
            return line
    return None


def produce_was_late(evidence: RunEvidence, violation: ViolationExample) -> Event | None:
    """The open batch follows a marker of its producer and epoch, but was created before it."""
    log = replica_log(evidence, place_of(violation), number(violation, "broker"))
    batch = log.batch_at(violation.offset) if log else None
    if log is None or batch is None:
        return None
    marker, _ = log.markers_around(batch)
    if marker is None or marker.producer_epoch != batch.producer_epoch:
        return None
    at_ns = written_ns(evidence, marker)
    is_late = 0 <= batch.max_timestamp_ms < marker.max_timestamp_ms
    return Event(at_ns=at_ns) if is_late and at_ns is not None else None
