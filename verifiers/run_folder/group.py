"""A run's consumer group as members.jsonl records it: membership changes and final offsets."""

from collections import Counter
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from itertools import accumulate
from typing import Any

from harness.core.share import ShareLimits
from harness.journals.membership import Membership
from verifiers.run_folder.journal import Line, seconds_since
from verifiers.run_folder.parsing import as_unreadable
from verifiers.run_folder.run_info import GroupInfo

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

    def to_json(self) -> dict[str, Any]:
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
            reasons.append("No member of the group left or was killed. Use a longer run.")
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
    group: GroupInfo | None, lines: Iterable[Line], origin_ns: int
) -> GroupRecord | None:
    """Return a run's group from the lines of members.jsonl; None if it had no group."""
    if group is None:
        return None
    events_by_move: dict[str, dict[str, Line]] = {}
    last_by_event: dict[str, Line] = {}
    changes, was_mixed = 0, False
    for number, line in enumerate(lines, start=1):
        with as_unreadable(f"members.jsonl, line {number} is not a group event"):
            event, _ = str(line["event"]), int(line["time_ns"])
        if "id" in line:
            events_by_move.setdefault(str(line["id"]), {})[event] = line
        last_by_event[event] = line
        changes += event == "group"
        was_mixed |= line.get("protocol") == "CONSUMER" and len(line["members"]) > 1
    counts = last_by_event.get("counts", {})
    ends = tuple(_ends(group.topic, last_by_event))
    return GroupRecord(
        name=group.name,
        assignor=group.assignor,
        commits=group.commits,
        churned=bool(group.churn_s),
        moves=tuple(_move(number, events, origin_ns) for number, events in events_by_move.items()),
        caught_up="caught-up" in last_by_event,
        ends=() if group.share else ends,
        topic=group.topic,
        membership=group.membership,
        was_mixed=was_mixed,
        share=group.share,
        share_ends=ends if group.share else (),
        processed=int(counts.get("processed", 0)),
        rebalances=int(counts.get("rebalances", 0)),
        changes=changes,
    )


def _move(number: str, events: Mapping[str, Line], origin_ns: int) -> MoveRecord:
    decided, made = events.get("decided", {}), events.get("made")
    evidence = events.get("seen", {}).get("evidence", {})
    failed, settled = events.get("failed"), events.get("settled")
    return MoveRecord(
        id=number,
        kind=str(decided.get("move", "?")),
        process=decided.get("process"),
        made_at_s=seconds_since(origin_ns, int(made["time_ns"]) if made else None),
        seen=bool(evidence.get("observed")),
        evidence=evidence.get("details", {}),
        hand=None if made is None else made.get("hand"),
        successor=decided.get("successor"),
        was_stable=bool(made and made.get("stable")),
        settled_at_s=seconds_since(origin_ns, int(settled["time_ns"]) if settled else None),
        error=None if failed is None else str(failed.get("error", "no reason was recorded")),
    )


def _ends(topic: str, last_by_event: Mapping[str, Line]) -> list[GroupEnd]:
    """Return the group's final offsets, given the last line of each event."""
    line = last_by_event.get("caught-up", last_by_event.get("behind", {}))
    ends, committed = line.get("ends", {}), line.get("committed", {})
    if not ends:
        return [GroupEnd(topic=topic, partition=None, why="unasked")]
    why = _why_behind(line)
    return [
        GroupEnd(
            topic=topic,
            partition=int(partition),
            committed=committed.get(partition),
            end=end,
            time_ns=int(line["time_ns"]),
            still_s=line.get("still_s"),
            bound_s=line.get("bound_s"),
            why=why if committed.get(partition, 0) < end else None,
            members=tuple(line.get("working", ())),
            strangers=tuple(line.get("strangers", ())),
            state=line.get("state"),
        )
        for partition, end in ends.items()
    ]


def _why_behind(line: Line) -> str:
    if "bound_s" not in line:
        # Older folders record no bound.
        return "unasked"
    if not line.get("brokers_well"):
        return "unwell"
    if line.get("strangers"):
        return "strangers"
    if not line.get("working") and not line.get("silent"):
        return "nobody"
    if line["still_s"] < line["bound_s"]:
        return "slow"
    return STALLED if line.get("working") else "nobody"
