"""The seeded schedule on which the members of a group join, leave and crash."""

from dataclasses import dataclass
from functools import partial
from random import Random
from typing import Literal

from harness.core.errors import UsageError
from harness.core.settings.declaration import setting
from harness.core.workload import Act, Move, MoveKind
from workloads.send_poll import FIRST_SUBSCRIBER

MAX_MEMBERS = 100
"""The most member processes that a run starts."""

churn_every = partial(
    setting,
    help="Average time between members joining, leaving or being killed, such as 5s.",
    name="churn_every",
)

_SPARE_MEMBERS = 5
"""For the restarts of static members that the harness adds at the end of a run."""
_FIRST_MOVE_S = 2.0
_ALL_DOWN_PROBABILITY = 0.5
"""Probability that a round of moves ends with all members going down at once."""


def member_process(number: int) -> int:
    """Return the process number of a member, or raise UsageError above the limit."""
    if number >= MAX_MEMBERS:
        raise UsageError(f"A run cannot start more than {MAX_MEMBERS} members in total.")
    return FIRST_SUBSCRIBER + number


@dataclass(frozen=True, slots=True, kw_only=True)
class MoveSchedule:
    """Shuffled rounds of two joins, a leave and a crash, `churn_s` apart on average.

    These keep the group between one member and two above its initial size, `members`. Half of the
    rounds end with all members leaving or crashing at once, after which the initial number rejoin.
    Every other crash, starting with the first, happens `linger_s` after the member has reached the
    step `crash_before`, with records in hand. With `freezes`, each round also freezes a member at
    that step, and with `restarts` it restarts one.
    """

    members: int
    churn_s: float
    crash_before: Act
    linger_s: float = 0.0
    freezes: bool = False
    restarts: bool = False

    def moves(self, random: Random, duration_s: float) -> tuple[Move, ...]:
        """Return the moves in time order; none if `churn_s` is 0."""
        if not self.churn_s:
            return ()
        moves: list[Move] = []
        pending: list[MoveKind | Literal["everyone"]] = []
        alive, joined, crashes = self.members, self.members, 0
        time_s = _FIRST_MOVE_S + random.uniform(0, self.churn_s / 2)
        while time_s < duration_s and joined < self._most:
            at_s = round(time_s, 1)
            pending = pending or self._round(random, joined)
            # Keep one member alive. A round that is down to one member still has a join left.
            kind = "join" if alive < 2 and "join" in pending else pending[-1]
            pending.remove(kind)
            if kind == "everyone":
                moves += self._replace_all(random, at_s)
                joined, alive = joined + self.members, self.members
            elif kind == "crash":
                crashes, alive = crashes + 1, alive - 1
                moves.append(self._crash(random, at_s, mid_poll=crashes % 2 == 1))
            elif kind == "freeze":
                moves.append(Move(at_s=at_s, kind=kind, before=self.crash_before))
            else:
                joined += kind != "leave"
                alive += (kind == "join") - (kind == "leave")
                moves.append(Move(at_s=at_s, kind=kind))
            time_s += self.churn_s * random.uniform(0.6, 1.4)
        return tuple(moves)

    @property
    def _most(self) -> int:
        return MAX_MEMBERS - _SPARE_MEMBERS * self.restarts

    def _round(self, random: Random, joined: int) -> list[MoveKind | Literal["everyone"]]:
        """Return the moves of one round, which are taken from the end of the list."""
        kinds: list[MoveKind | Literal["everyone"]] = ["join", "join", "leave", "crash"]
        random.shuffle(kinds)
        if random.random() < _ALL_DOWN_PROBABILITY and joined + self.members + 2 <= self._most:
            kinds.insert(0, "everyone")
        # These come first, so that short runs have them.
        if self.restarts:
            kinds.append("restart")
        if self.freezes:
            kinds.append("freeze")
        return kinds

    def _crash(self, random: Random, at_s: float, *, mid_poll: bool) -> Move:
        if not mid_poll:
            return Move(at_s=at_s, kind="crash")
        return Move(
            at_s=at_s,
            kind="crash",
            before=self.crash_before,
            count=random.randint(1, 5),
            linger_s=self.linger_s,
        )

    def _replace_all(self, random: Random, at_s: float) -> list[Move]:
        """Return the moves that remove all members and start the initial number again."""
        kind: MoveKind = random.choice(("leave", "crash"))
        return [
            Move(at_s=at_s, kind=kind, everyone=True),
            *(Move(at_s=at_s, kind="join") for _ in range(self.members)),
        ]
