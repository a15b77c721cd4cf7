"""Waits for the stages of a pipeline in the order of the flow.

A stage is awaited once those before it work, so their silence never counts as its hang.
"""

import math
import time
from collections.abc import Callable
from dataclasses import dataclass, field

from harness.journals.app import AppHang
from harness.run.app.recovery import Recovery


@dataclass(slots=True)
class PathRecovery:
    """The methods are those of `Recovery`. The stages share the list of `hangs`."""

    stages: list[Recovery] = field(default_factory=list)
    hangs: list[AppHang] = field(default_factory=list)

    @property
    def boundary_ns(self) -> int:
        return self.stages[0].boundary_ns

    @property
    def is_stalled(self) -> bool:
        return any(each.is_stalled for each in self.stages)

    def note_disturbance(self) -> int:
        """From now on, a wait for commits needs a new one. Return the time."""
        now_ns = time.monotonic_ns()
        for each in self.stages:
            each.disturbed_ns = now_ns
        return now_ns

    def catch_up(self, since_ns: int = 0, *, began_ns: int = 0, limit_s: float = math.inf) -> bool:
        left_s = _countdown(limit_s)
        return all(
            each.catch_up(0 if number else since_ns, began_ns=began_ns, limit_s=left_s())
            for number, each in enumerate(self.stages)
        )

    def await_takeover(self) -> bool:
        return all(each.await_takeover() for each in self.stages)

    def await_processing(self, limit_s: float) -> None:
        left_s = _countdown(limit_s)
        for each in self.stages:
            # The stage before it may write rarely, as at the end of a window.
            if each is self.stages[0] or each.ledger.arrival_ns:
                each.await_processing(left_s())

    def settle_missing(self) -> str:
        """Settle the inputs up to the latest boundary; return the first problem, or ""."""
        problems = [each.settle_missing(each.boundary_ns) for each in self.stages]
        return next(filter(None, problems), "")

    def restart_s(self) -> float:
        return max(each.restart_s() for each in self.stages)

    def restart(self, still_s: float) -> None:
        """A wrong result does not show which stage hangs, so all are restarted."""
        for each in self.stages:
            each.restart(still_s)


def _countdown(limit_s: float) -> Callable[[], float]:
    end_s = time.monotonic() + limit_s
    return lambda: max(0.0, end_s - time.monotonic())
