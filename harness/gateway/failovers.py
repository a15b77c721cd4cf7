"""Imitates a broker's failure for the clients of one entrance, by changing its aliases."""

import asyncio
from collections.abc import Callable, Sequence
from random import Random

from harness.gateway.aliases import ALIASES, GROUPS, TRANSACTIONS, Aliases
from harness.gateway.framing import Request
from harness.gateway.rules import Route, Rule

_SESSION_S = 3.0
"""After this long, the controller fences a broker that it cannot hear."""
_SHUTDOWN_S = 0.5
"""A controlled shutdown closes the connections this long after it has given its roles away."""
_ROUND_S, _MOVED_SHARE = 0.25, 0.3


class Failover:
    """Begins at once, and ends with its rule.

    The clients are `connected` to some aliases, and `disconnect` resets the connections of one.

    The rule's facts say whether other aliases have taken over (`is_elected`). They count the
    `writes` to a deposed leader, and list those that it has acknowledged and `dropped`.
    """

    def __init__(
        self,
        rule: Rule,
        aliases: Aliases,
        connected: Sequence[int],
        disconnect: Callable[[int], None],
    ) -> None:
        self._rule, self._aliases, self._disconnect = rule, aliases, disconnect
        self._random = Random(rule.settings.seed)  # noqa: S311 (seeded, not a secret)
        self._victim = self._choose(rule.settings.victim, connected or ALIASES)
        begin = {
            "outage": self._crash,
            "restart": self._shut_down,
            "deposed": self._isolate,
            "moves": self._move,
            "move": self._give_roles_away,
            "blackout": self._close_all,
            "offline": self._take_offline,
        }[rule.settings.how]
        rule.facts |= {"is_elected": False, "writes": 0, "dropped": []}
        rule.pending[self], rule.chooses, aliases.rule = self._end, self._awaits_followers, rule
        begin()

    def _choose(self, victim: str, connected: Sequence[int]) -> int:
        aliases = self._aliases
        coordinators = {"group": aliases.owner(GROUPS), "transaction": aliases.owner(TRANSACTIONS)}
        if victim == "leader":
            topics = self._rule.settings.topics
            written = {aliases.owner(role) for role in aliases.ends if role[0] in topics}
            # A program whose commits hang stops writing, so its coordinators come last.
            return min(ALIASES, key=lambda a: (a not in written, a in coordinators.values()))
        if victim in coordinators:
            return coordinators[victim]
        # It has its roles back, as after a preferred election.
        aliases.away, aliases.epoch = (), aliases.epoch + 1
        return connected[int(victim or 0) % len(connected)]

    def _crash(self) -> None:
        self._close()
        self._later(_SESSION_S, self._elect)

    def _shut_down(self) -> None:
        self._elect()
        self._later(_SHUTDOWN_S, self._close)

    def _isolate(self) -> None:
        aliases, victim = self._aliases, self._victim
        aliases.deposed = {
            role: victim for role in aliases.replicas if aliases.owner(role) == victim
        }
        self._later(_SESSION_S, self._elect)

    def _move(self) -> None:
        aliases = self._aliases
        for role in (*aliases.replicas, GROUPS, TRANSACTIONS):
            if self._random.random() < _MOVED_SHARE:
                aliases.shifts[role] += self._random.choice(ALIASES[1:])
        self._announce()
        self._later(_ROUND_S, self._move)

    def _give_roles_away(self) -> None:
        aliases = self._aliases
        for role in (*aliases.replicas, GROUPS, TRANSACTIONS):
            if aliases.owner(role) == self._victim:
                aliases.shifts[role] += self._random.choice(ALIASES[1:])
        self._announce()

    def _take_offline(self) -> None:
        """The victim is the number of a partition."""
        self._aliases.offline = int(self._rule.settings.victim)
        self._announce()

    def _close_all(self) -> None:
        self._aliases.down = ALIASES
        for alias in ALIASES:
            self._disconnect(alias)

    def _close(self) -> None:
        self._aliases.down = (self._victim,)
        self._disconnect(self._victim)

    def _elect(self) -> None:
        self._aliases.away = self._aliases.fenced = (self._victim,)
        self._announce()

    def _announce(self) -> None:
        self._aliases.epoch += 1
        self._rule.facts["is_elected"] = True

    def _awaits_followers(self, route: Route, request: Request) -> bool:
        """With acks=all, an isolated leader responds only once it has learnt of its successor."""
        is_waiting = request.api == "Produce" and request.body.get("Acks") == -1
        return is_waiting and self._aliases.is_at_deposed(request, route)

    def _later(self, delay_s: float, step: Callable[[], None]) -> None:
        asyncio.get_running_loop().call_later(
            delay_s, lambda: step() if self._rule.is_active else None
        )

    def _end(self) -> None:
        del self._rule.pending[self]
        aliases = self._aliases
        # A write that was acknowledged is lost only if another leader has taken over.
        if aliases.deposed and not self._rule.facts["is_elected"]:
            self._elect()
        if aliases.offline is not None:
            aliases.offline = None
            self._announce()
        aliases.down, aliases.fenced, aliases.deposed, aliases.rule = (), (), {}, None
