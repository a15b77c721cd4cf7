"""Waiting with a timeout on the monotonic clock, and reporting waits that take long."""

import logging
import math
import threading
import time
from collections.abc import Callable, Collection, Iterator
from concurrent import futures
from contextlib import contextmanager
from dataclasses import dataclass
from typing import TypeVar

from harness.core.errors import WaitTimeout
from harness.core.support.progress import Say

T = TypeVar("T")

log = logging.getLogger(__name__)

SIGNAL_CHECK_S = 0.1
"""How often a waiting main thread wakes up to run signal handlers. A signal does not wake it if
it arrives just before the wait, or in another thread."""
_POLL_PARENT_S = 0.1
_NEAR_TIMEOUT = 0.5
"""A wait that used more than this fraction of its timeout is logged."""
_LONG_WAIT_S = 10.0
_REPEAT_S = 20.0
_CHECK_EVERY_S = 0.5


@dataclass(slots=True, eq=False)
class _Wait:
    what: str
    timeout_s: float | None
    thread: int
    start_s: float


# Oldest first. Appending, removing and copying are atomic, so no lock is needed.
_waits: list[_Wait] = []
_are_unreported = threading.Event()


@contextmanager
def waiting_for(what: str, *, timeout_s: float | None = None) -> Iterator[None]:
    """Mark a block as a wait, which `report_long_waits` reports if it takes long.

    `wait_until` does this itself. Use it around other blocking calls. `what` is a noun phrase;
    `timeout_s` is only displayed.
    """
    wait = _Wait(what, timeout_s, threading.get_ident(), time.monotonic())
    _waits.append(wait)
    try:
        yield
    finally:
        _waits.remove(wait)


def first_done(pending: Collection[futures.Future[T]]) -> futures.Future[T]:
    """Wait until one of the futures is done, and return it. Signals are handled meanwhile."""
    while not any(future.done() for future in pending):
        futures.wait(pending, SIGNAL_CHECK_S, futures.FIRST_COMPLETED)
    return next(future for future in pending if future.done())


class LongWaits:
    """Selects the waits to report: after 10 s, and again every 20 s."""

    def __init__(self) -> None:
        self._reported_s: dict[_Wait, float] = {}

    def messages(self, now_s: float) -> list[str]:
        """Return the messages due at a monotonic time: the innermost long wait of each thread."""
        waits = [wait for wait in _waits.copy() if now_s - wait.start_s >= _LONG_WAIT_S]
        self._reported_s = {wait: at_s for wait, at_s in self._reported_s.items() if wait in waits}
        messages = []
        for wait in {wait.thread: wait for wait in waits}.values():
            if wait in self._reported_s and now_s - self._reported_s[wait] < _REPEAT_S:
                continue
            # The enclosing waits count as reported too.
            self._reported_s |= {outer: now_s for outer in waits if outer.thread == wait.thread}
            limit = "" if wait.timeout_s is None else f", timeout {wait.timeout_s:,.0f} s"
            messages.append(
                f"waiting for {wait.what} ({now_s - wait.start_s:,.0f} s so far{limit})"
            )
        return messages


@contextmanager
def report_long_waits(say: Say) -> Iterator[None]:
    """Report the long waits of all threads while the block runs.

    A separate thread reports them, so a wait is reported even while its condition blocks.
    """
    done = threading.Event()

    def report() -> None:
        long_waits = LongWaits()
        while not done.wait(_CHECK_EVERY_S):
            for message in (
                () if _are_unreported.is_set() else long_waits.messages(time.monotonic())
            ):
                say(message)

    thread = threading.Thread(target=report, name="long waits", daemon=True)
    thread.start()
    try:
        yield
    finally:
        done.set()
        thread.join()


@contextmanager
def unreported_waits() -> Iterator[None]:
    """Report no wait of any thread, while the block has dozens that wait at any time."""
    _are_unreported.set()
    try:
        yield
    finally:
        _are_unreported.clear()


class StopOf(threading.Event):
    """An event that also counts as set when `other` is set."""

    def __init__(self, other: threading.Event) -> None:
        super().__init__()
        self._other = other

    def is_set(self) -> bool:
        """Return whether either event is set."""
        return super().is_set() or self._other.is_set()

    def wait(self, timeout: float | None = None) -> bool:
        """Wait until either event is set; return False on timeout."""
        end = None if timeout is None else time.monotonic() + timeout
        while not self.is_set():
            left_s = _POLL_PARENT_S if end is None else end - time.monotonic()
            if left_s <= 0:
                return False
            super().wait(min(_POLL_PARENT_S, left_s))
        return True


def wait_until(
    condition: Callable[[], T | None],
    *,
    timeout_s: float,
    what: str,
    interval_s: float = 0.1,
    stop: threading.Event | None = None,
) -> T:
    """Return the first truthy value of the condition.

    Args:
        condition: called at least once, then every `interval_s` seconds.
        timeout_s: a call that starts before the timeout may return after it.
        what: a noun phrase for error and progress messages, such as "a new leader".
        interval_s: the pause between calls.
        stop: ends the wait when set.

    Raises:
        WaitTimeout: the timeout expired or `stop` was set. The message includes the last value,
            unless it is None or False.
    """
    begin = time.monotonic()
    stop = stop or threading.Event()
    with waiting_for(what, timeout_s=timeout_s if timeout_s < math.inf else None):
        while True:
            value = condition()
            waited_s = time.monotonic() - begin
            if value:
                if waited_s > _NEAR_TIMEOUT * timeout_s:
                    log.info("waited %.1f of at most %g s for %s", waited_s, timeout_s, what)
                return value
            if waited_s >= timeout_s:
                raise WaitTimeout(f"Waited {timeout_s:g} s for {what}{_last_seen(value)}.")
            if stop.wait(min(interval_s, timeout_s - waited_s)):
                waited_s = time.monotonic() - begin
                raise WaitTimeout(
                    f"Stopped waiting for {what} after {waited_s:.1f} of {timeout_s:g} s"
                    f"{_last_seen(value)}."
                )


def occurs(
    condition: Callable[[], object],
    *,
    timeout_s: float,
    what: str,
    interval_s: float = 0.1,
    stop: threading.Event | None = None,
) -> bool:
    """Wait for a condition that need not come true, and return whether it did."""
    try:
        wait_until(condition, timeout_s=timeout_s, what=what, interval_s=interval_s, stop=stop)
    except WaitTimeout:
        return False
    return True


def _last_seen(value: object) -> str:
    return "" if value is None or value is False else f"; last seen: {value!r}"


def pause(seconds: float, stop: threading.Event | None = None) -> bool:
    """Sleep for a scheduled time; return True if `stop` was set.

    To wait for a condition, use `wait_until`.
    """
    return (stop or threading.Event()).wait(max(0.0, seconds))
