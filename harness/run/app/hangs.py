"""Decides what a wait for the program does next. It has no clock, and changes nothing."""

from dataclasses import dataclass
from typing import Literal

Next = Literal["done", "wait", "await-later", "lift", "confirm", "give-up"]
"""The next step of a wait.

- await-later: the program has done all that it was given, so the newer inputs are awaited too.
- lift: send more input, because the program may be waiting for a full batch.
- confirm: it has hung, unless the cluster or a client of the run is the reason for the silence.
"""

LIFT_SHARE = 2 / 3
"""After this share of the limit, the input no longer follows the backlog."""
_EXCUSED_S = 300.0
"""How much longer a silence may last that has another explanation."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Seen:
    """One observation during a wait.

    Attributes:
        is_recovered: the program has done the awaited work and commits, with all its instances.
        silent_s: for how long nothing of that has come. It is a hang after `limit_s`.
        is_starved: it lacks only inputs that are still to come, or have come since it was awaited.
        has_worked: only a commit or an instance is lacking, for which more input is no help.
        awaits_key: it works, but has not got far enough to tell a lost input from a stuck one.
        is_starting: an instance has just started, or Kafka still waits for a dead one.
        is_failing: it exits in a loop, or has never read some partition.
    """

    is_recovered: bool
    silent_s: float
    limit_s: float
    is_starved: bool = False
    has_worked: bool = False
    awaits_key: bool = False
    is_starting: bool = False
    is_failing: bool = False


def next_step(seen: Seen) -> Next:
    if seen.is_recovered:
        return "done"
    if seen.is_starved:
        return "await-later"
    if seen.awaits_key:
        return "wait"
    if seen.silent_s >= seen.limit_s + _EXCUSED_S * (not seen.is_failing):
        return "give-up"
    if seen.silent_s >= seen.limit_s and not seen.is_starting:
        return "confirm"
    return "lift" if seen.silent_s > LIFT_SHARE * seen.limit_s and not seen.has_worked else "wait"
