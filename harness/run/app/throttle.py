"""Keeps the input of a slow program at a low rate, without starving one that batches by count."""

import threading
import time
from bisect import bisect
from collections import deque
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import asdict

from harness.core.app.event_clock import EventClock
from harness.core.app.model import AppSpec
from harness.core.errors import ClusterBroken
from harness.run.app.ledger import Ledger
from harness.run.client_process import ClientProcess

_BACKLOG_S = 5.0
"""The program is far behind with more than this many seconds of input."""
_CURRENT_NS = 2_000_000_000
"""A program keeps up if it has processed inputs of this age."""
_BURST_S = 2.0
"""The inputs that arrive within this time count as one batch."""


class Throttle:
    """Switches the producers between their full rate and the low rate at which they start.

    Attributes:
        full_since_ns: since when they have sent at the full rate; None while they do not.
    """

    def __init__(self, spec: AppSpec, ledger: Ledger) -> None:
        self._spec, self._ledger = spec, ledger
        self.full_since_ns: int | None = None
        self._producers: Sequence[ClientProcess] = ()
        self._limit = 0.0
        self._arrivals = deque[tuple[float, int]]()
        self._follows_backlog = self._is_paused = False
        self._healthy_seconds: list[int] = []
        self._lock = threading.Lock()

    def take(self, producers: Sequence[ClientProcess]) -> None:
        """The producers begin at the low rate."""
        self._producers, self.full_since_ns = producers, None
        self._limit = _BACKLOG_S * sum(each.spec.settings["rate_per_s"] for each in producers)

    def follow_backlog(self) -> None:
        """From now on, send at the full rate unless the program is far behind."""
        self._follows_backlog = True

    def lift(self) -> None:
        """From now on, send at the full rate: a silent program may be waiting for a full batch."""
        with self._lock:
            self._follows_backlog = False
            self._order(is_slow=False)

    def pause(self, *, is_paused: bool) -> None:
        """Send nothing, whatever the backlog, or continue at the low rate."""
        with self._lock:
            self._is_paused, self.full_since_ns = is_paused, None
            self._tell(is_slow=True, is_paused=is_paused)

    def close_windows(self, clock: EventClock) -> None:
        """During a pause, send the inputs that begin a later event time."""
        self._tell(clock=asdict(clock))

    def adjust(self) -> None:
        """Call this after each refresh of the ledger."""
        now_s, arrivals = time.monotonic(), self._arrivals
        arrivals.append((now_s, self._ledger.arrived))
        while len(arrivals) > 2 and arrivals[0][0] < now_s - _BURST_S:
            arrivals.popleft()
        # Every instance, and one that joins, may be filling a batch as large as the largest so far.
        batch = arrivals[-1][1] - arrivals[0][1]
        self._limit = max(self._limit, (self._spec.instances + 1) * batch)
        is_working = all(self._ledger.processed_since(time.monotonic_ns() - _CURRENT_NS))
        if is_working and self.full_since_ns and self._healthy_seconds[-1:] != [int(now_s)]:
            self._healthy_seconds.append(int(now_s))
        with self._lock:
            if self._follows_backlog:
                limit = self._limit / 2 if self.full_since_ns is None else self._limit
                self._order(is_slow=self._ledger.unreached() > limit)

    def healthy_s(self, since_ns: int) -> int:
        """Return for how long the program has kept up with the full rate in every partition."""
        return len(self._healthy_seconds) - bisect(self._healthy_seconds, since_ns / 1e9)

    def _order(self, *, is_slow: bool) -> None:
        if self._is_paused or is_slow == (self.full_since_ns is None):
            return
        self.full_since_ns = None if is_slow else time.monotonic_ns()
        self._tell(is_slow=is_slow)

    def _tell(self, **pace: object) -> None:
        for producer in self._producers:
            # The run reports a client that has exited.
            with suppress(ClusterBroken):
                producer.order({"do": "slow", **pace})
