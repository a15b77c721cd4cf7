"""Waits for the program to continue after a fault, and restarts it if it hangs."""

import math
import time
from collections.abc import Callable
from dataclasses import dataclass, field, replace

from harness.core.app.model import Application
from harness.core.errors import WaitTimeout
from harness.core.support.progress import Say
from harness.core.wait import occurs
from harness.journals.app import AppEvent, AppHang, stacks_name
from harness.run.app.commits import INTERVALS, CommitRhythm
from harness.run.app.hangs import LIFT_SHARE, Next, Seen, next_step
from harness.run.app.instances import InstanceSet
from harness.run.app.ledger import EVERY_KEY, Ledger
from harness.run.app.members import MemberWatch
from harness.run.app.own_clients import Ends, OwnClients
from harness.run.app.throttle import Throttle

_REBALANCE_S = 15.0
_EXITS = 2
"""A program with more exits for each instance in one wait fails in a loop."""
_RECENT_NS = 2_000_000_000
"""The program counts as processing if its outputs are at most this old."""
_IDLE_RETRY_S = 5.0
"""The wait before a fault, once the program has not resumed in time."""


@dataclass(slots=True, kw_only=True)
class _Wait:
    """One wait for the program.

    Attributes:
        has_worked: whether the outputs show what is awaited.
        began_ns: an instance from before this time owes a commit.
        may_lag: the work may show only in the commits.
        acknowledged_ns, acknowledged: the time of the last awaited input, and the count by then.
        first_acknowledged, exits: the counts when the wait began.
    """

    has_worked: Callable[[], bool]
    began_ns: int = 0
    may_lag: bool = False
    acknowledged_ns: int = 0
    acknowledged: int = 0
    first_acknowledged: int = 0
    exits: int = 0


