"""The event time of the inputs of a user's program."""

from dataclasses import dataclass, replace
from datetime import datetime
from typing import Self

from harness.core.app.model import KEY_BURST, KEYS

CLOSING_INPUTS = KEYS * KEY_BURST
"""Each producer closes windows with this many inputs, which have every key."""

_STEP_MS = 10
_IN_FLIGHT = 1000
_HOUR_MS = 3_600_000


@dataclass(frozen=True, slots=True, kw_only=True)
class EventClock:
    """A producer's inputs are 10 ms apart from `origin_ms` on, but none is before `floor_ms`.

    After every key has been used twice, the time advances by a further `gap_ms`.
    """

    origin_ms: int = 1_800_000_000_000
    floor_ms: int = 0
    gap_ms: int = 0

    def starting(self, now: datetime) -> Self:
        """Begin 12 hours ago: Streams keeps the changelog of a window for only one day."""
        return replace(self, origin_ms=(int(now.timestamp() * 1000) // _HOUR_MS - 12) * _HOUR_MS)

    def time_ms(self, sequence: int) -> int:
        gaps_ms = sequence // (2 * CLOSING_INPUTS) * self.gap_ms
        return max(self.floor_ms, self.origin_ms + sequence * _STEP_MS + gaps_ms)

    def after_jump(self, jump_s: float, last_sequence: int) -> Self:
        """Return a later clock. The next CLOSING_INPUTS share its `floor_ms`, and so one window."""
        jump_ms = round(jump_s * 1000)
        floor_ms = self.time_ms(last_sequence + _IN_FLIGHT + CLOSING_INPUTS) + jump_ms
        return replace(self, origin_ms=self.origin_ms + jump_ms, floor_ms=floor_ms)
