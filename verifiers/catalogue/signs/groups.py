"""Consumer groups that lost their position, and members that their coordinator rejected."""

import math
import re
from bisect import bisect_right
from itertools import pairwise
from operator import itemgetter
from typing import NamedTuple

from harness.core.coordinators import OFFSETS_TOPIC, coordinating_partition
from harness.core.support.grouping import by_key
from harness.core.version import numbers
from harness.journals.clients import client_settings
from harness.journals.run_dir import RunDir
from harness.journals.verdict import ViolationExample
from verifiers.catalogue.evidence import (
    RESPONSE_NS,
    SECOND_NS,
    Event,
    Place,
    RunEvidence,
    as_events,
    between,
    first,
    in_order,
    number,
    once,
    place_of,
    shortly_before,
)
from verifiers.catalogue.history import events_in
from verifiers.catalogue.logs import clients_logged, logged, logged_about

_FIRST_EARLY_COMMIT = (4, 2)
_MAX_POLL_RECORDS = 500
"""The Java consumer's default."""
_INVALID_POSITION = "IllegalStateException: Cannot set a new position without a valid current"
_NEW_LEADER_NS = 10 * SECOND_NS
"""A member knows a partition's new leader this long after the change."""
_EAGER = ("range", "roundrobin")
_STEP_DOWN_NS = 10 * SECOND_NS
"""How long after a heal a broker may still take itself for the leader."""
_FIRST_POLL_NS = 3 * SECOND_NS
"""A member has processed its first poll this long after its assignment."""
_RESET_OFFSET = re.compile(r"offset reset \(at offset (\d+) \(leader epoch -1\)")
_TIMED_OUT_CLIENT = re.compile(r"\|SESSTMOUT\|([^#|]+)#")
_HEARTBEAT_WITHOUT_MEMBER_ID = (
    "given member.id  is identified as a known static member {},",
    "Request memberId= for static member with groupInstanceId={} is fenced",
)
"""The coordinator's message in 2.8, and in later versions."""
_LEADER_START = re.compile(r"starts at leader epoch \d+ from offset (\d+) .*?high watermark (\d+)")
_LAGGING_NS = 10 * SECOND_NS
_REQUIRE_STABLE = ("java", "librdkafka")
"""Their offset fetches wait for the end of the log; librdkafka's with read_committed."""


def commit_interval(violation: ViolationExample) -> tuple[int, int]:
    """Return the interval in which a group's committed offset went back; empty if it is unknown."""
    from_ns = number(violation, "committed_ns") or number(violation, "after_ns")
    return (1, 0) if from_ns is None or violation.time_ns is None else (from_ns, violation.time_ns)


def offsets_partition(evidence: RunEvidence, violation: ViolationExample) -> Place:
    """Return the partition that stores the offsets of a violation's group."""
    return _offsets_partition(evidence, violation.detail.get("group"))


@once
def _offsets_partition(evidence: RunEvidence, group: str | None) -> Place:
    count = sum(topic == OFFSETS_TOPIC for topic, _ in evidence.events.timeline.states)
    return OFFSETS_TOPIC, coordinating_partition(group, count) if group and count else None


def offsets_were_reloaded(evidence: RunEvidence, violation: ViolationExample) -> Event | None:
    """The group got a new coordinator between the commit and its loss."""
    changes = leader_changes(evidence, offsets_partition(evidence, violation))
    return first(between(changes, *commit_interval(violation)))


@once
def leader_changes(evidence: RunEvidence, place: Place) -> list[Event]:
    """An imitated failover may have moved any leader."""
    imitated = (
        Event(at_ns=hit.at_ns, text=hit.what)
        for fault in evidence.run.decided_faults
        for hit in fault.hits
        if hit.details.get("effect") == "failover"
    )
    real = as_events(each for each in evidence.events.leader_changes if each.partition == place)
    return in_order([*real, *imitated])


def unless_lost(
    evidence: RunEvidence, violation: ViolationExample, cause: Event | None
) -> Event | None:
    """Return the cause if the next fetch with an offset had the missing commit, or a later one.

    A commit between the two fetches would hide a loss, so the cause is then not conclusive.
    """
    if cause is None:
        return None
    is_conclusive = True
    for row in events_in(evidence, place_of(violation), "offset-fetch", "committed"):
        if row["offset"] is None or row["time_ns"] <= (violation.time_ns or 0):
            continue
        if row["f"] == "offset-fetch":
            is_kept = violation.offset is not None and row["offset"] >= violation.offset
            return cause._replace(is_conclusive=is_conclusive) if is_kept else None
        is_conclusive = False
    return None


def high_watermark_lagged(evidence: RunEvidence, violation: ViolationExample) -> Event | None:
    """A new coordinator's high watermark was below its log end, and nothing was lost."""
    if number(violation, "fetched") is None or evidence.client in _REQUIRE_STABLE:
        return None
    starts = logged_about(evidence, "] Leader ", offsets_partition(evidence, violation))
    start = first(
        line
        for line in shortly_before(starts, violation, _LAGGING_NS)
        if (offsets := _LEADER_START.search(line.text)) and int(offsets[2]) < int(offsets[1])
    )
    return unless_lost(evidence, violation, start)


