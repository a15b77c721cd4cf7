"""The steps of a plan that have not started, and when each of them may."""

import time
from collections.abc import Sequence
from dataclasses import dataclass, replace
from itertools import takewhile
from typing import Any

from harness.core.event import Awaited
from harness.core.fault import describe, phrase
from harness.core.scenario import Step

LISTEN_EVERY_NS = 20_000_000
ALONE = "alone"
"""The single-fault pattern. Several of these can be active at once."""


@dataclass(slots=True)
class PendingStep:
    """A step that has not started.

    Attributes:
        due_ns: its earliest start, on the monotonic clock.
        opens: whether it is the first step of a multi-step pattern.
        listening_ns: when listening for its event began.
        attempt_of: the id of the planned step that it repeats, as attempt number `attempt`.
    """

    fault_id: str
    step: Step
    due_ns: int
    opens: bool = False
    listening_ns: int = 0
    awaited: Awaited | None = None
    attempt_of: str | None = None
    attempt: int = 1

    @property
    def begins_pattern(self) -> bool:
        """Whether it is the first or only step of its pattern."""
        return self.opens or (self.step.after is None and self.step.pattern in ("", ALONE))

    def begins_ns(self, now_ns: int) -> int:
        """Return its start time or, while its event has not occurred, when to check again."""
        after = self.step.after
        if after is None:
            return self.due_ns
        if self.awaited is None:
            # The preceding step is in another track and has not begun.
            return now_ns + LISTEN_EVERY_NS
        # A step that waits for an event never starts before its scheduled time.
        since_ns = max(self.due_ns, self.listening_ns)
        last_ns = since_ns + int(after.within_s * 1e9)
        came_ns = self.awaited.came_ns
        if came_ns is None:
            return min(last_ns, now_ns + LISTEN_EVERY_NS) if now_ns < last_ns else last_ns
        return max(self.due_ns, came_ns + int(after.delay_s * 1e9))

    def awaited_json(self) -> dict[str, Any] | None:
        """Return the awaited event and when it occurred; None if the step has no event."""
        if self.step.after is None or self.awaited is None:
            return None
        return {
            "event": phrase(describe(self.step.after.event)),
            "delay_s": self.step.after.delay_s,
            "came_ns": self.awaited.came_ns,
        }


def next_attempt(
    missed: PendingStep, planned: Sequence[PendingStep], begin_ns: int
) -> list[PendingStep]:
    """Return the steps that arm a failpoint again, starting now.

    One that opens a pattern may need the other steps to reach it, so they are repeated too.
    """
    ids = [entry.fault_id for entry in planned]
    first, *later = planned[ids.index(missed.attempt_of or missed.fault_id) :]
    if first.opens:
        entries = [first, *takewhile(lambda entry: not entry.begins_pattern, later)]
    else:
        entries = [replace(first, step=replace(first.step, after=None, pattern=ALONE))]
    shift_s = (time.monotonic_ns() - begin_ns) / 1e9 - first.step.at_s
    steps = [replace(entry.step, at_s=round(entry.step.at_s + shift_s, 2)) for entry in entries]
    return [
        PendingStep(
            f"{entry.fault_id}-attempt-{missed.attempt + 1}",
            step,
            opens=entry.opens,
            due_ns=begin_ns + int(step.at_s * 1e9),
            attempt_of=entry.fault_id,
            attempt=missed.attempt + 1,
        )
        for entry, step in zip(entries, steps, strict=True)
    ]


def opens_pattern(step: Step, before: Step | None) -> bool:
    """Return whether a step is the first of a multi-step pattern."""
    if step.after is not None or step.pattern in ("", ALONE):
        return False
    if before is None or before.pattern != step.pattern:
        return True
    return step.at_s >= before.at_s + before.hold_s
