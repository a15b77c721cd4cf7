"""A run's consumer group as members.jsonl records it: membership changes and final offsets."""

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import accumulate
from typing import Any, TypeVar

from harness.core.kafka.membership import Membership
from harness.core.kafka.share import ShareLimits
from harness.core.support.grouping import by_key
from harness.journals.faults import seconds_since
from harness.journals.members import (
    GroupAwaited,
    GroupCounts,
    GroupEvent,
    GroupReported,
    MoveDecided,
    MoveEvent,
    MoveFailed,
    MoveMade,
    MoveSeen,
    MoveSettled,
)
from harness.journals.run_info import GroupInfo
from harness.journals.verdict_sections import GroupSection

_Event = TypeVar("_Event", bound=GroupEvent)

_DONE = {
    "join": "joined",
    "leave": "left",
    "crash": "was killed",
    "freeze": "was frozen",
    "restart": "restarted",
}
_SIZE_CHANGES = {"join": 1, "leave": -1, "crash": -1}
_JSON_KEYS = {"join": "joined", "leave": "left", "crash": "killed"}
_OPTIONAL_JSON_KEYS = {"freeze": "frozen", "restart": "restarted"}

NO_MEMBER_LEFT = "No member of the group left or was killed. Use a longer run."


@dataclass(frozen=True, slots=True, kw_only=True)
class MoveRecord:
    """A membership change: `kind` is join, leave, crash, freeze or restart.

    `process` is None if no member could be chosen, and `made_at_s` (on the run's time axis) if the
    change did not happen. `seen` is true if independent checks confirmed it. For a member killed at
    a chosen step, `hand` counts its "unprocessed" and "uncommitted" records. A restart has a
    `successor`, says whether the group `was_stable` before, and ends at `settled_at_s`.
    """

    id: str
    kind: str
    process: int | None = None
    made_at_s: float | None = None
    seen: bool = False
    evidence: Mapping[str, Any] = field(default_factory=dict)
    hand: Mapping[str, int] | None = None
    error: str | None = None
    successor: int | None = None
    was_stable: bool = False
    settled_at_s: float | None = None


STALLED = "stalled"
"""The group made no progress for the whole bound, although brokers and members were healthy."""

WHY_BEHIND = (STALLED, "nobody", "strangers", "unwell", "slow", "unasked")
"""Why a group is behind. Only the first is an anomaly.

nobody     every member had exited, was stopped or hung
strangers  the coordinator listed members that are not part of this run
unwell     an ISR was not full, or the committed offsets could not be fetched
slow       the group was still committing when the wait ended
unasked    the run did not wait for the group, or the end offsets are unknown
"""


@dataclass(frozen=True, slots=True, kw_only=True)
class GroupEnd:
    """How far a group got in one partition after the last fault was healed.

    Unknown values are None. `time_ns` is when the wait ended, `still_s` how long the group had
    committed nothing in any partition, and `bound_s` the limit for that. `why` is one of
    WHY_BEHIND, or None if the group caught up. `members` are the processes that reported progress
    throughout, `strangers` the client ids of other members, and `state` is the coordinator's.
    """

    topic: str
    partition: int | None
    committed: int | None = None
    end: int | None = None
    time_ns: int | None = None
    still_s: float | None = None
    bound_s: float | None = None
    why: str | None = None
    members: tuple[int, ...] = ()
    strangers: tuple[str, ...] = ()
    state: str | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class GroupRecord:
    """The consumer group of a run.

    `churned` is true if members were meant to join and leave, and `moves` includes the initial
    joins. `processed` and `rebalances` are lower bounds reported by the members. `changes` counts
    the changes of state or membership that the coordinator reported. `was_mixed` is true if it
    reported a KIP-848 group with several members.

    A share group has `share`, and `share_ends` instead of `ends`. There, `committed` is the first
    offset that the group has not finished.
    """

    name: str
    assignor: str
    commits: str
    churned: bool
    moves: tuple[MoveRecord, ...]
    caught_up: bool
    ends: tuple[GroupEnd, ...] = ()
    processed: int = 0
    rebalances: int = 0
    changes: int = 0
    topic: str = ""
    membership: Membership | None = None
    was_mixed: bool = False
    share: ShareLimits | None = None
    share_ends: tuple[GroupEnd, ...] = ()

    @property
    def most_members(self) -> int:
        """The largest number of members that ran at once."""
        steps = (_SIZE_CHANGES.get(m.kind, 0) for m in self.moves if m.made_at_s is not None)
        return max(accumulate(steps), default=0)

    def to_json(self) -> GroupSection:
        """Return the group's part of verdict.json."""
        proven_moves = Counter(move.kind for move in self.moves if move.seen)
        keys = _JSON_KEYS | {k: key for k, key in _OPTIONAL_JSON_KEYS.items() if proven_moves[k]}
        return {
            "name": self.name,
            "assignor": self.assignor,
            "commits": self.commits,
            "seen": {key: proven_moves[kind] for kind, key in keys.items()},
            "moves": len(self.moves),
            "rebalances": self.rebalances,
            "processed": self.processed,
            "caught_up": self.caught_up,
        }

    def why_not(self) -> list[str]:
        """Return the reasons why the run is not VALID. The group-stuck checker covers lag."""
        reasons = [_unconfirmed(move) for move in self.moves if not move.seen]
        if self.churned and all(move.kind == "join" for move in self.moves):
            reasons.append(NO_MEMBER_LEFT)
        if not self.processed:
            reasons.append(f"The group {self.name} processed nothing.")
        return reasons


