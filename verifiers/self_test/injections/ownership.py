"""Injected anomalies in the ownership of a consumer group's partitions."""

from harness.core.fault import FaultTraits
from harness.core.hit import Hit, hit_details
from harness.journals.members import (
    MEMBERS,
    Confirmation,
    MoveDecided,
    MoveMade,
    MoveSeen,
    MoveSettled,
)
from verifiers.facts.features.ownership import OWNERSHIP
from verifiers.self_test.added_fault import add_fault
from verifiers.self_test.injection import (
    InjectedChange,
    injected,
    injection,
    violation_at,
    violation_of,
)
from verifiers.self_test.new_clients import new_consumer_polls
from verifiers.self_test.run_contents import NotInjectable
from verifiers.self_test.run_copy import RunCopy

_HOUR_NS = 3600 * 10**9
"""New members come this long after the run, where no fault explains what they do."""
_MS_NS = 10**6


@injection("double-owner", feature=OWNERSHIP)
def double_owner(copy: RunCopy) -> InjectedChange:
    """Assign a partition to two new members at once."""
    members = _NewMembers(copy)
    members.own(members.first, 0, 30)
    members.own(members.second, 10, 40)
    return injected(
        f"two members owned {members.record.topic}/{members.record.partition} at once",
        violation_at("double-owner", members.tp, process=members.second, kind="in-session"),
    )


@injection("fenced-commit", feature=OWNERSHIP)
def fenced_commit(copy: RunCopy) -> InjectedChange:
    """Accept a new member's commit after its successor's."""
    members = _NewMembers(copy)
    members.own(members.first, 0, 30, ended_by="lost")
    members.own(members.second, 10, 40)
    # A higher offset would also skip records.
    for process, at_ms in ((members.second, 15), (members.first, 20)):
        members.event(process, at_ms, "committed", str(members.time_ns(at_ms - 1)), offset=0)
    return injected(
        "a replaced member committed after its successor",
        violation_at("fenced-commit", members.tp, 0, process=members.first),
        violation_at(
            "double-owner",
            members.tp,
            process=members.second,
            kind="session-lost",
            because="The replaced member still believed that it owned the partition.",
        ),
    )


@injection("revoked-delivery", feature=OWNERSHIP)
def revoked_delivery(copy: RunCopy) -> InjectedChange:
    """Let a new member poll a record after its partition was revoked."""
    members = _NewMembers(copy)
    members.own(members.first, 0, 10)
    new_consumer_polls(copy, members.record, process=members.first, time_ns=members.time_ns(20))
    return injected(
        f"a member received {members.record.name} after its partition was revoked",
        violation_of("revoked-delivery", members.record, process=members.first, kind="revoked"),
    )


@injection("static-reassignment", feature=OWNERSHIP)
def static_reassignment(copy: RunCopy) -> InjectedChange:
    """Restart a new static member, and give its successor no partition."""
    members = _NewMembers(copy)
    members.event(members.first, 0, "rebalance", "assigned")
    members.event(members.first, 10, "leave")
    listed = Confirmation(observed=True, details={"in_group_after_s": 0.01})
    restart = [
        MoveDecided(
            id="new",
            time_ns=members.time_ns(0),
            move="restart",
            process=members.first,
            successor=members.second,
        ),
        MoveMade(id="new", time_ns=members.time_ns(5), stable=True),
        MoveSeen(id="new", time_ns=members.time_ns(10), evidence=listed),
        MoveSettled(id="new", time_ns=members.time_ns(15)),
    ]
    copy.add_lines(MEMBERS, restart)
    return injected(
        "a static member did not get its partition back",
        violation_at(
            "static-reassignment", members.tp, process=members.second, kind="not-returned"
        ),
    )


@injection(rule="membership-exercised", feature=OWNERSHIP)
def no_assignments(copy: RunCopy) -> InjectedChange:
    """Remove every rebalance callback."""
    _NewMembers(copy)
    copy.drop("event", copy.contents.rows("event").among("f", "rebalance"))
    return injected("no member recorded a rebalance")


@injection(rule="time-left-to-check", feature=OWNERSHIP)
def heartbeats_hit_throughout(copy: RunCopy) -> InjectedChange:
    """Add a request fault whose hits would excuse two owners during the whole load."""
    info = copy.contents.run.info
    if info.workload != "consumer_group" or info.load_ns is None:
        raise NotInjectable("the run has no load of the workload consumer_group")
    hits = [
        Hit(node=1, at_ns=at_ns, what="dropped Heartbeat response", details={"api": "Heartbeat"})
        for at_ns in info.load_ns
    ]
    traits = FaultTraits(hits_requests=True, cuts_clients=True)
    add_fault(copy, "response_drop", 1, traits, hit_details(hits))
    return injected("responses to heartbeats were dropped throughout the load")


class _NewMembers:
    """Two members that join the run's group long after its end. Raises NotInjectable if none."""

    def __init__(self, copy: RunCopy) -> None:
        group = copy.contents.run.group
        if group is None or group.membership is None:
            raise NotInjectable("the run has no consumer group that records its partitions")
        if group.commits == "auto-polled":
            raise NotInjectable("the group's members have no rebalance listener")
        self._copy = copy
        self.record = copy.contents.some_clean
        self.tp = self.record.topic_partition
        self.first, self.second = copy.contents.new_process + 1, copy.contents.new_process + 2
        for process in (self.first, self.second):
            self.event(process, -1, "subscribe", f"{group.commits} {group.name}")

    def time_ns(self, at_ms: int) -> int:
        return self._copy.contents.after_ns + _HOUR_NS + at_ms * _MS_NS

    def own(self, process: int, from_ms: int, to_ms: int, *, ended_by: str = "revoked") -> None:
        self.event(process, from_ms, "rebalance", "assigned")
        self.event(process, to_ms, "rebalance", ended_by)

    def event(
        self, process: int, at_ms: int, f: str, detail: str | None = None, offset: int | None = None
    ) -> None:
        self._copy.add(
            "event",
            process=process,
            f=f,
            topic=self.tp[0],
            partition=self.tp[1],
            offset=offset,
            time_ns=self.time_ns(at_ms),
            detail=detail,
        )
