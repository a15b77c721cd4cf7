"""The links of the fault `client_faults`: their kinds, their notation, and how they are drawn."""

import re
from collections.abc import Mapping
from dataclasses import dataclass
from random import Random
from typing import Any

from harness.core.errors import UsageError

_LINK = re.compile(r"(?P<kind>[a-z]+)(?::(?P<seconds>\d{1,3}(?:\.\d+)?))?(?:@(?P<aim>[1-9]\d?))?")
_SECONDS = (0.2, 0.2, 0.2, 0.5, 0.5, 1.0, 2.5, 8.0)
"""The last two outlast the short timeouts of a request, and those of a send and a session."""
_AIMED_SHARE, _AIMED_AT = 0.55, (1, 1, 2, 2, 3, 4)
_LINK_S = 0.2
"""About how long a link waits for its request."""
_MOVE_MS = 200


@dataclass(frozen=True, slots=True)
class Kind:
    """A link's rule, and how often it is drawn.

    One that `is_imitated` stands for something that a broker does. The others are real failures of
    a connection.
    """

    settings: Mapping[str, Any]
    weight: int = 1
    lasts: bool = False
    is_imitated: bool = False


def _failover(how: str, weight: int = 1, *, lasts: bool = True) -> Kind:
    return Kind({"effect": "failover", "how": how}, weight, lasts, is_imitated=True)


KINDS: Mapping[str, Kind] = {
    "reset": Kind({"effect": "reset"}, 3),
    "drop": Kind({"effect": "drop"}, 4),
    "delay": Kind({"effect": "delay"}, lasts=True),
    "stall": Kind({"effect": "drop", "before": True}, lasts=True),
    "refuse": Kind({"effect": "close"}, lasts=True),
    "silence": Kind({"effect": "silence", "resets_silent": True}, lasts=True),
    "error": Kind({"effect": "sweep"}, 6, is_imitated=True),
    "move": _failover("move", 5, lasts=False),
    "restart": _failover("restart"),
    "outage": _failover("outage"),
    "blackout": _failover("blackout"),
}


@dataclass(frozen=True, slots=True)
class Link:
    """`aim` counts the next requests of the client that met the previous link; 0 is not aimed."""

    kind: str
    seconds: float = 0.0
    aim: int = 0

    def __str__(self) -> str:
        return (
            self.kind + f":{self.seconds:g}" * bool(self.seconds) + f"@{self.aim}" * bool(self.aim)
        )

    def in_gateway(self, nth: int) -> dict[str, Any]:
        """Return the fields of the gateway's `Link`. Unless aimed, it begins at the nth request."""
        for_ms = _MOVE_MS if self.kind == "move" else round(1000 * self.seconds)
        delay = {"ms": for_ms} if self.kind == "delay" else {}
        return {
            "settings": {**KINDS[self.kind].settings, **delay},
            "nth": self.aim or nth,
            # A delay begins only with the response, and ends by itself.
            "for_ms": for_ms + 1000 * bool(delay),
            "is_aimed": bool(self.aim),
        }


def links_of(chain: str) -> list[Link]:
    """Parse a chain, or raise UsageError."""
    links = []
    for word in chain.split():
        match = _LINK.fullmatch(word)
        if not match or match["kind"] not in KINDS:
            raise UsageError(
                f"{word!r} is not a link such as drop, outage:3 or error@2. Its kind must be one "
                f"of {', '.join(KINDS)}."
            )
        links.append(Link(match["kind"], float(match["seconds"] or 0), int(match["aim"] or 0)))
        if KINDS[match["kind"]].lasts != bool(links[-1].seconds):
            advice = "leave its seconds out" if links[-1].seconds else "add its seconds, as in :3"
            raise UsageError(f"The link {word!r} is not valid: {advice}.")
    return links


def drawn_chain(random: Random, hold_s: float) -> str:
    """Return links for about that long. Each chain lacks some kinds, so that others are dense."""
    kinds = random.sample(list(KINDS), random.randint(3, len(KINDS)))
    links: list[Link] = []
    now_s = ended_s = 0.0
    while not links or ended_s + _LINK_S < hold_s:
        (kind,) = random.choices(kinds, [KINDS[each].weight for each in kinds])
        aim = random.choice(_AIMED_AT) if links and random.random() < _AIMED_SHARE else 0
        now_s = (now_s if aim else ended_s) + _LINK_S
        seconds = min(random.choice(_SECONDS), max(_SECONDS[0], round(hold_s - now_s, 1)))
        links.append(Link(kind, seconds * KINDS[kind].lasts, aim))
        ended_s = max(ended_s, now_s + links[-1].seconds)
    return " ".join(map(str, links))
