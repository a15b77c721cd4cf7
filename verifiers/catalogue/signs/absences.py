"""Replicas of a compacted topic that were away while a tombstone or a marker came and went."""

from collections.abc import Mapping
from itertools import groupby

from harness.journals.verdict import ViolationExample
from verifiers.catalogue.batches import replica_log, written_ns
from verifiers.catalogue.evidence import (
    SECOND_NS,
    Event,
    Place,
    RunEvidence,
    number,
    once,
    place_of,
)
from verifiers.catalogue.history import transaction_of

_SHRINK_NS = 45 * SECOND_NS
"""A replica that stops fetching leaves the ISR within 1.5 times `replica.lag.time.max.ms`."""
_TRANSACTION_NS = 60 * SECOND_NS
"""The default `transaction.timeout.ms`."""

_Span = tuple[int, int]


@once
def _absences(evidence: RunEvidence, place: Place, broker: int) -> list[_Span]:
    """Return when a replica fetched nothing, if it then left the ISR for `delete.retention.ms`."""
    topic, partition = place
    kept_ms = [t.cleanup.delete_retention_ms for t in evidence.run.info.topics if t.name == topic]
    if topic is None or partition is None or not kept_ms:
        return []
    states = evidence.events.timeline.states.get((topic, partition), ())
    absences = []
    for is_out, group in groupby(states, lambda state: broker not in state.isr):
        outside = list(group)
        left_ns, back_ns = outside[0].after_ns, outside[-1].to_ns
        if is_out and back_ns - left_ns > kept_ms[0] * 1_000_000:
            absences.append((_stopped_ns(evidence, broker, left_ns), back_ns))
    return absences


def _stopped_ns(evidence: RunEvidence, broker: int, left_ns: int) -> int:
    """Return when a replica that left the ISR may have stopped fetching."""
    faults_ns = [
        fault.decided_ns
        for fault in evidence.events.faults
        if broker in fault.victims and fault.decided_ns <= left_ns <= fault.end_ns + _SHRINK_NS
    ]
    return max(left_ns - _SHRINK_NS, min(faults_ns, default=left_ns) - SECOND_NS)


def _brokers(violation: ViolationExample) -> list[int]:
    return [int(each) for each in violation.detail.get("brokers", "").split(",") if each.isdigit()]


def _all_away(
    evidence: RunEvidence, violation: ViolationExample, spans: Mapping[int, _Span | None]
) -> Event | None:
    """`spans` has, for each affected broker, when the record that it missed was written."""
    causes = [
        next(
            (
                Event(at_ns=max(span[0], from_ns))
                for from_ns, to_ns in _absences(evidence, place_of(violation), broker)
                if span and span[0] <= to_ns and from_ns <= span[1]
            ),
            None,
        )
        for broker, span in spans.items()
    ]
    return causes[0] if causes and all(causes) else None


def _missed_marker_of(
    evidence: RunEvidence, violation: ViolationExample, offset: int | None
) -> Event | None:
    """Every affected broker has the batch at an offset, and was away when its transaction ended."""

    def marker_span(broker: int) -> _Span | None:
        log = replica_log(evidence, place_of(violation), broker)
        batch = log.batch_at(offset) if log else None
        if log is None or batch is None or (begun_ns := written_ns(evidence, batch)) is None:
            return None
        # The producer's next marker, even an emptied one, is no older than the missed one.
        next_ns = written_ns(evidence, log.markers_around(batch)[1]) or begun_ns + _TRANSACTION_NS
        return begun_ns, min(next_ns, begun_ns + _TRANSACTION_NS)

    return _all_away(evidence, violation, {b: marker_span(b) for b in _brokers(violation)})


def _hidden_by_aborted_record(evidence: RunEvidence, violation: ViolationExample) -> Event | None:
    """The key's record on those replicas is a later one, whose abort marker they missed."""
    found = number(violation, "found_offset")
    is_later = found is not None and violation.offset is not None and found > violation.offset
    return _missed_marker_of(evidence, violation, found) if is_later else None


def missed_last_marker(evidence: RunEvidence, violation: ViolationExample) -> Event | None:
    return _missed_marker_of(evidence, violation, violation.offset)


def missed_marker(evidence: RunEvidence, violation: ViolationExample) -> Event | None:
    """Every affected broker was away when the record's transaction ended."""
    txn = transaction_of(evidence, violation)
    span = (txn.from_ns, txn.settled_ns) if txn else None
    return _all_away(evidence, violation, dict.fromkeys(_brokers(violation), span))


def missed_commit(evidence: RunEvidence, violation: ViolationExample) -> Event | None:
    """A last value is never removed, so a replica can only have missed a marker."""
    return missed_marker(evidence, violation) or _hidden_by_aborted_record(evidence, violation)


def missed_tombstone(evidence: RunEvidence, violation: ViolationExample) -> Event | None:
    """Every affected broker was away when the tombstone, or its marker, was written."""
    span = None if violation.time_ns is None else (violation.time_ns, violation.time_ns)
    spans = dict.fromkeys(_brokers(violation), span)
    return _all_away(evidence, violation, spans) or missed_commit(evidence, violation)


def served_after_missed_abort(evidence: RunEvidence, violation: ViolationExample) -> Event | None:
    return _missed_markers(evidence).get((violation.topic, violation.value))


@once
def _missed_markers(evidence: RunEvidence) -> dict[tuple[str | None, int | None], Event | None]:
    violations = evidence.violations("wrong-transaction-marker", "after-outage")
    return {(each.topic, each.value): missed_marker(evidence, each) for each in violations}
