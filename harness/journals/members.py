"""members.jsonl: the membership changes of a workload's group, and the group's states."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, Literal

from harness.journals.files import LinesFile
from harness.journals.records import optional


@dataclass(frozen=True, slots=True, kw_only=True)
class GroupEvent:
    time_ns: int


@dataclass(frozen=True, slots=True, kw_only=True)
class MoveEvent(GroupEvent):
    """A stage of the membership change `id`."""

    id: str | int


@dataclass(frozen=True, slots=True, kw_only=True)
class MoveDecided(MoveEvent):
    """Written before the change. `at_s` is the planned time; None for an initial member."""

    event: Literal["decided"] = "decided"
    move: str = "?"
    process: int | None = None
    at_s: float | None = None
    successor: int | None = optional()


@dataclass(frozen=True, slots=True, kw_only=True)
class MoveMade(MoveEvent):
    """The change was made.

    Attributes:
        exit: of a killed member.
        hand: its numbers of "unprocessed" and "uncommitted" records, if it was killed at a step.
        stable: whether the group was stable before a restart.
    """

    event: Literal["made"] = "made"
    exit: int | None = optional()
    hand: Mapping[str, int] | None = optional("exit")
    stable: bool | None = optional()

    @property
    def uncommitted(self) -> int:
        return (self.hand or {}).get("uncommitted", 0)


@dataclass(frozen=True, slots=True, kw_only=True)
class Confirmation:
    observed: bool = False
    details: Mapping[str, Any] = field(default_factory=dict)


@dataclass(frozen=True, slots=True, kw_only=True)
class MoveSeen(MoveEvent):
    """The result of the independent checks."""

    event: Literal["seen"] = "seen"
    evidence: Confirmation = Confirmation()


@dataclass(frozen=True, slots=True, kw_only=True)
class MoveSettled(MoveEvent):
    """A restart is over."""

    event: Literal["settled"] = "settled"


@dataclass(frozen=True, slots=True, kw_only=True)
class MoveFailed(MoveEvent):
    event: Literal["failed"] = "failed"
    error: str = "no reason was recorded"


@dataclass(frozen=True, slots=True, kw_only=True)
class GroupReported(GroupEvent):
    """A new response of the coordinator. `members` has the partitions of each client id."""

    event: Literal["group"] = "group"
    asked_ns: int | None = None
    answered_ns: int | None = None
    state: str = "?"
    protocol: str | None = None
    members: Mapping[str, tuple[int, ...]] = field(default_factory=dict)


@dataclass(frozen=True, slots=True, kw_only=True)
class GroupAwaited(GroupEvent):
    """The result of the final wait for the group. Offsets are by partition number, as text.

    Attributes:
        still_s: the time without progress, and `bound_s` its limit. Older folders have no limit.
        working: the live members that reported progress; the others are `silent`.
        strangers: the client ids of members that the run did not start.
        brokers_well: all ISRs were full, and the coordinator responded.
    """

    event: Literal["caught-up", "behind"]
    committed: Mapping[str, int] = field(default_factory=dict)
    ends: Mapping[str, int] = field(default_factory=dict)
    waited_s: float | None = None
    still_s: float | None = None
    bound_s: float | None = None
    working: tuple[int, ...] = ()
    silent: tuple[int, ...] = ()
    strangers: tuple[str, ...] = ()
    state: str | None = None
    brokers_well: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class GroupCounts(GroupEvent):
    """The totals of the members' last reports, and the restarts of the coordinator's observer."""

    event: Literal["counts"] = "counts"
    processed: int = 0
    commits: int = 0
    rebalances: int = 0
    watch_deaths: int = 0


MEMBERS = LinesFile[GroupEvent](
    "members.jsonl",
    "a group event",
    (
        MoveDecided,
        MoveMade,
        MoveSeen,
        MoveSettled,
        MoveFailed,
        GroupReported,
        GroupAwaited,
        GroupCounts,
    ),
    tag="event",
)
