"""Share partitions whose new leader loaded a start offset that had gone back."""

from operator import attrgetter

from harness.core.support.grouping import by_key
from harness.journals.verdict import ViolationExample
from verifiers.catalogue.evidence import Event, RunEvidence, number, once
from verifiers.facts.replicas.share_state import start_offset_writes


def start_offset_went_back(evidence: RunEvidence, violation: ViolationExample) -> Event | None:
    """Before the delivery, a leader's last write had moved the start offset back to this record."""
    since_ns = number(violation, "confirmed_ns") or evidence.began_ns
    place = violation.detail.get("group"), violation.partition
    for write, offsets in _regressions(evidence).get(place, ()):
        is_in_time = since_ns <= write.at_ns <= (violation.time_ns or 0) + write.margin_ns
        if is_in_time and violation.offset is not None and violation.offset in offsets:
            return write
    return None


@once
def _regressions(evidence: RunEvidence) -> dict[object, list[tuple[Event, range]]]:
    """Return, by group and partition, the offsets that each leader's last write made available.

    A write that the next one corrects does no harm, because only a new leader reads the state.
    """
    regressions: dict[object, list[tuple[Event, range]]] = {}
    writes = start_offset_writes(evidence.run.path / "cluster")
    by_leader = by_key(writes, attrgetter("group", "topic_id", "partition", "leader_epoch"))
    for own in by_leader.values():
        last, highest = own[-1], max(write.start_offset for write in own)
        span = evidence.events.timeline.clock.span_ns(last.at_ms)
        if span and last.start_offset < highest:
            write = Event(at_ns=span[1], margin_ns=span[1] - span[0])
            place = last.group, last.partition
            regressions.setdefault(place, []).append((write, range(last.start_offset, highest)))
    return regressions
