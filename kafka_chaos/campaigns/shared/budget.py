"""Decide whether another run fits in a campaign's time budget, and when it must end."""

import math
import time
from collections.abc import Sequence
from dataclasses import dataclass, field
from statistics import median

from harness.run.step_limits import WIND_DOWN_S

_GRACE_S = 15.0
"""A run's deadline may pass the budget by this much. Stopping it then takes at most 30 s more."""
_FIRST_VERIFICATION_S = 40.0
_COLD_FACTOR = 4
"""The first verification starts Spark beside a run. Assume it takes this many times as long."""
_SHORTEST_DEADLINE_S = 90.0
"""Leaves the first run time for a cluster and one fault, however small the budget is."""
_SHORTEST_FAULTS_S = 15.0
"""A shortened run has at least this long for its faults."""


@dataclass(slots=True, kw_only=True)
class Budget:
    """A budget that starts when it is created, and the durations seen so far.

    Attributes:
        total_s: None means no limit.
        shortest_run_s: a run starts if it has this much time, even if runs usually take longer.
            It needs more if runs start so slowly that no time would be left for faults.
        startups_s: how long runs took to start their cluster and clients.
    """

    total_s: float | None
    shortest_run_s: float = math.inf
    runs_s: list[float] = field(default_factory=list)
    startups_s: list[float] = field(default_factory=list)
    verifications_s: list[float] = field(default_factory=list)
    _begin_s: float = field(default_factory=lambda: time.monotonic())

    def fits_another_run(self, *, waiting: int, may_shorten: bool = True) -> bool:
        """Return whether one more run and `waiting` pending verifications fit.

        A run that may not be shortened needs as long as the longest one so far.
        """
        if self.total_s is None or not self.runs_s:
            return True
        with_faults_s = median(self.startups_s or [0.0]) + _SHORTEST_FAULTS_S + WIND_DOWN_S
        shortest_s = max(self.shortest_run_s, with_faults_s)
        runs_s = [min(seconds, shortest_s) for seconds in self.runs_s]
        runs_s = runs_s if may_shorten else [max(self.runs_s)]
        needed_s = time_needed_s(runs_s, self.verifications_s, waiting=waiting)
        return time.monotonic() - self._begin_s + needed_s <= self.total_s

    def deadline_s(self, *, jobs: int) -> float:
        """Return when a run must end, on the monotonic clock, so that `jobs` runs are verified."""
        if self.total_s is None:
            return math.inf
        first_s = max(
            [_FIRST_VERIFICATION_S, *(s / _COLD_FACTOR for s in self.verifications_s[:1])]
        )
        verification_s = _last_verification_s(self.verifications_s, default=first_s)
        deadline_s = self._begin_s + self.total_s + _GRACE_S - jobs * verification_s
        return max(deadline_s, time.monotonic() + _SHORTEST_DEADLINE_S)


def time_needed_s(
    runs_s: Sequence[float], verifications_s: Sequence[float], *, waiting: int
) -> float:
    """Estimate the time until one more run is verified, given `waiting` pending verifications.

    Pending runs are verified during the new run, at the median speed.
    """
    beside_s = waiting * median(verifications_s or [0.0])
    return max(median(runs_s), beside_s) + _last_verification_s(verifications_s, default=0.0)


def _last_verification_s(verifications_s: Sequence[float], *, default: float) -> float:
    """Estimate the verification of the last run: the machine is idle, so take the best speed seen.

    The first verification is excluded, because it starts Spark and can take ten times as long.
    """
    return min(verifications_s[1:], default=default)
