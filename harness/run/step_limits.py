"""Decide which steps of a plan no longer fit in a run's time, and record those that are skipped."""

import math
import threading
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any

from harness.core.fault import brief
from harness.core.scenario import Step
from harness.core.support.progress import Say
from harness.journals.faults import read_faults
from harness.journals.run_dir import RunDir
from harness.journals.run_info import read_info

WIND_DOWN_S = 35.0
"""The time that a run usually needs after its last fault: restart, recovery and final read."""

OUT_OF_TIME = "the campaign's budget had no time left for it"
TOO_LATE = "earlier steps took so long that the run's duration was over"
NO_TARGET = "the cluster had not recovered, or no broker was an eligible target"
AFTER_SKIPPED = "the step before it was skipped"


@dataclass(slots=True, kw_only=True)
class StepLimits:
    """The times by which steps must begin and end, on the monotonic clock. By default none.

    Attributes:
        begin_by_s: no pattern begins later. One that has begun is completed.
        end_by_s: no step begins whose hold would end later.
        skips_impossible: also skip a step that has no eligible target, or whose cluster has not
            recovered. Otherwise it fails, which makes the run UNKNOWN. Such a run also tries a
            failpoint without a hit again.
        skipped: the entries of `skipped_steps` in run.json.
    """

    begin_by_s: float = math.inf
    end_by_s: float = math.inf
    skips_impossible: bool = False
    say: Say = lambda _: None
    clock: Callable[[], float] = time.monotonic
    skipped: list[dict[str, Any]] = field(default_factory=list)
    _lock: threading.Lock = field(default_factory=threading.Lock)

    def left_s(self, step: Step, *, begins_pattern: bool) -> float:
        """Return how much longer a step may wait to begin; negative if it is too late."""
        latest_s = min(self.end_by_s - step.hold_s, self.begin_by_s if begins_pattern else math.inf)
        return latest_s - self.clock()

    def why_too_late(self, step: Step, *, begins_pattern: bool) -> str | None:
        """Return why a step cannot begin now, or None if it can."""
        if self.left_s(step, begins_pattern=False) < 0:
            return OUT_OF_TIME
        return TOO_LATE if self.left_s(step, begins_pattern=begins_pattern) < 0 else None

    def skip(self, fault_id: str, step: Step, reason: str) -> None:
        """Record a skipped step. Only the first of consecutive ones with a reason is printed."""
        entry = {"id": fault_id, "fault": brief(step.fault), "at_s": step.at_s, "reason": reason}
        with self._lock:
            is_repeat = bool(self.skipped) and self.skipped[-1]["reason"] == reason
            self.skipped.append(entry)
        if not is_repeat:
            self.say(f"fault {fault_id}: {entry['fault']} skipped: {reason}")


def had_no_time_for_faults(run_dir: RunDir) -> bool:
    """Return whether a campaign's budget ended before a run had injected its first fault."""
    is_cut_short = any(step.reason == OUT_OF_TIME for step in read_info(run_dir).skipped_steps)
    return is_cut_short and not read_faults(run_dir.path)
