"""Follows a program by the ids of its inputs, each of which must come out."""

import time
from collections import Counter
from collections.abc import Callable, Collection
from contextlib import AbstractContextManager, nullcontext
from dataclasses import dataclass, replace

from harness.core.app.advice import Symptom
from harness.core.app.model import Fed
from harness.core.app.traffic import AppProfile
from harness.core.errors import KafkaChaosError, UsageError
from harness.core.wait import occurs
from harness.core.workload import ClientSpec
from harness.journals.app import AppAwaited, AppEvent, AppPending
from harness.run.app import probes
from harness.run.app.catch_up import CatchUp
from harness.run.app.control import Control, observe_control
from harness.run.app.ledger import Ledger
from harness.run.app.matching import Settled
from harness.run.app.path_recovery import PathRecovery

_STRAGGLER_S = 2.0
_STRAGGLERS_S = 20.0
_POLL_S = 0.3


@dataclass(slots=True, kw_only=True)
class ByIds:
    """Implements `Matching`.

    Attributes:
        may_get_again: returns those of some missing inputs that are not committed.
        find_pending: returns the inputs that wait in the program's other topics.
        check_placement: raises UsageError if the program places its keys otherwise.
    """

    app: Fed
    ledger: Ledger
    recovery: PathRecovery
    catch_up: CatchUp
    may_get_again: Callable[[Collection[int]], set[int]]
    find_pending: Callable[[], list[AppPending]]
    check_placement: Callable[[], None]
    record: Callable[[AppEvent], None]
    waits_for_reads: bool = False
    hides_start: bool = False
    hit_poll_s: float = _POLL_S
    _control: Control | None = None
    _missing: int = 0

    def prepared(self, client: ClientSpec) -> ClientSpec:
        return client

    def note_restart(self) -> None:
        pass

    def baseline(self) -> Control:
        app = self.app
        if (silent := self.ledger.silent_inputs()) and not app.stop.is_set():
            raise UsageError(
                f"No id of {', '.join(silent)} reached {app.spec.output_names}. For reference "
                "data, give the topic a template without an id. For a join by id, use --app-joined."
            )
        self._control = observe_control(
            app.spec,
            self.ledger,
            app.stop,
            await_past=self.recovery.catch_up,
            count_lost=self._count_lost,
        )
        if app.spec.guarantee == "exactly-once":
            self.check_placement()
        return self._control

    def may_repeat(self, control: Control, profile: AppProfile) -> bool:
        del profile
        return probes.repeats_inputs(control)

    def in_attempt(self) -> AbstractContextManager[None]:
        return nullcontext()

    def hold_inputs(self) -> None:
        pass

    def save_input(self) -> None:
        pass

    def check_takeover(self) -> None:
        self.recovery.await_takeover()

    def settle(self, began_ns: int, *, is_followed: bool = False) -> Settled:
        recovery = self.recovery
        if is_followed:
            return Settled()
        # A loss may continue until the program is back, so the boundary comes after that.
        if not (recovery.catch_up() and recovery.catch_up(began_ns=began_ns)):
            return Settled(is_stuck=True)
        self._await_stragglers()
        return Settled(problem=recovery.settle_missing())

    def end_case(self) -> Settled:
        return Settled()

    def failures(self, from_ns: int, until_ns: int) -> Counter[tuple[str, str]]:
        missing = 0 if self.app.spec.may_lose else len(self.ledger.missing(from_ns, until_ns))
        return Counter({("app-missing", ""): missing})

    def explained(self, symptom: Symptom, from_ns: int, until_ns: int) -> tuple[Symptom, list[str]]:
        missing = self.ledger.missing(from_ns, until_ns)
        is_partial = 2 * sum(bool(each.route) for each in missing) > len(missing)
        return replace(symptom, is_partial=is_partial), []

    def end_load(self) -> None:
        if self.catch_up.await_due() == "caught-up" and not self.catch_up.drains():
            self.recovery.catch_up(limit_s=self.catch_up.left_s())
            self.catch_up.await_due()

    def finish(self) -> tuple[AppAwaited, list[str]]:
        if self._control and self._control.lost:
            awaited = self.catch_up.end_with(self._control.baseline)
        else:
            awaited = self.catch_up.await_rest()
        try:
            for pending in self.find_pending() if awaited.outcome in ("quiet", "stalled") else ():
                self.record(pending)
        except KafkaChaosError as error:
            return awaited, [
                f"Its other topics could not be searched for the missing inputs: {error}"
            ]
        return awaited, []

    def _count_lost(self, missing: Collection[int]) -> int:
        """Count the inputs that are neither uncommitted nor in another topic, as for a retry."""
        lost = set(missing) - self.may_get_again(missing)
        try:
            return len(lost.difference(*(each.values for each in self.find_pending() if lost)))
        except KafkaChaosError:
            # The final read repeats the search, and reports its failure.
            return 0

    def _await_stragglers(self) -> None:
        """Parallel workers may still hold earlier inputs, which the next case could lose."""
        ledger, due_ns = self.ledger, self.recovery.boundary_ns

        def count() -> int:
            return ledger.unreached(due_ns) + len(ledger.overtaken(due_ns))

        def has_changed() -> bool:
            return count() != self._missing

        # A retry topic releases its inputs for as long as its delay.
        is_changing, end_s = has_changed(), time.monotonic() + _STRAGGLERS_S
        while is_changing and time.monotonic() < end_s:
            self._missing = count()
            is_changing = self._missing > 0 and occurs(
                has_changed,
                timeout_s=_STRAGGLER_S + ledger.latency_s,
                interval_s=_POLL_S,
                stop=self.app.stop,
                what="late outputs",
            )