def truncated_commit_was_acknowledged(
    evidence: RunEvidence, violation: ViolationExample
) -> Event | None:
    """The commit was acknowledged between a deposed coordinator's truncation and its unloading."""
    at_ns = number(violation, "committed_ns")
    if at_ns is None:
        return None
    intervals = _loaded_after_truncation(evidence, offsets_partition(evidence, violation))
    return first(between(intervals, at_ns - SECOND_NS, at_ns))


def repeated_after_truncated_commit(
    evidence: RunEvidence, violation: ViolationExample
) -> Event | None:
    """Since the record was first processed, a member fetched an offset that lacked that commit."""
    from_ns, to_ns = commit_interval(violation)
    return first(
        truncated_commit_was_acknowledged(evidence, lost)
        for lost in _lost_commits(evidence, place_of(violation))
        if from_ns <= (lost.time_ns or 0) <= to_ns
        and (number(lost, "fetched") or 0) <= (violation.offset or 0) < (lost.offset or 0)
    )


@once
def _lost_commits(evidence: RunEvidence, place: Place) -> list[ViolationExample]:
    return [lost for lost in evidence.violations("lost-commit") if place_of(lost) == place]


@once
def _loaded_after_truncation(evidence: RunEvidence, place: Place) -> list[Event]:
    """Return the intervals from a broker's truncation of a partition until it unloaded it.

    Every follower may truncate, but only a coordinator unloads without having loaded in between.
    """
    loads = logged_about(evidence, "Scheduling loading of metadata from", place)
    unloads = logged_about(evidence, "Started unloading metadata for", place)
    changes, intervals = in_order([*loads, *unloads]), []
    for line in logged_about(evidence, "Truncating to offset", place):
        later = between(changes, line.at_ns, line.at_ns + RESPONSE_NS)
        if (end := first(each for each in later if each.node == line.node)) and end in unloads:
            intervals.append(end._replace(margin_ns=end.at_ns - line.at_ns + line.margin_ns))
    return in_order(intervals)


def reset_without_epoch(evidence: RunEvidence, violation: ViolationExample) -> Event | None:
    """A member reset from above this offset since the record was first processed."""
    resets = between(_resets(evidence, place_of(violation)), *commit_interval(violation))
    return first(
        line
        for line in resets
        for position in _RESET_OFFSET.findall(line.text)
        if violation.offset is not None and violation.offset < int(position)
    )


@once
def _resets(evidence: RunEvidence, place: Place) -> list[Event]:
    """A commit beyond the log's end causes the same reset, but needs no deposed leader."""
    events = evidence.events
    deposing = [
        fault
        for change in events.leader_changes
        if change.partition == place
        and (fault := events.cause_of(change))
        and fault.traits.deposes_silently
    ]
    return [
        line
        for line in clients_logged(evidence, f" {place[0]} [{place[1]}]: offset reset", None)
        if "Offset out of range" in line.text
        and any(each.decided_ns <= line.at_ns <= each.end_ns + _STEP_DOWN_NS for each in deposing)
    ]


def fetched_while_revoked(evidence: RunEvidence, violation: ViolationExample) -> Event | None:
    """A member lost the partition before its first commit, and regained it after this record.

    Its first poll then returned the record, or moved the group's offset back to it.
    """
    if evidence.client != "librdkafka" or violation.offset is None:
        return None
    processed_ns, repeated_ns = commit_interval(violation)
    return first(
        Event(at_ns=each.regained_ns)
        for each in _early_moves(evidence, place_of(violation))
        if each.lost_ns <= processed_ns <= each.regained_ns <= repeated_ns
        if each.committed <= violation.offset
        or (each.process == violation.process and repeated_ns <= each.regained_ns + _FIRST_POLL_NS)
    )


class _EarlyMove(NamedTuple):
    """`committed` is the lowest offset that the member committed after its first poll."""

    process: int
    lost_ns: int
    regained_ns: int
    committed: float


@once
def _early_moves(evidence: RunEvidence, place: Place) -> list[_EarlyMove]:
    rows = events_in(evidence, place, "committed", "rebalance")
    commits = [row for row in rows if row["f"] == "committed"]
    rebalances = by_key((row for row in rows if row["f"] == "rebalance"), itemgetter("process"))

    def committed(process: int, from_ns: int) -> float:
        own = (c for c in commits if c["process"] == process and c["time_ns"] >= from_ns)
        early = (c["offset"] for c in own if c["time_ns"] <= from_ns + _FIRST_POLL_NS)
        return min(early, default=math.inf)

    return [
        _EarlyMove(process, lost["time_ns"], again["time_ns"], committed(process, again["time_ns"]))
        for process, own in rebalances.items()
        for lost, again in pairwise(own)
        if lost["detail"] != "assigned" == again["detail"]
        if commits and lost["time_ns"] < commits[0]["time_ns"]
    ]


