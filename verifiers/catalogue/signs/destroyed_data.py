"""Violations that follow when a broker becomes the leader after a fault truncated its log."""

from collections.abc import Callable, Iterator

from harness.core.coordinators import TRANSACTIONS_TOPIC
from harness.journals.faults import FOR_EVER_NS
from harness.journals.verdict import ViolationExample
from verifiers.catalogue.batches import leader_log, written_ns
from verifiers.catalogue.defect import Sign
from verifiers.catalogue.evidence import (
    SECOND_NS,
    Event,
    Place,
    RunEvidence,
    first,
    number,
    once,
    place_of,
)
from verifiers.catalogue.history import transaction_of
from verifiers.catalogue.signs.groups import commit_interval, offsets_partition
from verifiers.facts.replicas.truncations import Truncation

Cut = tuple[int, Truncation]
"""A truncation by a fault, with its time."""
Cuts = Callable[[RunEvidence, Place], list[Cut]]
"""Returns the truncations of a partition that a defect spreads to the other replicas."""

_SESSION_NS = 30 * SECOND_NS
"""How long the controller may take to notice that a broker is gone."""


@once
def destroyed_copies(evidence: RunEvidence, place: Place) -> list[Cut]:
    cuts = evidence.events.cuts
    return [(at_ns, cut) for at_ns, cut in cuts if cut.cause and cut.topic_partition == place]


@once
def of_last_known_leader(evidence: RunEvidence, place: Place) -> list[Cut]:
    """Return the truncations whose broker was next in the ISR as the last known leader."""
    elections = [each for each in evidence.events.last_known_leaders if each.partition == place]
    return [
        (at_ns, cut)
        for at_ns, cut in destroyed_copies(evidence, place)
        if any(
            election.after.leader == cut.broker
            and at_ns <= election.at_ns <= _rejoined_ns(evidence, at_ns, cut)
            for election in elections
        )
    ]


def _rejoined_ns(evidence: RunEvidence, at_ns: int, cut: Truncation) -> int:
    states = [s for s in evidence.events.timeline.states[cut.topic_partition] if s.to_ns >= at_ns]
    left_ns = next((s.from_ns for s in states if cut.broker not in s.isr), FOR_EVER_NS)
    back = (s.from_ns for s in states if s.from_ns > left_ns and cut.broker in s.isr)
    return next(back, FOR_EVER_NS)


@once
def of_last_isr_member(evidence: RunEvidence, place: Place) -> list[Cut]:
    """Return the truncations whose broker was the only one left in the ISR while it was down."""
    events = evidence.events
    cuts = []
    for at_ns, cut in destroyed_copies(evidence, place):
        fault = events.fault_on(cut.broker, at_ns)
        until_ns = (fault.end_ns if fault else at_ns) + _SESSION_NS
        states = events.timeline.states.get(cut.topic_partition, ())
        if (at_ns, cut) not in of_last_known_leader(evidence, place) and any(
            state.isr == (cut.broker,) and state.after_ns <= until_ns and at_ns <= state.to_ns
            for state in states
        ):
            cuts.append((at_ns, cut))
    return cuts


def removing(cuts: list[Cut], violation: ViolationExample) -> Event | None:
    """Return a truncation that removed a violation's offset after its record was sent."""
    offset = number(violation, "last_read_offset") if violation.offset is None else violation.offset
    low = number(violation, "expected") or offset
    high = number(violation, "last_offset") or offset
    sent_ns = number(violation, "invoke_ns") or 0
    if low is None or high is None:
        # The acknowledgement of a retry can lack the offset.
        acked_ns = number(violation, "complete_ns") or 0
        return first(Event(at_ns=at_ns) for at_ns, _ in cuts if 0 < sent_ns <= at_ns <= acked_ns)
    for at_ns, cut in cuts:
        if sent_ns <= at_ns and cut.to <= high and (cut.end is None or low < cut.end):
            return Event(at_ns=at_ns)
    return None


