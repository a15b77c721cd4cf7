"""Defects of aiokafka, kafka-python and KafkaJS."""

from bisect import bisect_right
from collections.abc import Sequence
from itertools import pairwise
from operator import itemgetter
from typing import Any, NamedTuple

import pyarrow.compute as pc

from harness.core.op import producer_of
from harness.core.support.grouping import by_key
from harness.core.version import numbers
from harness.journals.verdict import ViolationExample
from verifiers.catalogue.batches import leader_log, written_ns
from verifiers.catalogue.datasets import read_rows
from verifiers.catalogue.evidence import (
    RESPONSE_NS,
    SECOND_NS,
    Event,
    Place,
    RunEvidence,
    between,
    first,
    number,
    once,
    place_of,
    sender,
    shortly_before,
)
from verifiers.catalogue.history import (
    events_in,
    failed_sends,
    numbered_transaction,
    transaction_of,
)
from verifiers.catalogue.logs import clients_logged
from verifiers.catalogue.signs.groups import (
    commit_interval,
    leader_changes,
    offsets_partition,
    unless_lost,
)
from verifiers.facts.timeline.late_requests import sender_of
from verifiers.facts.timeline.returned_errors import returned_errors

_ABORTABLE = ("TOPIC_AUTHORIZATION_FAILED", "GROUP_AUTHORIZATION_FAILED")
_OUT_OF_ORDER = "OUT_OF_ORDER_SEQUENCE_NUMBER"
_SEQUENCE_ERRORS = (_OUT_OF_ORDER, "UNKNOWN_PRODUCER_ID")
_DROPPED = "Going to back off and retry: KafkaConnectionError: Node coordinator-"
_LEADERLESS = ("LEADER_NOT_AVAILABLE", "NOT_LEADER")
_RETRIABLE = (*_LEADERLESS, "_TIMED_OUT", "_TRANSPORT", "NOT_ENOUGH_REPLICAS", "KAFKA_STORAGE")
_REFRESH_FAILED = "Metadata refresh: failed [Errno "
_LOOKUP_FAILED = "FindCoordinator Request failed: KafkaConnectionError"
_NO_COORDINATOR = "Failed to find group coordinator"
_LOADING_NS = 10 * SECOND_NS
_FIRST_KEPT_POSITION, _FIRST_REFUSED_JOIN = (3, 0), (1, 48, 1)
_CLOCK_MARGIN_NS = 5_000_000


def abort_was_not_sent(evidence: RunEvidence, violation: ViolationExample) -> Event | None:
    """The transaction got an authorization error, and had no marker until the next one began."""
    txn = transaction_of(evidence, violation) if evidence.client == "aiokafka" else None
    log = leader_log(evidence, place_of(violation))
    batch = log.batch_at(violation.offset) if log else None
    if txn is None or log is None or batch is None:
        return None
    following = numbered_transaction(evidence, txn.process, txn.number + 1)
    ended_ns = written_ns(evidence, log.markers_around(batch)[1])
    if following is None or ended_ns is None or ended_ns < following.from_ns + _CLOCK_MARGIN_NS:
        return None
    return first(between(_abortable_errors(evidence, txn.process), txn.from_ns, txn.to_ns))


@once
def _abortable_errors(evidence: RunEvidence, process: int) -> list[Event]:
    """A Produce response fails only its batch, and leaves the transaction's partitions alone."""
    return [
        Event(at_ns=hit.at_ns + hit.error_ns, margin_ns=2 * hit.error_ns)
        for _, hit in returned_errors(evidence.run.journal)
        if sender_of(hit) == process
        and hit.details["error"] in _ABORTABLE
        and hit.details["api"] != "Produce"
    ]


def sequence_was_used_up(evidence: RunEvidence, violation: ViolationExample) -> Event | None:
    """Since the last progress, a send expired without a leader, and later ones are rejected."""
    process, since_ns = violation.process, number(violation, "since_ns")
    if evidence.client != "aiokafka" or since_ns is None:
        return None
    expired = [send for error in _LEADERLESS for send in failed_sends(evidence, process, error)]
    rejections = {
        rejected.text: rejected
        for rejected in shortly_before(failed_sends(evidence, process, _OUT_OF_ORDER), violation)
        if any(e.text == rejected.text and since_ns <= e.at_ns < rejected.at_ns for e in expired)
    }
    # A transaction names no partition, because any one of them fails it.
    stuck = filter(None, violation.detail.get("partitions", "").split(","))
    has_all = all(f"{violation.topic}-{each}" in rejections for each in stuck)
    return first(rejections.values()) if has_all else None


