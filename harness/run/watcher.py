"""A background thread that polls during a run."""

import logging
import threading
from collections.abc import Callable

from harness.core.wait import pause

log = logging.getLogger(__name__)


class Watcher:
    """Calls `repeat` in a thread, pausing `every_s` between calls, from `start` until `stop`.

    An exception does not stop the watcher, but the first one is kept in `failure`, so `repeat` must
    catch expected errors. `at_end` is called after the last poll, unless it is still blocked.
    """

    def __init__(
        self,
        name: str,
        repeat: Callable[[], None],
        *,
        every_s: float,
        at_end: Callable[[], None] = lambda: None,
    ) -> None:
        self._name = name
        self._repeat = repeat
        self._every_s = every_s
        self._at_end = at_end
        self._error: Exception | None = None
        self.stopping = threading.Event()
        self.has_polled = threading.Event()
        self._thread = threading.Thread(target=self._watch, daemon=True, name=name)

    def start(self) -> None:
        self._thread.start()

    def stop(self, *, limit_s: float = 10.0) -> bool:
        """Stop polling; return whether the last poll finished within the limit."""
        self.stopping.set()
        if self._thread.ident is not None:
            self._thread.join(timeout=limit_s)
        if self._thread.is_alive():
            return False
        self._at_end()
        return True

    @property
    def is_stopped(self) -> bool:
        """Whether `stop` was called while the thread is still blocked in a poll."""
        return self.stopping.is_set() and self._thread.is_alive()

    @property
    def failure(self) -> str | None:
        """A message about the first error, if any."""
        if self._error is None:
            return None
        return f"The {self._name} failed, so it may have missed something: {self._error!r}."

    def _watch(self) -> None:
        while True:
            try:
                self._repeat()
            except Exception as error:
                if self.stopping.is_set():
                    # Its journal may already be closed.
                    return
                log.debug("the %s failed", self._name, exc_info=True)
                self._error = self._error or error
            self.has_polled.set()
            if pause(self._every_s, self.stopping):
                return
