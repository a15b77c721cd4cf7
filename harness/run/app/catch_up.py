"""Waits for the program's last outputs, for as long as it makes progress."""

import math
import time
from collections.abc import Callable
from contextlib import suppress

from harness.core.app import AppSpec
from harness.core.errors import WaitTimeout
from harness.core.wait import pause, wait_until
from harness.journals.app import AppAwaited, Outcome
from harness.run.app.ledger import Ledger
from harness.run.context import RunContext

_AFTER_HEAL_S = 3.0
"""Inputs are due until this long after the cluster has recovered, to show that the program has."""
_LIMIT_S = 600.0
"""How long each of the two waits lasts for a program that is slow."""
_TAIL_S = 8.0
"""How long to wait for the inputs that are not due."""
_FINAL_READ_S = 20.0
_POLL_S = 0.25


class CatchUp:
    """The two waits at the end of a run.

    The load continues during the first, because a program may write its output only when it has a
    full batch. The inputs of that time are not due, so they need not arrive unless they are
    overtaken.
    """

    def __init__(self, spec: AppSpec, ledger: Ledger, context: RunContext) -> None:
        self._spec, self._ledger, self._context = spec, ledger, context
        self._due_ns = 0
        self._outcome: Outcome = "unfinished"
        self._still_s = 0.0

    def await_due(self) -> None:
        """With the load running, wait until the program has reached every due input."""
        pause(_AFTER_HEAL_S, self._context.stop)
        self._due_ns = self._ledger.await_acknowledged()
        self._outcome = self._wait(
            lambda: not self._ledger.unreached(self._due_ns),
            if_still="stalled",
            what="the program to catch up with its input",
        )

    def await_rest(self) -> AppAwaited:
        """With the load stopped, wait for the remaining inputs, and return the result."""
        ledger, begin_s = self._ledger, time.monotonic()

        def is_done() -> bool:
            if not ledger.waiting:
                return True
            is_suspect = self._spec.guarantee != "at-most-once" and ledger.has_overtaken()
            return not is_suspect and time.monotonic() > begin_s + _TAIL_S

        if self._outcome == "caught-up":
            ledger.await_acknowledged()
            self._outcome = self._wait(
                is_done, if_still="quiet", what="inputs that have not reached the output"
            )
        return AppAwaited(
            time_ns=time.monotonic_ns(),
            due_ns=self._due_ns or time.monotonic_ns(),
            outcome=self._outcome,
            still_s=round(self._still_s, 1),
        )

    def _wait(self, is_done: Callable[[], bool], *, if_still: Outcome, what: str) -> Outcome:
        context = self._context

        def outcome() -> Outcome | None:
            context.report_counts()
            self._ledger.refresh()
            self._still_s = (time.monotonic_ns() - self._ledger.progress_ns) / 1e9
            if is_done():
                return "caught-up"
            if self._still_s < self._spec.stuck_after_s:
                return None
            is_healthy = context.cluster.has_full_isr(context.topics)
            return if_still if is_healthy and not context.note_failures() else "unfinished"

        limit_s = _LIMIT_S + self._spec.stuck_after_s
        if context.deadline_s < math.inf:
            limit_s = min(limit_s, max(0.0, context.deadline_s - _FINAL_READ_S - time.monotonic()))
        what += f", or {self._spec.stuck_after_s:g} s without progress"
        with suppress(WaitTimeout):
            return wait_until(
                outcome, timeout_s=limit_s, interval_s=_POLL_S, stop=context.stop, what=what
            )
        return "unfinished"