def fetch_error_was_ignored(evidence: RunEvidence, violation: ViolationExample) -> Event | None:
    """A fetch returned no offset just after the coordinator had moved, and nothing was lost."""
    if evidence.client != "aiokafka" or number(violation, "fetched") is not None:
        return None
    moves = leader_changes(evidence, offsets_partition(evidence, violation))
    move = unless_lost(evidence, violation, first(shortly_before(moves, violation, _LOADING_NS)))
    # The adapter fetches each partition with a request of its own.
    has_others = any(
        row["offset"] is not None
        for row in _events_by_process(evidence, "offset-fetch").get(violation.process, ())
        if abs(row["time_ns"] - (violation.time_ns or 0)) < SECOND_NS
    )
    return move._replace(is_conclusive=True) if move and has_others else move


def lookup_lost_its_connection(evidence: RunEvidence, violation: ViolationExample) -> Event | None:
    """The lookup failed after the process's previous fatal error, and so in this producer."""
    if evidence.client != "aiokafka":
        return None
    earlier_ns = [
        row["time_ns"]
        for row in _events_by_process(evidence, "fatal").get(violation.process, ())
        if row["time_ns"] < (violation.time_ns or 0)
    ]
    lines = shortly_before(clients_logged(evidence, _LOOKUP_FAILED, violation.process), violation)
    return first(line for line in lines if line.at_ns > max(earlier_ns, default=0))


@once
def _events_by_process(evidence: RunEvidence, kind: str) -> dict[int | None, list[dict[str, Any]]]:
    return by_key(evidence.events.events_of(kind), itemgetter("process"))


def position_was_kept(evidence: RunEvidence, violation: ViolationExample) -> Event | None:
    """A member regained the partition after another had this record, and kept its position."""
    version = (evidence.run.info.client or "").removeprefix("kafka-python:")
    if evidence.client != "kafka-python" or numbers(version) < _FIRST_KEPT_POSITION:
        return None
    if violation.offset is None or number(violation, "after_process") == violation.process:
        return None
    processed_ns, repeated_ns = commit_interval(violation)
    return first(
        Event(at_ns=each.to_ns)
        for each in _resumptions(evidence, place_of(violation)).get(violation.process, ())
        if each.was_revoked and each.from_ns <= processed_ns <= each.to_ns <= repeated_ns
        if each.last_offset + 1 == each.next_offset <= violation.offset
        if repeated_ns <= each.to_ns + RESPONSE_NS
    )


def request_was_dropped(evidence: RunEvidence, violation: ViolationExample) -> Event | None:
    """Since its last progress, the producer failed to connect to a coordinator for a request."""
    since_ns = number(violation, "since_ns")
    if evidence.client != "kafka-python" or since_ns is None or violation.time_ns is None:
        return None
    lines = clients_logged(evidence, _DROPPED, violation.process)
    return first(between(lines, since_ns, violation.time_ns))


def metadata_loop_had_ended(evidence: RunEvidence, violation: ViolationExample) -> Event | None:
    """A refresh had failed with an OSError, after which the client never refreshes again."""
    if evidence.client != "kafka-python" or violation.time_ns is None:
        return None
    lines = clients_logged(evidence, _REFRESH_FAILED, violation.process)
    return first(between(lines, evidence.began_ns, violation.time_ns))


def batch_had_expired(evidence: RunEvidence, violation: ViolationExample) -> Event | None:
    """The send to the partition ran out of time or retries before its commit returned."""
    if violation.detail.get("type") != "ok":
        return None
    sends = _failed_in_transaction(evidence, violation, _RETRIABLE)
    return first(send for send in sends if send.text == f"{violation.topic}-{violation.partition}")


def bump_ended_transaction(evidence: RunEvidence, violation: ViolationExample) -> Event | None:
    """A send of the transaction, to any partition, got an error that makes it bump its epoch."""
    if violation.detail.get("type", "ok") != "ok":
        return None
    return first(_failed_in_transaction(evidence, violation, _SEQUENCE_ERRORS))


