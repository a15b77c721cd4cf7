"""Draws a program for the checklist: its bug or none, its timings, and a mishap of the run.

tests/unit/program_model.py simulates such a program, and tests/suites/programs/switched.py is one.
"""

import math
from dataclasses import dataclass
from random import Random

BUGS = {
    "auto-commit": "kill-before-produce",
    "ignores-errors": "writes-refused",
    "ignores-one-error": "fatal-errors",
    "dead-worker": "fatal-errors",
    "starts-at-end": "kill-before-first-commit",
    "hangs-in-rebalance": "instance-joins",
    "stops-committing": "writes-refused",
}
"""The case that must find each bug."""
OTHER_CASES = (
    "kill-before-first-commit",
    "kill-before-produce",
    "kill-after-produce",
    "kill-before-commit",
    "kill-after-commit",
    "kill-with-backlog",
    "writes-refused",
    "instance-joins",
    "fatal-errors",
)


@dataclass(frozen=True, kw_only=True)
class Switches:
    """`speed` is in records a second, of all instances. `stalls` is a role of the run's clients."""

    bug: str = ""
    commit_s: float = 0.1
    speed: float = 2000.0
    instances: int = 2
    deduplicates: bool = False
    scales_down: bool = False
    stalls: str = ""
    stalls_after_s: float = 0.0
    """From the start of the first case after the baseline."""
    cases: tuple[str, ...] = ("sigterm",)

    def __str__(self):
        named = ("deduplicates", "scales_down")
        words = [
            self.bug or "correct",
            f"{self.commit_s:g}s",
            f"{self.speed:g}ps",
            f"x{self.instances}",
        ]
        words += [name for name in named if getattr(self, name)]
        return "-".join([*words, *([f"{self.stalls}_stalls"] if self.stalls else [])])


def draw(seed):
    """Every second seed has a bug. `sigterm` is always tried, since its restart could erase one."""
    random = Random(seed)

    def logarithmic(low, high):
        # The limits themselves are the likeliest to fail.
        drawn = math.exp(random.uniform(math.log(low / 2), math.log(high * 2)))
        return round(min(high, max(low, drawn)), 1)

    bug = list(BUGS)[seed // 2 % len(BUGS)] if seed % 2 else ""
    return Switches(
        bug=bug,
        commit_s=logarithmic(0.1, 180),
        speed=logarithmic(5, 2000),
        instances=random.randint(1 + (bug == "hangs-in-rebalance"), 3),
        deduplicates=random.random() < 0.3,
        scales_down=random.random() < 0.3,
        stalls=random.choice(["", "", "observer", "producer"]),
        stalls_after_s=random.uniform(0, 10),
        cases=(BUGS.get(bug) or random.choice(OTHER_CASES), "sigterm"),
    )
