"""Limit a wait by the time for which no fault explains it."""

import math
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import TypeVar

from harness.core.errors import WaitTimeout

T = TypeVar("T")


@dataclass(slots=True, kw_only=True)
class Patience:
    """The limit of one wait, which starts again whenever `is_quiet` reports an active fault."""

    limit_s: float = math.inf
    is_quiet: Callable[[], bool] = lambda: True
    clock: Callable[[], float] = lambda: time.monotonic()
    _since_s: float = field(init=False)

    def __post_init__(self) -> None:
        self._since_s = self.clock()

    def is_over(self) -> bool:
        """Return whether the limit has passed. It must be polled, or it misses a fault."""
        if not self.is_quiet():
            self._since_s = self.clock()
        return self.clock() - self._since_s >= self.limit_s

    def limited(self, condition: Callable[[], T], *, what: str) -> Callable[[], T]:
        """Return a condition for `wait_until` that raises WaitTimeout once the limit has passed."""

        def poll() -> T:
            result = condition()
            if not result and self.is_over():
                raise WaitTimeout(f"Waited {self.limit_s:g} s with no fault active for {what}.")
            return result

        return poll