def _failed_in_transaction(
    evidence: RunEvidence, violation: ViolationExample, errors: Sequence[str]
) -> list[Event]:
    txn = transaction_of(evidence, violation) if evidence.client == "kafka-python" else None
    if txn is None:
        return []
    sends = (send for error in errors for send in failed_sends(evidence, txn.process, error))
    return [send for send in sends if txn.from_ns < send.at_ns <= txn.to_ns]


def fetched_from_two_leaders(evidence: RunEvidence, violation: ViolationExample) -> Event | None:
    """After a leader change, a member went back to or below the record without a rebalance."""
    if evidence.client != "kafkajs" or violation.offset is None:
        return None
    place, (processed_ns, repeated_ns) = place_of(violation), commit_interval(violation)
    return first(
        change
        for each in _resumptions(evidence, place).get(violation.process, ())
        if not each.was_revoked and processed_ns <= each.to_ns <= repeated_ns
        if each.next_offset <= violation.offset <= each.last_offset
        for change in between(
            leader_changes(evidence, place), each.from_ns - RESPONSE_NS, each.from_ns
        )
    )


def polled_from_two_leaders(evidence: RunEvidence, violation: ViolationExample) -> Event | None:
    """A consumer polled the record again after a change of the partition's leader."""
    if evidence.client != "kafkajs" or (polled_ns := number(violation, "after_ns")) is None:
        return None
    changes = leader_changes(evidence, place_of(violation))
    return first(between(changes, polled_ns - RESPONSE_NS, polled_ns))


class _Resumption(NamedTuple):
    """Two successive records of a member, with a rebalance or a step back between them."""

    from_ns: int
    to_ns: int
    last_offset: int
    next_offset: int
    was_revoked: bool


@once
def _resumptions(evidence: RunEvidence, place: Place) -> dict[int | None, list[_Resumption]]:
    """Return them by member. A new consumer of a process has no position, and so does not count."""
    rows = events_in(evidence, place, "processed", "rebalance")
    subscriptions = _events_by_process(evidence, "subscribe")
    resumptions: dict[int | None, list[_Resumption]] = {}
    for process, own in by_key(rows, itemgetter("process")).items():
        records = [(index, row) for index, row in enumerate(own) if row["f"] == "processed"]
        starts_ns = [row["time_ns"] for row in subscriptions.get(process, ())]
        resumptions[process] = [
            _Resumption(old["time_ns"], new["time_ns"], old["offset"], new["offset"], j > i + 1)
            for (i, old), (j, new) in pairwise(records)
            if j > i + 1 or new["offset"] <= old["offset"]
            if not any(old["time_ns"] < at_ns <= new["time_ns"] for at_ns in starts_ns)
        ]
    return resumptions


def sequence_stayed_rejected(evidence: RunEvidence, violation: ViolationExample) -> Event | None:
    """Each partition without progress was still rejecting this producer's sequence numbers."""
    partitions = violation.detail.get("partitions")
    if evidence.client != "kafkajs" or not partitions:
        return None
    rejections = {
        send.text: send
        for error in _SEQUENCE_ERRORS
        for send in shortly_before(failed_sends(evidence, violation.process, error), violation)
    }
    own = [rejections.get(f"{violation.topic}-{each}") for each in partitions.split(",")]
    return own[0] if all(own) else None


def aborts_overlapped(evidence: RunEvidence, violation: ViolationExample) -> Event | None:
    """The record was aborted, after another producer had aborted since it was written."""
    place = place_of(violation)
    log = leader_log(evidence, place) if evidence.client == "kafkajs" else None
    batch = log.batch_at(violation.offset) if log else None
    marker = log.markers_around(batch)[1] if log and batch else None
    if batch is None or marker is None:
        return None
    aborts = _aborts(evidence, place)
    begin, end = (bisect_right(aborts, each.base_offset) for each in (batch, marker))
    has_overlap = end - begin > 1 and aborts[end - 1] == marker.base_offset
    return Event(at_ns=violation.time_ns or 0) if has_overlap else None


