"""Waits for the program's last outputs, for as long as it makes progress."""

import math
import time
from contextlib import suppress

from harness.core.app.model import AppSpec
from harness.core.errors import WaitTimeout
from harness.core.wait import occurs, pause, wait_until
from harness.journals.app import AppAwaited, AppBaseline, Outcome
from harness.run.app.ledger import Ledger
from harness.run.app.throttle import Throttle
from harness.run.context import RunContext

_AFTER_HEAL_S = 3.0
"""Inputs are due until this long after the cluster has recovered, to show that the program has."""
_LIMIT_S = 600.0
"""How long a wait lasts for a program that is slow."""
_TAIL_S = 8.0
"""How long to wait for the inputs that are not due."""
_IN_FLIGHT_S = 1.0
_SILENCE_S = 5.0
"""After this long without progress, the input is no longer throttled."""
_FINAL_READ_S = 20.0
_POLL_S = 0.25


class CatchUp:
    """The wait at the end of a run.

    The load continues until every due input has arrived or is overdue, because a program may write
    its output only when it has a full batch. The inputs of that time are not due.
    """

    def __init__(
        self, spec: AppSpec, ledger: Ledger, throttle: Throttle, context: RunContext
    ) -> None:
        self._spec, self._ledger, self._throttle, self._context = spec, ledger, throttle, context
        self._due_ns = 0
        self._outcome: Outcome = "unfinished"
        self._still_s = 0.0

    def await_due(self) -> Outcome:
        """With the load running, wait for every due input."""
        pause(_AFTER_HEAL_S, self._context.stop)
        self._due_ns = self._ledger.await_acknowledged()
        self._outcome = self._wait()
        # A restarted instance may have joined during that wait, and its rebalance may lose inputs.
        if self._outcome == "caught-up" and (overtaken_ns := self._overtaken(math.inf)):
            self._ledger.await_acknowledged()
            self._due_ns = max(overtaken_ns)
            self._outcome = self._wait()
        return self._outcome

    def left_s(self) -> float:
        """Return for how long the run's deadline lets it wait."""
        return max(0.0, self._context.deadline_s - _FINAL_READ_S - time.monotonic())

    def drains(self) -> bool:
        """Pause the input, and return whether the program then gets to the last one.

        If it does not, the input resumes: the program may wait for a full batch, or have stopped.
        """
        self._throttle.pause(is_paused=True)
        pause(_IN_FLIGHT_S, self._context.stop)
        if not (is_drained := self._await_tail()):
            self._throttle.pause(is_paused=False)
        return is_drained

    def _await_tail(self) -> bool:
        def is_done() -> bool:
            self._ledger.refresh()
            return not self._ledger.unreached()

        limit_s, stop = _TAIL_S + self._ledger.latency_s, self._context.stop
        return occurs(is_done, timeout_s=limit_s, stop=stop, what="the last outputs")

    def end_with(self, control: AppBaseline) -> AppAwaited:
        """Return the result of a baseline that has already waited for the inputs that it lost."""
        waited_s = round((control.time_ns - control.until_ns) / 1e9, 1)
        return AppAwaited(
            time_ns=time.monotonic_ns(), due_ns=control.until_ns, outcome="quiet", still_s=waited_s
        )

    def await_rest(self) -> AppAwaited:
        """With the load stopped, give the remaining inputs a moment, and return the result."""
        if self._outcome in ("caught-up", "quiet"):
            self._await_tail()
        return AppAwaited(
            time_ns=time.monotonic_ns(),
            due_ns=self._due_ns or time.monotonic_ns(),
            outcome=self._outcome,
            still_s=round(self._still_s, 1),
        )

    def _overtaken(self, due_ns: float) -> list[int]:
        return [] if self._spec.may_lose else self._ledger.overtaken(due_ns)

    def _check(self) -> Outcome | None:
        context, ledger, now_ns = self._context, self._ledger, time.monotonic_ns()
        context.report_counts()
        ledger.refresh()
        is_near_key = ledger.awaits_key(self._due_ns, _SILENCE_S)
        silence_s = self._throttle.patience_s(_SILENCE_S)
        if now_ns - ledger.progress_ns > silence_s * 1e9 and not is_near_key:
            self._throttle.lift()
        # Time at the low rate does not count against the program.
        since_ns = max(ledger.progress_ns, self._throttle.full_since_ns or now_ns)
        self._still_s = max(0.0, (now_ns - since_ns) / 1e9)
        unreached = ledger.unreached(self._due_ns)
        if not unreached and not self._overtaken(self._due_ns):
            return "caught-up"
        if not unreached and self._still_s >= _SILENCE_S:
            # A loss from early in the run has been waiting while the program worked.
            latest_ns = max([ledger.late_ns, *ledger.overtaken(self._due_ns)])
            self._still_s = max(self._still_s, self._throttle.healthy_s(latest_ns))
        if self._still_s < self._throttle.patience_s(self._spec.stuck_after_s):
            return None
        if ledger.awaits_key(self._due_ns, self._spec.stuck_after_s):
            return None
        if not context.cluster.has_full_isr(context.topics) or context.note_failures():
            return "unfinished"
        return "stalled" if unreached else "quiet"

    def _wait(self) -> Outcome:
        context = self._context
        limit_s = min(_LIMIT_S + self._spec.stuck_after_s, self.left_s())
        what = f"the remaining outputs, or {self._spec.stuck_after_s:g} s without progress"
        with suppress(WaitTimeout):
            return wait_until(
                self._check, timeout_s=limit_s, interval_s=_POLL_S, stop=context.stop, what=what
            )
        return "unfinished"
