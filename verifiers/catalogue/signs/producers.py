"""Idempotent producers whose batches were rejected, written twice or taken for retries."""

import re
from bisect import bisect_right
from collections.abc import Iterator
from dataclasses import replace

from harness.core.support.grouping import by_key
from harness.journals.verdict import ViolationExample
from verifiers.catalogue.batches import Batch, leader_log, written_ns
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
    sender,
    shortly_before,
)
from verifiers.catalogue.history import acknowledged_offsets, failed_sends, transaction_of
from verifiers.catalogue.logs import logged, logged_about
from verifiers.catalogue.signs.destroyed_data import destroyed_copies, of_last_known_leader
from verifiers.facts.causes.window import states_during

_OUT_OF_ORDER = "OutOfOrderSequenceException"
_FATAL_BATCH = re.compile(
    r"ProduceRequest for (?P<topic>\S+) \[(?P<partition>\d+)\] .*?"
    r"PID\{Id:(?P<producer>\d+),Epoch:\d+\}, base seq (?P<sequence>\d+)"
)
"""How librdkafka describes the batch that caused a fatal error."""
_UNANSWERED = re.compile(
    r"base seq (\d+), .*MsgPossiblyPersisted, base seq \1\.\..*? (?P<ago_ms>\d+)ms ago"
)
_PRODUCER = re.compile(r"producer(?:Id)?[ =](\d+)")
_LOG_END = re.compile(r"at offset (\d+) in")
_END_SEQUENCE = re.compile(
    r"(\d+) \(incoming seq\. number\), (-?\d+) \(current end sequence number\)"
)
_CLOCK_MARGIN_NS = SECOND_NS // 20


@once
def _by_producer(evidence: RunEvidence, text: str, place: Place | None) -> dict[int, list[Event]]:
    lines = logged(evidence, text) if place is None else logged_about(evidence, text, place)
    return by_key(lines, lambda line: int(m[1]) if (m := _PRODUCER.search(line.text)) else -1)


def _fatal_rejections(
    evidence: RunEvidence, violation: ViolationExample, exception: str = _OUT_OF_ORDER
) -> Iterator[tuple[tuple[str, int], Event]]:
    """Yield the leader's rejections of the very batch that made a producer fail."""
    batch = _FATAL_BATCH.search(violation.detail.get("words", ""))
    if batch is None:
        return
    place = batch["topic"], int(batch["partition"])
    lines = _by_producer(evidence, exception, place).get(int(batch["producer"]), [])
    for line in shortly_before(lines, violation):
        incoming = re.search(r"(\d+) \(incoming seq", line.text)
        if incoming is None or incoming[1] == batch["sequence"]:
            yield place, line


def _is_retry(rejection: Event) -> bool:
    """Return whether the log already had the rejected batch."""
    sequences = _END_SEQUENCE.search(rejection.text)
    return sequences is not None and int(sequences[1]) <= int(sequences[2])


def _is_gap(rejection: Event) -> bool:
    """Return whether the log lacked batches before the rejected one."""
    return _END_SEQUENCE.search(rejection.text) is not None and not _is_retry(rejection)


def _is_intact(evidence: RunEvidence, place: Place, until_ns: int) -> bool:
    return all(at_ns > until_ns for at_ns, _ in destroyed_copies(evidence, place))


def _has_deleted(evidence: RunEvidence, place: Place, rejection: Event) -> bool:
    """Return whether the rejecting broker had advanced the partition's log start offset."""
    lines = between(logged_about(evidence, " log start offset ", place), 0, rejection.at_ns)
    return any(line.node == rejection.node and "Increment" in line.text for line in lines)


def verification_kept_old_sequence(
    evidence: RunEvidence, violation: ViolationExample
) -> Event | None:
    lines = (line for _, line in _fatal_rejections(evidence, violation))
    return first(line for line in lines if "(earliest seen sequence)" in line.text)


def retry_was_forgotten(evidence: RunEvidence, violation: ViolationExample) -> Event | None:
    """The log has the rejected batch, and that broker restarted while the batch was in flight."""
    in_flight_ns = evidence.run.contract.delivery_timeout_ms * 1_000_000
    restarts = [fault for fault in evidence.run.decided_faults if fault.traits.stops_process]
    return first(
        line
        for place, line in _fatal_rejections(evidence, violation)
        if _is_retry(line) and _is_intact(evidence, place, line.at_ns)
        for fault in restarts
        if line.node in fault.victims
        and fault.decided_ns <= line.at_ns <= fault.end_ns + in_flight_ns
    )


