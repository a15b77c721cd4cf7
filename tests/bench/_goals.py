"""When a benchmark exits with 1: a wrong result, or a regression from a recorded ratio."""

import math
import sys
import tomllib
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

RECORDED = tomllib.loads(Path(__file__).with_name("recorded.toml").read_text(encoding="utf-8"))
MARGIN = 1.5
"""A ratio may be worse than the recorded one by this factor, because machines and runs differ."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Goal:
    """A measurement and its bounds. `measured` is infinite if the event never happened."""

    name: str
    measured: float
    at_most: float | None = None
    at_least: float | None = None

    @property
    def is_met(self) -> bool:
        return (self.at_most is None or self.measured <= self.at_most) and (
            self.at_least is None or self.measured >= self.at_least
        )

    def __str__(self) -> str:
        bound = f"at most {self.at_most:g}" if self.at_most is not None else ""
        bound = bound or f"at least {self.at_least:g}"
        measured = "not reached" if math.isinf(self.measured) else f"{self.measured:g}"
        return f"{self.name}: {measured} (limit: {bound})"


def against_record(bench: str, name: str, measured: float) -> Goal:
    """Print a ratio, and return the limit that recorded.toml gives it, if any."""
    record, label = RECORDED.get(bench, {}).get(name, {}), f"{bench}, {name}"
    cost, speed = record.get("cost"), record.get("speed")
    sys.stderr.write(f"{label}: {measured:.3g} (recorded: {cost or speed or 'nothing'})\n")
    return Goal(
        name=label,
        measured=measured,
        at_most=cost and cost * MARGIN,
        at_least=speed and speed / MARGIN,
    )


def exit_code(goals: Sequence[Goal]) -> int:
    """Print the missed goals to stderr, and return 1 if there are any."""
    missed = [goal for goal in goals if not goal.is_met]
    for goal in missed:
        sys.stderr.write(f"missed: {goal}\n")
    return 1 if missed else 0
