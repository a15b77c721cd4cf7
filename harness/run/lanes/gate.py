"""Keeps real faults away from the lanes that start, end, or must have none."""

import math
import threading
import time
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import contextmanager

from harness.core.wait import SIGNAL_CHECK_S


class Gate:
    """A lane is `sheltered` from its start to its end, except while it is `exposed`.

    `closed` lets no further lane into the shelter, and waits until it is empty. `episodes` counts
    how often it was closed. After `stop`, nothing waits.
    """

    def __init__(self, stop: threading.Event) -> None:
        self.episodes, self.is_wanted = 0, False
        self._stop, self._changed = stop, threading.Condition()
        self._inside = Counter[bool]()
        """By whether the lane stays there throughout."""
        self._is_closed = self._is_due = False

    def admits(self, *, stays: bool) -> bool:
        return not (self._is_closed or (stays and self._is_due))

    @property
    def has_staying(self) -> bool:
        return self._inside[True] > 0

    @contextmanager
    def sheltered(self, *, stays: bool) -> Iterator[None]:
        self._change(1, stays=stays, when=lambda: self.admits(stays=stays))
        try:
            yield
        finally:
            self._change(-1, stays=stays)

    @contextmanager
    def exposed(self, *, awaits_episode: bool) -> Iterator[None]:
        """With `awaits_episode`, it asks for real faults, and lasts until they are over."""
        wanted = self.episodes + awaits_episode
        self.is_wanted |= awaits_episode
        self._change(-1)
        try:
            yield
        finally:
            self._change(1, when=lambda: not self._is_closed and self.episodes >= wanted)

    @contextmanager
    def closed(self, *, patience_s: float = math.inf) -> Iterator[bool]:
        """Yield whether the shelter is empty. A lane whose clients do not start stays in it."""
        with self._changed:
            # The others go on meanwhile, because such a lane stays for a minute or more.
            self._is_due = True
            self._await(lambda: not self.has_staying)
            self._is_closed, end_s = True, time.monotonic() + patience_s
            self._await(lambda: not self._inside.total() or time.monotonic() > end_s)
            is_empty = not self._inside.total()
            self.is_wanted &= not is_empty
        try:
            yield is_empty
        finally:
            with self._changed:
                self._is_closed = self._is_due = False
                self.episodes += is_empty
                self._changed.notify_all()

    def _change(
        self, by: int, *, stays: bool = False, when: Callable[[], bool] = lambda: True
    ) -> None:
        with self._changed:
            self._await(when)
            self._inside[stays] += by
            self._changed.notify_all()

    def _await(self, condition: Callable[[], bool]) -> None:
        while not (condition() or self._stop.is_set()):
            self._changed.wait(5 * SIGNAL_CHECK_S)