def spread_loss(cuts_of: Cuts, kind: str) -> dict[str, Sign]:
    """Return the signs of a spreading truncation. `kind` is that of the records that it loses."""

    def record_was_removed(evidence: RunEvidence, violation: ViolationExample) -> Event | None:
        return removing(cuts_of(evidence, place_of(violation)), violation)

    def watermark_fell(evidence: RunEvidence, violation: ViolationExample) -> Event | None:
        was, seen_ns = number(violation, "was") or 0, violation.time_ns or 0
        return first(
            Event(at_ns=at_ns)
            for at_ns, cut in cuts_of(evidence, place_of(violation))
            if at_ns <= seen_ns and cut.to <= (violation.offset or 0) < was <= (cut.end or was)
        )

    def earlier_offset_was_removed(
        evidence: RunEvidence, violation: ViolationExample
    ) -> Event | None:
        """It is the offset of a record's first copy, or that from which a consumer went back."""
        offset = number(violation, "after_offset") or violation.offset or 0
        sent_ns = number(violation, "invoke_ns") or 0
        return first(
            Event(at_ns=at_ns)
            for at_ns, cut in cuts_of(evidence, place_of(violation))
            if sent_ns <= at_ns <= (violation.time_ns or 0) and cut.to <= offset < (cut.end or 0)
        )

    def outcome_was_removed(evidence: RunEvidence, violation: ViolationExample) -> Event | None:
        return first(_removed_outcomes(evidence, violation, cuts_of))

    def either_was_removed(evidence: RunEvidence, violation: ViolationExample) -> Event | None:
        return record_was_removed(evidence, violation) or outcome_was_removed(evidence, violation)

    def commit_was_removed(evidence: RunEvidence, violation: ViolationExample) -> Event | None:
        from_ns, to_ns = commit_interval(violation)
        cuts = cuts_of(evidence, offsets_partition(evidence, violation))
        return first(Event(at_ns=at_ns) for at_ns, _ in cuts if from_ns <= at_ns <= to_ns)

    traces = ("dirty-read", "inconsistent-offsets", "nonmonotonic-send(lost)")
    outcomes = ("G1a(partly-destroyed)", "client-gave-up(partly-destroyed)", "hanging-transaction")
    commits = ("lost-commit(partly-destroyed)", "consume-repeat(partly-destroyed)")
    return {
        **dict.fromkeys((f"lost-write({kind})", f"torn-transaction({kind})"), either_was_removed),
        **dict.fromkeys((*traces, "replica-divergence(partly-destroyed)"), record_was_removed),
        **dict.fromkeys(("duplicate(moved)", "nonmonotonic-poll"), earlier_offset_was_removed),
        "hw-regression": watermark_fell,
        **dict.fromkeys(outcomes, outcome_was_removed),
        **dict.fromkeys(commits, commit_was_removed),
    }


def _removed_outcomes(
    evidence: RunEvidence, violation: ViolationExample, cuts_of: Cuts
) -> Iterator[Event]:
    """Yield truncations that removed a transaction's marker, or its coordinator's state."""
    place, txn = place_of(violation), transaction_of(evidence, violation)
    log = leader_log(evidence, place)
    batch = log.batch_at(violation.offset) if log else None
    from_ns = txn.from_ns if txn else written_ns(evidence, batch)
    if from_ns is None:
        return
    if log and batch and (txn or "producer_id" in violation.detail):
        _, marker = log.markers_around(batch)
        for at_ns, cut in cuts_of(evidence, place):
            is_between = batch.last_offset < cut.to <= (marker.base_offset if marker else cut.to)
            if is_between and from_ns <= at_ns:
                yield Event(at_ns=at_ns)
    if txn or "producer_id" in violation.detail:
        to_ns = txn.settled_ns if txn else FOR_EVER_NS
        for at_ns in _coordinator_cuts_ns(evidence, cuts_of):
            if from_ns <= at_ns <= to_ns:
                yield Event(at_ns=at_ns)


@once
def _coordinator_cuts_ns(evidence: RunEvidence, cuts_of: Cuts) -> list[int]:
    """Any partition of the transaction log counts: a violation names no transactional id."""
    places = (place for place in evidence.events.timeline.states if place[0] == TRANSACTIONS_TOPIC)
    return sorted({at_ns for place in places for at_ns, _ in cuts_of(evidence, place)})


def epoch_was_reused(evidence: RunEvidence, violation: ViolationExample) -> Event | None:
    """A fault removed these offsets, and two batches in its range share an epoch and an offset."""
    return removing(_cuts_before_reuse(evidence, place_of(violation)), violation)


@once
def _cuts_before_reuse(evidence: RunEvidence, place: Place) -> list[Cut]:
    ambiguous = [
        each
        for each in evidence.violations("epoch-disorder", "ambiguous")
        if place_of(each) == place
    ]
    cuts = destroyed_copies(evidence, place)
    return [cut for cut in cuts if any(removing([cut], each) for each in ambiguous)]