def _unconfirmed(move: MoveRecord) -> str:
    if move.error is not None:
        return f"Membership change {move.id} ({move.kind}) failed: {move.error}"
    change = f"Membership change {move.id} ({move.kind}) is not confirmed"
    if move.kind == "join":
        return f"{change}: the group coordinator never listed member {move.process}."
    return (
        f"{change}: neither the group coordinator nor the exit status shows that member "
        f"{move.process} {_DONE.get(move.kind, move.kind)}."
    )


def read_group(
    group: GroupInfo | None, events: Sequence[GroupEvent], origin_ns: int
) -> GroupRecord | None:
    """Return a run's group from the lines of members.jsonl; None if it had no group."""
    if group is None:
        return None
    moves = by_key(_all(MoveEvent, events), lambda event: str(event.id))
    reports, waits = _all(GroupReported, events), _all(GroupAwaited, events)
    caught_up = [wait for wait in waits if wait.event == "caught-up"]
    counts = _last(GroupCounts, events) or GroupCounts(time_ns=0)
    ends = tuple(_ends(group.topic, _last(GroupAwaited, caught_up or waits)))
    return GroupRecord(
        name=group.name,
        assignor=group.assignor,
        commits=group.commits,
        churned=bool(group.churn_s),
        moves=tuple(_move(number, own, origin_ns) for number, own in moves.items()),
        caught_up=bool(caught_up),
        ends=() if group.share else ends,
        topic=group.topic,
        membership=group.membership,
        was_mixed=any(each.protocol == "CONSUMER" and len(each.members) > 1 for each in reports),
        share=group.share,
        share_ends=ends if group.share else (),
        processed=counts.processed,
        rebalances=counts.rebalances,
        changes=len(reports),
    )


def _all(kind: type[_Event], events: Iterable[GroupEvent]) -> list[_Event]:
    return [event for event in events if isinstance(event, kind)]


def _last(kind: type[_Event], events: Iterable[GroupEvent]) -> _Event | None:
    return next(reversed(_all(kind, events)), None)


def _move(number: str, events: Sequence[MoveEvent], origin_ns: int) -> MoveRecord:
    decided = _last(MoveDecided, events) or MoveDecided(id=number, time_ns=0)
    seen = _last(MoveSeen, events) or MoveSeen(id=number, time_ns=0)
    made, settled = _last(MoveMade, events), _last(MoveSettled, events)
    failed = _last(MoveFailed, events)
    return MoveRecord(
        id=number,
        kind=decided.move,
        process=decided.process,
        made_at_s=seconds_since(origin_ns, made.time_ns if made else None),
        seen=seen.evidence.observed,
        evidence=seen.evidence.details,
        hand=made.hand if made else None,
        successor=decided.successor,
        was_stable=bool(made and made.stable),
        settled_at_s=seconds_since(origin_ns, settled.time_ns if settled else None),
        error=failed.error if failed else None,
    )


def _ends(topic: str, wait: GroupAwaited | None) -> list[GroupEnd]:
    if wait is None or not wait.ends:
        return [GroupEnd(topic=topic, partition=None, why="unasked")]
    return [
        GroupEnd(
            topic=topic,
            partition=int(partition),
            committed=wait.committed.get(partition),
            end=end,
            time_ns=wait.time_ns,
            still_s=wait.still_s,
            bound_s=wait.bound_s,
            why=_why_behind(wait) if wait.committed.get(partition, 0) < end else None,
            members=wait.working,
            strangers=wait.strangers,
            state=wait.state,
        )
        for partition, end in wait.ends.items()
    ]


def _why_behind(wait: GroupAwaited) -> str:
    if wait.bound_s is None or wait.still_s is None:
        return "unasked"
    if not wait.brokers_well:
        return "unwell"
    if wait.strangers:
        return "strangers"
    if not wait.working and not wait.silent:
        return "nobody"
    if wait.still_s < wait.bound_s:
        return "slow"
    return STALLED if wait.working else "nobody"