def skipped_aborted_reads(evidence: RunEvidence, violation: ViolationExample) -> Event | None:
    """The skipped records are all aborted ones that another consumer should not have read."""
    after, skipped = number(violation, "after_offset"), number(violation, "skipped")
    if after is None or violation.offset is None:
        return None
    place = place_of(violation)
    own = [each for each in _aborted_reads(evidence, place) if after < each < violation.offset]
    log = leader_log(evidence, place) if own and len(own) == skipped else None
    at_ns = written_ns(evidence, log.batch_at(max(own))) if log else None
    return None if at_ns is None else Event(at_ns)


@once
def _aborted_reads(evidence: RunEvidence, place: Place) -> set[int]:
    return {
        read.offset
        for read in evidence.violations("G1a", "read_committed")
        if place_of(read) == place and read.offset is not None and aborts_overlapped(evidence, read)
    }


def found_no_coordinator(evidence: RunEvidence, violation: ViolationExample) -> Event | None:
    is_own = evidence.client == "kafkajs" and _NO_COORDINATOR in violation.detail.get("words", "")
    return Event(violation.time_ns) if is_own and violation.time_ns is not None else None


def join_needed_all_leaders(evidence: RunEvidence, violation: ViolationExample) -> Event | None:
    version = numbers((evidence.run.info.client or "").removeprefix("sarama:"))
    is_own = evidence.client == "sarama" and version >= _FIRST_REFUSED_JOIN
    is_joining = violation.detail.get("task") == "join" and violation.time_ns is not None
    return Event(violation.time_ns or 0) if is_own and is_joining else None


@once
def _aborts(evidence: RunEvidence, place: Place) -> list[int]:
    columns = ("topic", "partition", "marker", "base_offset")
    wanted = _is_in(place) & (pc.field("marker") == "abort")
    batches = read_rows(evidence.run.path, "replicas/batches", columns, wanted)
    return sorted({offset for each in batches for offset in each["base_offset"].to_pylist()})


def failed_send_was_written(evidence: RunEvidence, violation: ViolationExample) -> Event | None:
    """The acknowledged offset holds an earlier record of this producer, whose send had failed."""
    earlier = _record_in_its_place(evidence, violation)
    return earlier.event if earlier and earlier.has_failed else None


def request_was_empty(evidence: RunEvidence, violation: ViolationExample) -> Event | None:
    """A send succeeded without an offset: this one, or the one whose record is in its place."""
    if evidence.client != "kafkajs" or evidence.run.contract.acks == "0":
        return None
    own = _sends_without_offset(evidence, place_of(violation)).get(violation.value)
    send = own or _record_in_its_place(evidence, violation)
    return send.event if send and not send.has_failed else None


class _Send(NamedTuple):
    event: Event
    has_failed: bool


def _record_in_its_place(evidence: RunEvidence, violation: ViolationExample) -> _Send | None:
    if evidence.client != "kafkajs" or violation.value is None:
        return None
    place = place_of(violation)
    value = _final_values(evidence, place).get(violation.offset)
    if value is None or producer_of(value) != sender(violation) or value >= violation.value:
        return None
    return _sends_without_offset(evidence, place).get(value)


@once
def _sends_without_offset(evidence: RunEvidence, place: Place) -> dict[int | None, _Send]:
    """Return them by value."""
    columns = ("topic", "partition", "offset", "value", "type", "complete_ns")
    wanted = _is_in(place) & pc.field("offset").is_null()
    return {
        row["value"]: _Send(Event(at_ns=row["complete_ns"]), has_failed=row["type"] != "ok")
        for batch in read_rows(evidence.run.path, "history/send", columns, wanted)
        for row in batch.to_pylist()
    }


@once
def _final_values(evidence: RunEvidence, place: Place) -> dict[int | None, int]:
    """Return by offset the records of the final read whose sends had no offset."""
    columns = ("topic", "partition", "offset", "value")
    wanted = _is_in(place) & pc.field("value").isin(list(_sends_without_offset(evidence, place)))
    batches = read_rows(evidence.run.path, "history/final", columns, wanted)
    return {row["offset"]: row["value"] for batch in batches for row in batch.to_pylist()}


def _is_in(place: Place) -> pc.Expression:
    return (pc.field("topic") == place[0]) & (pc.field("partition") == place[1])