def deposed_leader_saw_a_gap(evidence: RunEvidence, violation: ViolationExample) -> Event | None:
    """A broker that no longer led the partition rejected a batch beyond its last sequence."""
    if evidence.client != "librdkafka":
        return None

    def was_deposed(place: tuple[str, int], line: Event) -> bool:
        states = evidence.events.timeline.states.get(place, ())
        then = states_during(states, line.at_ns - line.margin_ns, line.at_ns)
        return bool(then) and all(state.leader != line.node for state in then)

    return first(
        line
        for place, line in _fatal_rejections(evidence, violation)
        if _is_gap(line) and was_deposed(place, line)
    )


def last_known_leader_saw_a_gap(evidence: RunEvidence, violation: ViolationExample) -> Event | None:
    """The last known leader rejected a batch while its log ended within what a fault removed."""
    return first(
        line
        for place, line in _fatal_rejections(evidence, violation)
        if _is_gap(line) and (end := _LOG_END.search(line.text))
        for at_ns, cut in of_last_known_leader(evidence, place)
        if at_ns <= line.at_ns and line.node == cut.broker
        if cut.to <= int(end[1]) < (cut.end or 0)
    )


def only_marker_was_left(evidence: RunEvidence, violation: ViolationExample) -> Event | None:
    """A leader knew no sequence of this producer, in a partition that had deleted records."""
    return first(
        line
        for place, line in _fatal_rejections(evidence, violation)
        if " -1 (current end sequence number)" in line.text and _has_deleted(evidence, place, line)
    )


def producer_was_forgotten(evidence: RunEvidence, violation: ViolationExample) -> Event | None:
    """A leader did not know this producer, in a partition that had deleted records."""
    return first(
        line
        for place, line in _fatal_rejections(evidence, violation, "UnknownProducerIdException")
        if _has_deleted(evidence, place, line) and _is_intact(evidence, place, line.at_ns)
    )


def earlier_batch_was_fatal(evidence: RunEvidence, violation: ViolationExample) -> Event | None:
    """The rejected batch was a retry of one of several that were in flight."""
    if evidence.run.contract.max_in_flight == 1:
        return None
    return first(line for _, line in _fatal_rejections(evidence, violation) if _is_retry(line))


def earlier_batch_was_resent(evidence: RunEvidence, violation: ViolationExample) -> Event | None:
    """Such a retry of the record's producer was rejected while the record was in flight."""
    log = leader_log(evidence, place_of(violation))
    if log is None or evidence.run.contract.max_in_flight == 1:
        return None
    # The producer has a new id afterwards, and either record of a reordered pair may be older.
    batches = map(log.batch_at, (violation.offset, number(violation, "after_offset")))
    return first(
        line
        for batch in filter(None, batches)
        for line in _rejections_in_flight(evidence, violation, batch)
        if _is_retry(line)
    )


def batch_was_not_rebuilt(evidence: RunEvidence, violation: ViolationExample) -> Event | None:
    if "Unable to reconstruct MessageSet" not in violation.detail.get("words", ""):
        return None
    return first(shortly_before(_expired(evidence, violation), violation))


def _expired(evidence: RunEvidence, violation: ViolationExample) -> list[Event]:
    return failed_sends(evidence, sender(violation), "_TIMED_OUT")


def _in_flight(evidence: RunEvidence, violation: ViolationExample) -> tuple[int, int]:
    """Return when an event can have made the producer send a record again.

    The producer learns of a rejection only with the response, and keeps sending until then.
    """
    to_ns = violation.time_ns or 0
    longest_ns = evidence.run.contract.delivery_timeout_ms * 1_000_000
    return (number(violation, "invoke_ns") or to_ns - longest_ns) - RESPONSE_NS, to_ns + SECOND_NS


