"""Situations in which a partition loses its leader."""

from collections.abc import Iterator
from itertools import pairwise

from harness.journals.faults import FOR_EVER_NS
from verifiers.facts.causes.run_events import LeaderChange, RunEvents
from verifiers.facts.situations.situation import Occurrence, situation
from verifiers.run_folder.folder import TopicPartition, partition_name

_RECENT_RESTART_NS = 10_000_000_000


def _leaders_lost_in_flight(events: RunEvents, by: str) -> Iterator[Occurrence]:
    for change in events.losses:
        cause = events.cause_of(change)
        if cause is None or cause.traits.ends_lead_by != by:
            continue
        if events.sends.in_flight.get((change.partition, change.after_ns)):
            yield Occurrence(at_ns=change.at_ns, where=change.where)


@situation("leader-lost-by-crash")
def leader_lost_by_crash(events: RunEvents) -> Iterator[Occurrence]:
    """A leader crashes while sends to its partition are in flight."""
    yield from _leaders_lost_in_flight(events, "crash")


@situation("leader-lost-by-session-end")
def leader_lost_by_session_end(events: RunEvents) -> Iterator[Occurrence]:
    """A running leader's session expires while sends to its partition are in flight."""
    yield from _leaders_lost_in_flight(events, "session end")


@situation("leader-lost-by-shutdown")
def leader_lost_by_shutdown(events: RunEvents) -> Iterator[Occurrence]:
    """A leader does a controlled shutdown while sends to its partition are in flight."""
    yield from _leaders_lost_in_flight(events, "shutdown")


@situation("leader-lost-by-power-loss")
def leader_lost_by_power_loss(events: RunEvents) -> Iterator[Occurrence]:
    """A leader loses power while sends to its partition are in flight."""
    yield from _leaders_lost_in_flight(events, "power loss")


@situation("leader-lost-by-disk-failure")
def leader_lost_by_disk_failure(events: RunEvents) -> Iterator[Occurrence]:
    """A leader's log directory fails while sends to its partition are in flight."""
    yield from _leaders_lost_in_flight(events, "disk failure")


@situation("leader-change-while-follower-lags")
def leader_change_while_follower_lags(events: RunEvents) -> Iterator[Occurrence]:
    """The leader changes while a follower other than the next leader is not in the ISR."""
    for change in events.losses:
        before = change.before
        if set(before.replicas) - set(before.isr) - {before.leader}:
            yield Occurrence(at_ns=change.at_ns, where=change.where)


@situation("two-leader-changes-before-catch-up")
def two_leader_changes_before_catch_up(events: RunEvents) -> Iterator[Occurrence]:
    """The leader changes twice before a follower rejoins the ISR."""
    for partition, states in events.states():
        changes = 0
        for before, after in pairwise(states):
            missing = set(after.replicas) - set(after.isr)
            if not missing:
                changes = 0
            elif after.leader != before.leader and after.leader is not None:
                changes += 1
                if changes == 2:
                    yield Occurrence(at_ns=after.from_ns, where=partition_name(partition))
                    changes = 1


@situation("follower-back-when-leader-goes")
def follower_back_when_leader_goes(events: RunEvents) -> Iterator[Occurrence]:
    """A leader is lost within 10 s after one of its followers restarted."""
    for change in events.losses:
        followers = set(change.before.replicas) - {change.before.leader}
        if any(
            fault.traits.ends_lead_by != "session end"
            and fault.victims & followers
            and fault.end_ns <= change.after_ns
            for fault in events.fault_spans.during(
                change.after_ns - _RECENT_RESTART_NS, change.after_ns
            )
        ):
            yield Occurrence(at_ns=change.at_ns, where=change.where)


@situation("idle-leader-lost")
def idle_leader_lost(events: RunEvents) -> Iterator[Occurrence]:
    """A partition loses its leader while nothing is being sent to it."""
    for change in events.losses:
        if not events.sends.in_flight.get((change.partition, change.after_ns)):
            yield Occurrence(at_ns=change.at_ns, where=change.where)


@situation("preferred-leader-elected-back")
def preferred_leader_elected_back(events: RunEvents) -> Iterator[Occurrence]:
    """The preferred leader is elected in place of a leader that no fault has hit."""
    for change in events.tested_leader_changes:
        if (
            change.after.replicas[:1] == (change.after.leader,)
            and events.fault_on_leader(change) is None
            and change.before.leader in change.after.isr
        ):
            yield Occurrence(at_ns=change.at_ns, where=change.where)


@situation("unclean-election")
def unclean_election(events: RunEvents) -> Iterator[Occurrence]:
    """A replica that is neither in the ISR nor an eligible leader replica is elected (KIP-966).

    With eligible leader replicas, Kafka elects the last known leader once all of them and the whole
    ISR have shut down uncleanly.
    """
    for change in events.unclean_elections:
        if change.partition[0] in events.tested:
            yield Occurrence(at_ns=change.at_ns, where=change.where)


def _truncated_later(events: RunEvents, *, by_faults_too: bool) -> Iterator[LeaderChange]:
    """Yield the lost leaderships after which the old leader's log was truncated."""
    last_ns: dict[tuple[int | None, TopicPartition], int] = {
        (cut.broker, cut.topic_partition): at_ns
        for at_ns, cut in events.cuts
        if by_faults_too or not cut.cause
    }
    for change in events.losses:
        if last_ns.get((change.before.leader, change.partition), -FOR_EVER_NS) >= change.after_ns:
            yield change


@situation("epoch-bumped-over-unreplicated-records")
def epoch_bumped_over_unreplicated_records(events: RunEvents) -> Iterator[Occurrence]:
    """A new leader epoch begins while the old leader has records that no other replica has.

    Detected when the old leader truncates its log to follow the new one.
    """
    for change in _truncated_later(events, by_faults_too=False):
        yield Occurrence(at_ns=change.at_ns, where=change.where)


@situation("deposed-leader-writes")
def deposed_leader_writes(events: RunEvents) -> Iterator[Occurrence]:
    """A deposed leader that is still running appends records, which it later truncates."""
    for change in _truncated_later(events, by_faults_too=True):
        cause = events.cause_of(change)
        if cause is not None and cause.traits.ends_lead_by == "session end":
            yield Occurrence(at_ns=change.at_ns, where=change.where)
