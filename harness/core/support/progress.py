"""Callbacks that report the progress of a run."""

from collections.abc import Callable
from dataclasses import dataclass

Say = Callable[[str], None]
"""Receives a message for the user."""


@dataclass(frozen=True, slots=True)
class Progress:
    """Callbacks that report the progress of a run.

    Attributes:
        phase: called with the name of each phase when it starts.
        counts: called about once a second with the sum of the clients' counters.
        load_started: called with `origin_ns`, the monotonic time at which the load starts. All
            displayed times are seconds since then.
    """

    phase: Callable[[str], None] = lambda _: None
    say: Say = lambda _: None
    counts: Callable[[dict[str, int]], None] = lambda _: None
    load_started: Callable[[int], None] = lambda _: None