def _rejections_in_flight(
    evidence: RunEvidence, violation: ViolationExample, batch: Batch
) -> Iterator[Event]:
    lines = _by_producer(evidence, _OUT_OF_ORDER, None).get(batch.producer_id, [])
    return between(lines, *_in_flight(evidence, violation))


def _copy_after_bump(evidence: RunEvidence, violation: ViolationExample) -> Batch | None:
    """Return a record's second copy if it is from a later epoch of the same producer id.

    If the cleaner or retention has removed that copy, the sender's next batch takes its place.
    """
    log = leader_log(evidence, place_of(violation))
    last = log.batch_at(number(violation, "last_offset")) if log else None
    last = last or _next_batch_of_sender(evidence, violation)
    if log is None or last is None or violation.offset is None:
        return None
    if earlier := log.batch_at(violation.offset):
        is_bumped = (
            earlier.producer_id == last.producer_id and earlier.producer_epoch < last.producer_epoch
        )
    else:
        # The cleaner has removed the first copy, which is superseded by the second.
        begins = log.epoch_starts[last.producer_id, last.producer_epoch]
        is_bumped = last.producer_epoch > 0 and begins >= violation.offset
    return last if is_bumped else None


def _next_batch_of_sender(evidence: RunEvidence, violation: ViolationExample) -> Batch | None:
    """Return it only if its sequence numbers can have restarted after the record's first copy."""
    process, last = sender(violation), number(violation, "last_offset")
    if process is None or last is None or violation.offset is None:
        return None
    batches = _batches_of_client(evidence, process, place_of(violation))
    position = bisect_right(batches, last, key=lambda batch: batch.base_offset)
    if position == len(batches):
        return None
    batch = batches[position]
    return batch if batch.base_offset - batch.base_sequence > violation.offset else None


@once
def _batches_of_client(evidence: RunEvidence, process: int, place: Place) -> list[Batch]:
    """Return the batches in the final log at which a client's sends were acknowledged."""
    log = leader_log(evidence, place)
    batches = map(log.batch_at, acknowledged_offsets(evidence, process, place)) if log else ()
    return sorted({batch for batch in batches if batch})


def written_twice(sign: Sign) -> dict[str, Sign]:
    """Return the signs of a duplicate, whose one copy looks moved on a compacted replica."""

    def was_moved(evidence: RunEvidence, violation: ViolationExample) -> Event | None:
        acked = number(violation, "acked_offset")
        if acked is None or violation.offset is None:
            return None
        offset, last = sorted((violation.offset, acked))
        detail = {**violation.detail, "last_offset": str(last)}
        return sign(evidence, replace(violation, offset=offset, detail=detail))

    return {"duplicate": sign, "altered-record(moved)": was_moved}


def bumped_after_timeout(evidence: RunEvidence, violation: ViolationExample) -> Event | None:
    """A send of the same producer expired while this record was in flight."""
    from_ns, to_ns = _in_flight(evidence, violation)
    expired = first(between(_expired(evidence, violation), from_ns, to_ns))
    is_in_time = expired is not None and expired.at_ns <= to_ns
    return expired if is_in_time and _copy_after_bump(evidence, violation) else None


def bumped_after_rejection(evidence: RunEvidence, violation: ViolationExample) -> Event | None:
    """A batch of the same producer id was rejected while this record was in flight."""
    if evidence.client != "librdkafka" or bumped_after_timeout(evidence, violation):
        return None
    if last := _copy_after_bump(evidence, violation):
        return first(_rejections_in_flight(evidence, violation, last))
    return _rejected_between_copies(evidence, violation)


def _rejected_between_copies(evidence: RunEvidence, violation: ViolationExample) -> Event | None:
    """The producer is unknown, because the second copy is gone. A batch was rejected before it."""
    place, last = place_of(violation), number(violation, "last_offset")
    log = leader_log(evidence, place)
    if violation.offset is None or last is None or log is None or log.batch_at(last):
        return None
    lines = logged_about(evidence, _OUT_OF_ORDER, place)
    return first(
        line
        for line in between(lines, *_in_flight(evidence, violation))
        for end in _LOG_END.findall(line.text)
        if violation.offset < int(end) <= last
    )