def rejoined_while_revoking(evidence: RunEvidence, violation: ViolationExample) -> Event | None:
    """The earlier owner saw the partition count change, and had no callback until the overlap."""
    owner, group = number(violation, "after_process"), evidence.run.group
    if owner is None or violation.time_ns is None or group is None or group.assignor not in _EAGER:
        return None
    callbacks_ns = _callbacks_ns(evidence, owner)
    earlier = bisect_right(callbacks_ns, violation.time_ns)
    changes = shortly_before(clients_logged(evidence, "|PARTCNT|", owner), violation)
    return first(each for each in changes if earlier and each.at_ns > callbacks_ns[earlier - 1])


@once
def _callbacks_ns(evidence: RunEvidence, process: int) -> list[int]:
    events = evidence.events.client_events
    return [e["time_ns"] for e in events if (e["f"], e["process"]) == ("rebalance", process)]


def conversion_failed(evidence: RunEvidence, violation: ViolationExample) -> Event | None:
    """A member got UNKNOWN_SERVER_ERROR just after the coordinator failed to convert a group."""
    if violation.detail.get("error") not in ("UNKNOWN", "UNKNOWN_SERVER_ERROR"):
        return None
    if violation.process not in evidence.run.subscribed:
        return None
    lines = logged(evidence, "ConsumerGroup.lambda$fromClassicGroup")
    return first(shortly_before(lines, violation))


def fenced_after_own_timeout(evidence: RunEvidence, violation: ViolationExample) -> Event | None:
    """A static member's client id is its instance id."""
    timeouts = clients_logged(evidence, "SESSTMOUT", violation.process)
    return first(
        rejection
        for timeout in shortly_before(timeouts, violation)
        for instance in _TIMED_OUT_CLIENT.findall(timeout.text)
        for message in _HEARTBEAT_WITHOUT_MEMBER_ID
        for rejection in shortly_before(logged(evidence, message.format(instance)), violation)
        if rejection.at_ns >= timeout.at_ns - timeout.margin_ns
    )


def group_was_downgraded(evidence: RunEvidence, violation: ViolationExample) -> Event | None:
    """A heartbeat found no group just after a coordinator had converted one to a classic group."""
    if violation.detail.get("error") != "GROUP_ID_NOT_FOUND" or violation.time_ns is None:
        return None
    if violation.process not in evidence.run.subscribed:
        return None
    lines = logged(evidence, "consumer group to a classic group.")
    return first(between(lines, violation.time_ns - _STEP_DOWN_NS, violation.time_ns))


def killed_with_records(evidence: RunEvidence, violation: ViolationExample) -> Event | None:
    """A Java member of a KIP-848 group was killed during or after the poll of the record."""
    run, group = evidence.run, evidence.run.group
    version = numbers((run.info.client or "").removeprefix("java:"))
    if evidence.client != "java" or version < _FIRST_EARLY_COMMIT:
        return None
    if group is None or not (group.assignor == "consumer" or group.was_mixed):
        return None
    if violation.time_ns is not None:
        polled_ns = {violation.process: violation.time_ns}
    else:
        polls = _next_polls(evidence, place_of(violation)).items()
        polled_ns = {member: p.at_ns for member, p in polls if violation.offset in p.offsets}
    kills_ns = {
        move.process: run.origin_ns + round(move.made_at_s * SECOND_NS)
        for move in group.moves
        if move.kind == "crash" and move.made_at_s is not None
    }
    return first(
        Event(at_ns=killed_ns)
        for member, killed_ns in kills_ns.items()
        if member in polled_ns and 0 <= killed_ns - polled_ns[member] <= RESPONSE_NS
    )


class _NextPoll(NamedTuple):
    """When a member last processed a record of a partition, and what one more poll can return."""

    at_ns: int
    offsets: range


@once
def _next_polls(evidence: RunEvidence, place: Place) -> dict[int | None, _NextPoll]:
    rows = events_in(evidence, place, "processed")
    settings = client_settings(RunDir(evidence.run.path))
    polls: dict[int | None, _NextPoll] = {}
    for process, row in {row["process"]: row for row in rows}.items():
        size = settings.get(process, {}).get("poll_records", _MAX_POLL_RECORDS)
        polls[process] = _NextPoll(
            row["time_ns"], range(row["offset"] + 1, row["offset"] + 1 + size)
        )
    return polls


def position_was_invalidated(evidence: RunEvidence, violation: ViolationExample) -> Event | None:
    """A Java member's poll threw this exception just after a leader change."""
    if _INVALID_POSITION not in violation.detail.get("words", ""):
        return None
    changes = as_events(evidence.events.tested_leader_changes)
    return first(shortly_before(changes, violation, _NEW_LEADER_NS))


NEGATIVE_TIME = "Histogram recorded value cannot be negative"


def recorded_negative_time(_: RunEvidence, violation: ViolationExample) -> Event | None:
    """The load failed with the exception of a duration below zero."""
    if violation.time_ns is None or NEGATIVE_TIME not in violation.detail.get("exception", ""):
        return None
    return Event(at_ns=violation.time_ns, node=number(violation, "node"))
