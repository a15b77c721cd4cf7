"""Leader changes that an operation requested, and those whose old leader loses its replica."""

from harness.journals.faults import FOR_EVER_NS, RecordedFault
from verifiers.facts.causes.run_events import LeaderChange, RunEvents
from verifiers.facts.causes.window import states_during

_VISIBLE_NS = 2_000_000_000
"""The metadata log, ZooKeeper and the brokers' metadata show one change this far apart, at most."""
_DEPOSED_NS = 30_000_000_000
"""How long a healthy broker may continue as leader after the controller has replaced it."""


def planned_by(events: RunEvents, change: LeaderChange) -> RecordedFault | None:
    """Return the operation that moved leadership from a broker without an active fault, if any."""
    if events.fault_on_leader(change) is not None or change.after.leader is None:
        return None
    requests = [
        each
        for each in events.run.changes
        if each.change.kind in ("replicas", "cancelled", "leader")
        and each.change.topic_partition == change.partition
        and change.after.leader in each.change.numbers
        and each.requested_ns <= change.at_ns
    ]
    # A reassignment moves leadership when it completes.
    in_progress = [
        each
        for each in requests
        if change.after_ns - _VISIBLE_NS <= (each.completed_ns or each.responded_ns or FOR_EVER_NS)
    ]
    fault_id = in_progress[-1].fault_id if in_progress else None
    return next((fault for fault in events.run.journal if fault.id == fault_id), None)


def acknowledges_until_ns(events: RunEvents, change: LeaderChange) -> int:
    """Return until when the old leader can have acknowledged records that the change lost.

    Usually its truncation explains the records after the change. A broker whose replica is
    reassigned before it has learned of the change deletes its log instead, and a lane has no
    record of truncations.
    """
    old = change.before.leader
    faults = (fault for fault in events.fault_spans.at(change.at_ns) if old in fault.victims)
    learned_ns = max((fault.end_ns for fault in faults), default=change.at_ns) + _DEPOSED_NS
    is_removed = any(
        state.replicas and old not in state.replicas
        for state in states_during(
            events.timeline.states[change.partition], change.at_ns, learned_ns
        )
        if change.at_ns <= state.from_ns <= learned_ns
    )
    is_unseen = is_removed or events.timeline.has_only_epochs
    return min(learned_ns, FOR_EVER_NS) if is_unseen else change.at_ns