def sequence_was_reused(evidence: RunEvidence, violation: ViolationExample) -> Event | None:
    """The acknowledged offset holds a batch of an earlier transaction, whose send was purged."""
    place = place_of(violation)
    log = leader_log(evidence, place)
    batch = log.batch_at(violation.offset) if log else None
    return _purge_of(evidence, violation, place, written_ns(evidence, batch))


def reused_sequence_was_rejected(
    evidence: RunEvidence, violation: ViolationExample
) -> Event | None:
    """The leader already had the rejected sequence number, from a send that was purged."""
    for place, line in _fatal_rejections(evidence, violation):
        log = leader_log(evidence, place)
        producer, end = _PRODUCER.search(line.text), _LOG_END.search(line.text)
        if producer and end and _is_retry(line):
            batch = log.last_data_batch(int(producer[1]), before=int(end[1])) if log else None
            sent_ns = written_ns(evidence, batch) if batch else _unanswered_ns(violation)
            if _purge_of(evidence, violation, place, sent_ns):
                return line
    return None


def _unanswered_ns(violation: ViolationExample) -> int | None:
    """Return when an earlier request with the fatal sequence number failed, by the error's text.

    That is the only trace of its batch once retention has deleted it.
    """
    earlier = _UNANSWERED.search(violation.detail.get("words", ""))
    if earlier is None or violation.time_ns is None:
        return None
    return violation.time_ns - int(earlier["ago_ms"]) * 1_000_000


def _purge_of(
    evidence: RunEvidence, violation: ViolationExample, place: Place, sent_ns: int | None
) -> Event | None:
    """Return a send in flight at a time, if it was purged before the violation's transaction."""
    txn = transaction_of(evidence, violation)
    if txn is None or sent_ns is None or sent_ns >= txn.from_ns:
        return None
    purged = failed_sends(evidence, txn.process, "_PURGE_QUEUE")
    return first(
        send
        for send in between(purged, sent_ns - _CLOCK_MARGIN_NS, txn.from_ns)
        if send.text in ("", f"{place[0]}-{place[1]}")
        and send.at_ns - send.margin_ns <= sent_ns + _CLOCK_MARGIN_NS
    )


def skipped_reused_offsets(evidence: RunEvidence, violation: ViolationExample) -> Event | None:
    """Every record that a consumer skipped was acknowledged at such an offset."""
    after, skipped = number(violation, "after_offset"), number(violation, "skipped")
    if after is None or not skipped or violation.offset is None:
        return None
    offsets, causes = _reused_offsets(evidence, place_of(violation))
    begin, end = (bisect_right(offsets, offset) for offset in (after, violation.offset - 1))
    return causes[begin] if end - begin == skipped else None


@once
def _reused_offsets(evidence: RunEvidence, place: Place) -> tuple[list[int], list[Event]]:
    causes = {
        lost.offset: cause
        for lost in evidence.violations("lost-write")
        if place_of(lost) == place and lost.offset is not None
        if (cause := sequence_was_reused(evidence, lost))
    }
    return sorted(causes), [causes[offset] for offset in sorted(causes)]


def later_batch_was_taken_as_proof(
    evidence: RunEvidence, violation: ViolationExample
) -> Event | None:
    """The acknowledgement had no offset, and meanwhile a producer began after its sequence 0."""
    sent_ns = number(violation, "invoke_ns")
    if evidence.client != "librdkafka" or violation.offset is not None or sent_ns is None:
        return None
    starts = _starts_after_gap(evidence, place_of(violation))
    return first(between(starts, sent_ns - _CLOCK_MARGIN_NS, violation.time_ns or 0))


@once
def _starts_after_gap(evidence: RunEvidence, place: Place) -> list[Event]:
    log = leader_log(evidence, place)
    batches = map(log.batch_at, log.epoch_starts.values()) if log else ()
    times = (written_ns(evidence, batch) for batch in batches if batch and batch.base_sequence > 0)
    return in_order(Event(at_ns) for at_ns in times if at_ns is not None)


def timeout_was_fatal(_: RunEvidence, violation: ViolationExample) -> Event | None:
    """kafka-python's own message names the timeout that it did not retry."""
    words = violation.detail.get("words", "")
    is_timeout = "transactional request for unknown reasons: [Error 7] RequestTimedOut" in words
    return Event(violation.time_ns) if is_timeout and violation.time_ns is not None else None
