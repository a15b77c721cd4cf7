"""Fits the rate of the input to the program's speed, without starving one that batches by count."""

import math
import threading
import time
from bisect import bisect
from collections import deque
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import asdict
from itertools import pairwise

from harness.core.app.event_clock import EventClock
from harness.core.app.model import AppSpec
from harness.core.errors import ClusterBroken
from harness.run.app.ledger import Ledger
from harness.run.client_process import ClientProcess

_BACKLOG_S = 5.0
"""The program is far behind with more than this many seconds of work."""
_CURRENT_NS = 2_000_000_000
"""A program keeps up if it has processed inputs of this age."""
_BURST_S = 2.0
"""The inputs that arrive within this time count as one batch."""
_LOW, _HIGH, _LIFTED = 0.25, 4.0, 10.0
"""The rates as multiples of the highest speed so far. The high one shows if it can go faster."""
_LOWEST_PER_S = 1.0
_TRIAL_S, _SHRUNK = 10.0, 0.8
"""The low rate is halved unless the backlog shrinks to this share in this time."""
_NEW_OBSERVER_S = 10.0
_NOTICEABLE = 0.2
"""The producers are told of a change of at least this share."""


class Throttle:
    """Switches the producers between a high rate and, while the program is behind, a low one.

    Attributes:
        full_since_ns: since when they have sent at the high rate; None while they do not.
        clock: the latest event time to which they were told to jump.
    """

    def __init__(self, spec: AppSpec, ledger: Ledger) -> None:
        self._spec, self._ledger = spec, ledger
        self.full_since_ns: int | None = None
        self.clock: EventClock | None = None
        self._producers: Sequence[ClientProcess] = ()
        self._first_per_s = self._full_per_s = 0.0
        self._rate_per_s: float | None = None
        self._batch, self._measures_from_s = 0, 0.0
        self._arrivals = deque[tuple[float, int]]()
        self._is_ready = self._is_lifted = self._is_paused = self._is_behind = False
        self._low_share, self._trial = 1.0, (-math.inf, math.inf)
        self._calm: list[tuple[float, int]] | None = None
        self._calm_per_s = self._longest_gap_s = 0.0
        self._keeps_pace = False
        self._healthy_seconds: list[int] = []
        self._lock = threading.Lock()

    def take(self, producers: Sequence[ClientProcess]) -> None:
        """Control these producers. They have begun at their first rate."""
        with self._lock:
            settings = [each.spec.settings for each in producers]
            self._first_per_s = sum(each["first_rate_per_s"] for each in settings)
            self._full_per_s = sum(each["rate_per_s"] for each in settings)
            self._producers, self._rate_per_s = producers, math.inf
            self._order()

    def ignore_burst(self) -> None:
        """A new observer is about to read many outputs at once, which shows no speed."""
        self._measures_from_s = time.monotonic() + _NEW_OBSERVER_S

    def follow_backlog(self) -> None:
        """From now on, send at the high rate unless the program is far behind."""
        self._is_ready, self._is_lifted = True, False

    def begin_calm(self) -> None:
        self._calm = []

    def end_calm(self) -> None:
        """Take the program's usual pace from the arrivals since `begin_calm`."""
        calm, self._calm = self._calm or [], None
        self._longest_gap_s = max((b[0] - a[0] for a, b in pairwise(calm)), default=0.0)
        if self._longest_gap_s:
            self._calm_per_s = (calm[-1][1] - calm[0][1]) / (calm[-1][0] - calm[0][0])

    def keep_pace(self, *, is_on: bool) -> None:
        """Send at least at the program's usual pace, or follow the backlog again."""
        with self._lock:
            self._keeps_pace = is_on
            self._order()

    def lift(self) -> None:
        """From now on, ignore the backlog: a silent program may be waiting for a full batch."""
        with self._lock:
            self._is_lifted = True
            self._order()

    def pause(self, *, is_paused: bool) -> None:
        """Send nothing, whatever the backlog, or continue."""
        with self._lock:
            self._is_paused = is_paused
            self._order()

    def close_windows(self, clock: EventClock) -> None:
        """During a pause, send the inputs that begin a later event time."""
        self.clock = clock
        self._tell(clock=asdict(clock))

    def transact(self, *, is_on: bool) -> None:
        """Send one small transaction after another, or return to the rate."""
        self._tell(do="transact", is_on=is_on)

    def adjust(self) -> None:
        """Call this after each refresh of the ledger."""
        now_s, arrivals = time.monotonic(), self._arrivals
        has_arrived = bool(arrivals) and self._ledger.arrived > arrivals[-1][1]
        arrivals.append((now_s, self._ledger.arrived))
        if has_arrived and (calm := self._calm) is not None:
            calm.append(arrivals[-1])
        while len(arrivals) > 2 and arrivals[0][0] < now_s - _BURST_S:
            arrivals.popleft()
        if now_s > self._measures_from_s:
            self._batch = max(self._batch, arrivals[-1][1] - arrivals[0][1])
        is_working = all(self._ledger.processed_since(time.monotonic_ns() - _CURRENT_NS))
        if is_working and self.full_since_ns and self._healthy_seconds[-1:] != [int(now_s)]:
            self._healthy_seconds.append(int(now_s))
        # Every instance, and one that joins, may be filling a batch as large as the largest so far.
        instances = sum(each.instances for each in self._spec.programs)
        limit = max(_BACKLOG_S * self._at(1), (instances + 1) * self._batch)
        with self._lock:
            backlog = self._ledger.backlog()
            self._is_behind = backlog > (limit / 2 if self._is_behind else limit)
            if not self._is_behind:
                self._low_share, self._trial = 1.0, (-math.inf, math.inf)
            elif has_arrived and now_s >= self._trial[0] + _TRIAL_S:
                # A program that writes in bursts is far slower than they suggest.
                self._low_share /= 2 if backlog > _SHRUNK * self._trial[1] else 1
                self._trial = now_s, backlog
            self._order()

    def patience_s(self, limit_s: float) -> float:
        """Extend a limit of silence for a program that writes rarely, such as at checkpoints."""
        return max(limit_s, 2 * self._longest_gap_s)

    def healthy_s(self, since_ns: int) -> int:
        """Return for how long the program has kept up with the high rate in every partition."""
        return len(self._healthy_seconds) - bisect(self._healthy_seconds, since_ns / 1e9)

    def _at(self, multiple: float) -> float:
        """Return a multiple of the program's speed, within the limits of the rate."""
        speed = self._batch / _BURST_S or math.inf
        return min(self._full_per_s, max(_LOWEST_PER_S, multiple * speed))

    def _order(self) -> None:
        rate: float | None
        if self._is_paused:
            rate, is_high = None, False
        elif self._is_lifted or (self._is_ready and not self._is_behind):
            rate, is_high = self._at(_LIFTED if self._is_lifted else _HIGH), True
        else:
            rate = min(self._first_per_s, self._at(_LOW) if self._is_behind else math.inf)
            rate = max(min(rate, _LOWEST_PER_S), rate * self._low_share)
            rate, is_high = max(rate, self._calm_per_s * self._keeps_pace), False
        self.full_since_ns = (self.full_since_ns or time.monotonic_ns()) if is_high else None
        before = self._rate_per_s
        is_near = rate and before and math.isclose(rate, before, rel_tol=_NOTICEABLE)
        if rate != before and (not is_near or rate == self._full_per_s):
            self._rate_per_s = rate
            self._tell(rate_per_s=rate and rate / len(self._producers))

    def _tell(self, **pace: object) -> None:
        for producer in self._producers:
            # The run reports a client that has exited.
            with suppress(ClusterBroken):
                producer.order({"do": "slow", **pace})