@dataclass(slots=True, kw_only=True)
class Recovery:
    """The waits for one program.

    Attributes:
        can_judge: given the last acknowledgement before a wait, returns whether the cluster, the
            input and the readers of the output have all worked.
        hangs: those that a restart has ended, in any stage.
        has_baseline: until then, the program may leave keys or outputs out on purpose.
        boundary_ns: the latest `catch_up` waited for the inputs up to this time.
        disturbed_ns: a wait for commits needs one after this time, such as that of a heal.
        is_stalled: the program did not catch up, so later calls of `catch_up` do not wait.
    """

    app: Application
    instances: InstanceSet
    ledger: Ledger
    throttle: Throttle
    rhythm: CommitRhythm
    members: MemberWatch
    clients: OwnClients
    can_judge: Callable[[int], bool]
    record: Callable[[AppEvent], None]
    say: Say
    hangs: list[AppHang] = field(default_factory=list)
    has_baseline: bool = False
    boundary_ns: int = 0
    disturbed_ns: int = 0
    is_stalled: bool = False
    _has_been_idle: bool = False
    _recovered_s: float = 0.0
    _given_up_ns: int = 0

    def catch_up(self, since_ns: int = 0, *, began_ns: int = 0, limit_s: float = math.inf) -> bool:
        """Wait until it processes later inputs in every partition, and none stalls.

        Without `since_ns`, the boundary moves to now. With `began_ns`, the program must also commit
        every partition after `disturbed_ns`, unless all its instances have started since then.
        Return whether it has caught up.
        """
        if not since_ns:
            since_ns = self.boundary_ns = time.monotonic_ns()

        def has_worked() -> bool:
            return all(self.ledger.processed_since(since_ns)) and not self._holds_back(since_ns)

        wait = _Wait(has_worked=has_worked, began_ns=began_ns)
        self.is_stalled = self.is_stalled or not self._wait(wait, limit_s)
        return not self.is_stalled

    def await_takeover(self) -> bool:
        """While an instance is down, wait until the others read every partition.

        The one that is down may have a further job, such as the relay of an outbox.
        """
        since_ns = time.monotonic_ns()
        return self._wait(
            _Wait(has_worked=lambda: self.ledger.has_read_since(since_ns), may_lag=True)
        )

    def await_processing(self, limit_s: float) -> None:
        """Between faults, wait until the program works in every partition.

        Raises WaitTimeout if it does not, because the next fault could hide the stall or a loss.
        """
        ledger, recent_ns = self.ledger, time.monotonic_ns() - _RECENT_NS

        def has_worked() -> bool:
            # Outputs from before the signal may still be on their way.
            since_ns = max(recent_ns, self.instances.signalled_ns + _RECENT_NS)
            is_active = any(ledger.active_since(time.monotonic_ns() - _RECENT_NS))
            return (
                is_active and all(ledger.active_since(since_ns)) and not self._holds_back(since_ns)
            )

        # Waiting for as long before every fault would make the run many times longer.
        limit_s = min(limit_s, _IDLE_RETRY_S) if self._has_been_idle else limit_s
        end_s = time.monotonic() + limit_s
        self._has_been_idle = not self._wait(_Wait(has_worked=has_worked), limit_s)
        if self._has_been_idle and not self.app.stop.is_set():
            raise WaitTimeout("The program had not resumed its work in every partition.")
        if problem := self.settle_missing(time.monotonic_ns(), end_s - time.monotonic()):
            raise WaitTimeout(f"{problem}.")

    def settle_missing(self, due_ns: int, limit_s: float = math.inf) -> str:
        """Wait until each missing input is written or committed; return the problem, or "".

        The next restart or rebalance would deliver the others again, and so erase their loss.
        """
        if self.app.spec.guarantee == "at-most-once":
            return ""

        def count() -> int:
            return self.ledger.unsettled(self._given_up_ns, due_ns)

        limit_s = min(limit_s, self.app.spec.stuck_after_s + self._commit_wait_s)
        what = "the program to write the missing inputs, or to commit past them"
        occurs(lambda: not count(), timeout_s=limit_s, stop=self.app.stop, what=what)
        if not (left := count()) or self.app.stop.is_set():
            return ""
        self._given_up_ns = due_ns
        return f"{left:,} missing inputs were neither written nor committed within {limit_s:.0f} s"

    def restart_s(self) -> float:
        """Return how much longer the program may need to come back from the exit of an instance."""
        return max(0.0, self._timeout_s() + self.app.startup_s)

    def restart(self, still_s: float, ends: Ends | None = None, *, after_ns: int = 0) -> None:
        """End a hang that has lasted for a time. Commits were due after `after_ns`."""
        ledger, now_ns = self.ledger, time.monotonic_ns()
        since_ns = now_ns - round(still_s * 1e9)
        idle = ledger.idle_partitions(since_ns)
        due_ns = self.rhythm.overdue(ledger.arrival_ns, after_ns)
        is_uncommitted = bool(due_ns) and idle == [] and not ledger.holds_back(since_ns)
        if is_uncommitted:
            idle = sorted(due_ns) if len(due_ns) < len(ledger.arrival_ns) else None
            still_s = (now_ns - min(due_ns.values())) / 1e9
        self.rhythm.forget()
        hang = AppHang(
            time_ns=now_ns,
            still_s=round(still_s, 1),
            is_uncommitted=is_uncommitted or None,
            partitions=None if idle is None else tuple(f"{topic}-{n}" for topic, n in idle),
            ends=ends,
        )
        if (lacking_s := self.members.lacking_s()) is not None:
            hang = AppHang(time_ns=now_ns, still_s=round(lacking_s, 1), left=self.members.group)
        self.members.forget()
        self.say(f"The program has done {hang}, and is restarted.")
        self.hangs.append(replace(hang, stage=self.app.spec.name or None))
        self.record(hang)
        self.instances.restart(stacks=stacks_name(len(self.hangs)))

    @property
    def _commit_wait_s(self) -> float:
        return INTERVALS * (self.rhythm.interval_s or 0)

    def _holds_back(self, since_ns: int) -> bool:
        return self.has_baseline and self.ledger.holds_back(since_ns)

    def _commits_after_ns(self, wait: _Wait) -> int:
        age_s = (time.monotonic_ns() - wait.began_ns) / 1e9
        return self.disturbed_ns if wait.began_ns and self.instances.count_older(age_s) else 0

    def _wait(self, wait: _Wait, limit_s: float = math.inf) -> bool:
        """Wait while the program makes progress, with one restart; return whether it recovered."""
        spec, end_s = self.app.spec, time.monotonic() + limit_s
        least_s = self.throttle.patience_s(self.app.startup_s)
        still_s = max(spec.liveness_s or spec.stuck_after_s, least_s)
        step, ends = self._follow(wait, still_s, end_s)
        if step == "confirm":
            self.restart(still_s, ends, after_ns=self._commits_after_ns(wait))
            step, _ = self._follow(wait, max(spec.stuck_after_s, least_s), end_s)
        if step == "done":
            self._recovered_s = time.monotonic()
        return step == "done"

    def _follow(self, wait: _Wait, still_s: float, end_s: float) -> tuple[Next, Ends | None]:
        """Take steps until the last. That is "confirm" for a hang, with the ends of the outputs."""
        result: tuple[Next, Ends | None] = "give-up", None

        def await_acknowledged() -> None:
            wait.acknowledged_ns = self.ledger.await_acknowledged()
            wait.acknowledged = self.ledger.acknowledged

        def take_step() -> bool:
            nonlocal result
            step, ends = next_step(self._see(wait, still_s)), None
            if step == "await-later":
                await_acknowledged()
            elif step == "lift":
                self.throttle.lift()
            elif step == "confirm" and (ends := self.clients.confirm_silence()) is None:
                # A client that has stopped is about to be replaced.
                step = "wait"
            elif step == "confirm" and next_step(self._see(wait, still_s)) != "confirm":
                step = "wait"
            elif step == "confirm" and not self.can_judge(wait.acknowledged_ns):
                step = "give-up"
            is_last = step in ("done", "confirm", "give-up")
            result = (step, ends) if is_last else result
            return is_last or time.monotonic() > end_s

        await_acknowledged()
        wait.first_acknowledged = wait.acknowledged
        wait.exits = len(self.instances.unexpected_exits)
        try:
            occurs(
                take_step,
                timeout_s=math.inf,
                stop=self.app.stop,
                what="the program to catch up and commit in every partition",
            )
        finally:
            self.throttle.follow_backlog()
        return result

    def _see(self, wait: _Wait, still_s: float) -> Seen:
        spec, ledger, instances = self.app.spec, self.ledger, self.instances
        has_worked = wait.has_worked()
        after_ns = self._commits_after_ns(wait)
        owes_commit = self.has_baseline and bool(self.rhythm.overdue(ledger.arrival_ns, after_ns))
        if has_worked and not owes_commit and self.members.is_complete():
            return Seen(is_recovered=True, silent_s=0, limit_s=still_s)
        silent_s = (time.monotonic_ns() - max(ledger.progress_ns, self.clients.replaced_ns)) / 1e9
        limit_s = still_s + self._commit_wait_s * (wait.may_lag or (has_worked and owes_commit))
        if (lacking_s := self.members.lacking_s()) is not None:
            silent_s, limit_s = lacking_s, still_s
        # By then, every partition and every key has had inputs.
        enough = wait.first_acknowledged + 2 * EVERY_KEY * spec.producers * len(spec.inputs)
        is_starved = (
            not has_worked
            and wait.acknowledged < min(ledger.acknowledged, enough)
            and not ledger.unreached(wait.acknowledged_ns)
        )
        if is_starved or silent_s <= LIFT_SHARE * limit_s:
            return Seen(
                is_recovered=False, silent_s=silent_s, limit_s=limit_s, is_starved=is_starved
            )
        is_looping = len(instances.unexpected_exits) - wait.exits > _EXITS * spec.instances
        return Seen(
            is_recovered=False,
            silent_s=silent_s,
            limit_s=limit_s,
            has_worked=has_worked,
            awaits_key=ledger.awaits_key(wait.acknowledged_ns, still_s),
            is_starting=instances.since_start_s() < still_s or self._timeout_s() > 0,
            is_failing=is_looping or not all(ledger.active_since(0)),
        )

    def _timeout_s(self) -> float:
        """Return how much longer Kafka may wait for a dead instance's session or transaction."""
        if (exited_s := self.instances.exited_s) <= self._recovered_s:
            return -math.inf
        return exited_s + self.app.traffic().profile.takeover_s + _REBALANCE_S - time.monotonic()
