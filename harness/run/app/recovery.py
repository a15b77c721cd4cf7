"""Waits for the program to continue after a fault, and restarts it if it hangs."""

import math
import time
from collections.abc import Callable
from dataclasses import dataclass, field

from harness.core.app.model import Application
from harness.core.support.progress import Say
from harness.core.wait import occurs
from harness.journals.app import AppEvent, AppHang, stacks_name
from harness.run.app.commits import CommitRhythm
from harness.run.app.instances import InstanceSet
from harness.run.app.ledger import Ledger
from harness.run.app.members import MemberWatch
from harness.run.app.throttle import Throttle

_SLOW_S = 300.0
"""How much longer a wait lasts for a program that makes progress."""
_REBALANCE_S = 15.0
_FULL_RATE_SHARE = 2 / 3
"""After this share of the limit, the input has its full rate, so that any batch fills."""
_EXITS = 2
"""A program with more exits for each instance in one wait fails in a loop."""


@dataclass(slots=True, kw_only=True)
class Recovery:
    """The waits for one program.

    Attributes:
        can_judge: given the last acknowledgement before a wait, returns whether the cluster, the
            input and the readers of the output have all worked.
        hangs: those that it has ended by a restart.
    """

    app: Application
    instances: InstanceSet
    ledger: Ledger
    throttle: Throttle
    rhythm: CommitRhythm
    members: MemberWatch
    can_judge: Callable[[int], bool]
    record: Callable[[AppEvent], None]
    say: Say
    hangs: list[AppHang] = field(default_factory=list)
    _recovered_s: float = 0.0

    def wait(self, is_recovered: Callable[[], bool], limit_s: float = math.inf) -> bool:
        """Wait for a condition while the program makes progress; return whether it came true."""
        spec, end_s = self.app.spec, time.monotonic() + limit_s
        still_s = max(spec.liveness_s or spec.stuck_after_s, self.app.startup_s)
        has_recovered = False

        def is_over() -> bool:
            nonlocal has_recovered
            has_recovered = has_recovered or (is_recovered() and self.members.is_complete())
            return has_recovered

        if self._is_hung(is_over, still_s, end_s):
            self.restart(still_s)
            self._is_hung(is_over, max(spec.stuck_after_s, self.app.startup_s), end_s)
        if is_over():
            self._recovered_s = time.monotonic()
        return has_recovered

    def await_rejoin(self) -> bool:
        """Wait for an instance that is out of its group; return whether there was one."""
        if self.members.is_complete():
            return False
        self.wait(lambda: True)
        return True

    def restart_s(self) -> float:
        """Return how much longer the program may need to come back from the exit of an instance."""
        return max(0.0, self._timeout_s() + self.app.startup_s)

    def restart(self, still_s: float) -> None:
        """End a hang that has lasted for a time."""
        ledger, now_ns = self.ledger, time.monotonic_ns()
        since_ns = now_ns - round(still_s * 1e9)
        idle, due_ns = ledger.idle_partitions(since_ns), self.rhythm.overdue(ledger.arrival_ns)
        is_uncommitted = bool(due_ns) and idle == [] and not ledger.holds_back(since_ns)
        if is_uncommitted:
            idle = sorted(due_ns) if len(due_ns) < len(ledger.arrival_ns) else None
            still_s = (now_ns - min(due_ns.values())) / 1e9
        self.rhythm.forget()
        hang = AppHang(
            time_ns=now_ns, still_s=round(still_s, 1), is_uncommitted=is_uncommitted or None,
            partitions=None if idle is None else tuple(f"{topic}-{n}" for topic, n in idle),
        )  # fmt: skip
        if (lacking_s := self.members.lacking_s()) is not None:
            hang = AppHang(time_ns=now_ns, still_s=round(lacking_s, 1), left=self.members.group)
        self.members.forget()
        self.say(f"The program has done {hang}, and is restarted.")
        self.hangs.append(hang)
        self.record(hang)
        self.instances.restart(stacks=stacks_name(len(self.hangs)))

    def _is_hung(self, is_recovered: Callable[[], bool], still_s: float, end_s: float) -> bool:
        """Wait for the condition. Return True if instead the program stays up and is still."""
        app, ledger, instances = self.app, self.ledger, self.instances
        acknowledged_ns, exits = ledger.await_acknowledged(), len(instances.unexpected_exits)
        is_hung = False

        def is_decided() -> bool:
            nonlocal is_hung
            silent_s = (time.monotonic_ns() - ledger.progress_ns) / 1e9
            if is_recovered():
                return True
            if silent_s > _FULL_RATE_SHARE * still_s:
                self.throttle.lift()
            if (lacking_s := self.members.lacking_s()) is not None:
                silent_s = lacking_s
            if silent_s < still_s:
                return False
            is_looping = len(instances.unexpected_exits) - exits > _EXITS * app.spec.instances
            # One that has never read some partition has not stopped working.
            if is_looping or not all(ledger.active_since(0)):
                return True
            is_starting = instances.since_start_s() < still_s or self._timeout_s() > 0
            if is_starting or ledger.awaits_key(acknowledged_ns, still_s):
                return False
            is_hung = self.can_judge(acknowledged_ns)
            return True

        try:
            occurs(
                is_decided, timeout_s=min(still_s + _SLOW_S, end_s - time.monotonic()),
                stop=app.stop, what="the program to catch up in every partition",
            )  # fmt: skip
        finally:
            self.throttle.follow_backlog()
        return is_hung

    def _timeout_s(self) -> float:
        """Return how much longer Kafka may wait for a dead instance's session or transaction."""
        if (exited_s := self.instances.exited_s) <= self._recovered_s:
            return -math.inf
        return exited_s + self.app.traffic().profile.takeover_s + _REBALANCE_S - time.monotonic()
