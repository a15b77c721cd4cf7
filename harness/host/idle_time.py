"""Limits background work to the time that the machine's cores have to spare.

A priority would not do. It does not apply between control groups, so it cannot protect brokers in
containers, and only root can raise it again once the work is urgent.
"""

import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager

import psutil

from harness.core.wait import pause

_IDLE_SHARE = 0.3
"""For each second of work, a core must have been idle for this long, during it or afterwards."""
_CREDIT_S = 0.05
_POLL_S = 0.1


def _idle_s() -> float:
    return float(psutil.cpu_times().idle)


class IdleTime:
    """The work consists of steps. It waits between them, until `is_free` is set."""

    def __init__(self, idle_s: Callable[[], float] = _idle_s) -> None:
        self.is_free = threading.Event()
        self._idle_s, self._seen_s, self._owed_s = idle_s, idle_s(), _IDLE_SHARE

    @contextmanager
    def step(self) -> Iterator[None]:
        while self._owed_s > _CREDIT_S and not self._is_paid() and not pause(_POLL_S, self.is_free):
            pass
        begin_s = time.monotonic()
        try:
            yield
        finally:
            self._owed_s += _IDLE_SHARE * (time.monotonic() - begin_s)

    def _is_paid(self) -> bool:
        """Idle time from long ago pays for no later work."""
        before_s, self._seen_s = self._seen_s, self._idle_s()
        self._owed_s = max(0.0, self._owed_s - (self._seen_s - before_s))
        return not self._owed_s
