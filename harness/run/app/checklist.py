"""Tries the cases of the checklist one after another, and journals which of them were reached."""

import time
from collections.abc import Callable, Sequence
from contextlib import ExitStack, closing
from dataclasses import dataclass, field, replace

from harness.core.app import FEED, THE_APP
from harness.core.app_case import Attempt, Case
from harness.core.app_traffic import AppProfile
from harness.core.cluster import Broker
from harness.core.fault import Fault, fault_traits
from harness.core.fault_hooks import fault_hooks
from harness.core.scenario import Scenario, Step
from harness.core.wait import occurs, pause
from harness.journals.app import AppCase, CaseOutcome
from harness.journals.fault_table import FaultJournal
from harness.run.app.dead_members import DeadMembers
from harness.run.app.session import AppSession
from harness.run.context import RunContext
from harness.run.injector import Active, Header, Injector
from harness.run.step_limits import WIND_DOWN_S
from harness.run.watcher import Watcher
from harness.security.access import why_requests_are_unseen

_ATTEMPTS = 3
_EFFECT_S = 45.0
"""The longest wait for a hit or an election while a fault is active."""
_COMMIT_S = 65.0
"""Kafka Connect commits every 60 s by default."""
_FIRST_OUTPUT_S = 4.0
"""An output that was written before a commit has been read within this time."""
_STRAGGLER_S = 2.0
_RESUME_S = 20.0
_FAILOVER_BROKERS = 3
_POLL_S = 0.3


@dataclass(slots=True)
class _Tried:
    """A case of the plan, with the ids of the faults that were injected for it."""

    number: int
    step: Step
    case: Case
    faults: list[str] = field(default_factory=list)
    services: list[str] = field(default_factory=list)


def run_checklist(
    scenario: Scenario, steps: Sequence[Step], app: AppSession, context: RunContext
) -> None:
    """Start the program and try the cases. An interrupt or a failed client ends them."""
    with ExitStack() as scope:
        injector = Injector(
            cluster=context.cluster,
            journal=scope.enter_context(closing(FaultJournal(context.run_dir.path))),
            lease_margin_s=scenario.lease_margin_s + _EFFECT_S,
            app=app,
            stop=app.stop,
        )
        scope.callback(injector.heal_all)

        def start(watcher: Watcher) -> None:
            watcher.start()
            scope.callback(lambda: context.note([watcher.failure] if watcher.failure else []))
            scope.callback(watcher.stop)

        def check_clients() -> None:
            context.report_counts()
            if context.note_failures():
                context.ended_early = True
                app.stop.set()

        remove = DeadMembers(app, context.cluster.access).remove
        start(Watcher("removal of dead members", remove, every_s=_POLL_S))
        checklist = ChecklistRun(scenario, steps, app, context, injector)
        with context.phase("steady"):
            checklist.start_program()
        start(Watcher("watch of the clients", check_clients, every_s=1.0))
        with context.phase("faults"):
            checklist.try_all()


class ChecklistRun:
    """Each case ends once the program has caught up, so every input belongs to one case."""

    def __init__(
        self,
        scenario: Scenario,
        steps: Sequence[Step],
        app: AppSession,
        context: RunContext,
        injector: Injector,
    ) -> None:
        self._scenario, self._app, self._context, self._injector = scenario, app, context, injector
        self._cases = [_Tried(n, step, step.case) for n, step in enumerate(steps, 1) if step.case]
        self._last_id = len(steps)
        self._boundary_ns = time.monotonic_ns()
        self._obstacle = ""
        self._missing = 0
        self._has_awaited_commit = self._writes_regularly = False

    def start_program(self) -> None:
        """Start the program, and try the case that must come before its first commit."""
        app, scenario = self._app, self._scenario
        first = next((each for each in self._cases if each.case.is_first), None)
        clients = scenario.workload.clients(scenario.contract)
        if first and app.routes.ports and app.spec.input != FEED:
            gate = app.watch.block_commits()
            try:
                app.launch(clients)
                app.await_first_output(unless=lambda: bool(gate.journal().get("blocked")))
                self._occurs(lambda: app.ledger.arrived, _FIRST_OUTPUT_S, "the first output")
                skipped = self._first_skipped(first)
                active = None if skipped else self._inject(first, first.step.fault, (THE_APP,))
            finally:
                gate.disarm()
            self._end_first(first, skipped, active)
        else:
            app.launch(clients)
            app.await_first_output()
            if first:
                self._end_first(first, self._first_skipped(first), None)
        app.finish_start(is_hit=True)

    def try_all(self) -> None:
        end_s = time.monotonic() + self._scenario.duration_s
        end_s = min(end_s, self._context.deadline_s - WIND_DOWN_S)
        before = self._app.traffic().writes
        self._await_recovery("its start")
        self._writes_regularly = self._app.traffic().writes != before
        for tried in (each for each in self._cases if not each.case.is_first):
            from_ns = self._boundary_ns
            outcome, reason = self._skipped(tried, end_s) or self._try(tried)
            self._record(tried, outcome, reason, from_ns)

    def _first_skipped(self, first: _Tried) -> tuple[CaseOutcome, str] | None:
        app, profile = self._app, self._app.traffic().profile
        if profile.unseen and app.spec.input != FEED:
            return self._unseen(profile)
        if reason := first.case.inapplicable(app.spec, profile):
            return "not applicable", reason
        if not app.ledger.arrived and not profile.acks:
            return "not applicable", "the program commits before it writes anything"
        if app.may_be_launcher() or app.stop.is_set():
            return "not tried", "no process of the program had connected"
        return None

    def _end_first(
        self, first: _Tried, skipped: tuple[CaseOutcome, str] | None, active: Active | None
    ) -> None:
        app, from_ns, missed = self._app, self._boundary_ns, "its fault failed"
        if active:
            # The program had begun to work, so it must not skip what is sent from now on.
            app.mark_ready()
            app.ledger.forget_repeats()
            pause(first.step.hold_s, app.stop)
            missed = self._heal(active)
        app.await_first_output()
        if active:
            self._await_recovery(first.case.name)
        outcome, reason = skipped or ("not reached" if missed else "reached", missed)
        self._record(first, outcome, reason, from_ns)

    def _skipped(self, tried: _Tried, end_s: float) -> tuple[CaseOutcome, str] | None:
        """Return why a case is not tried, if there is a reason."""
        app, case = self._app, tried.case
        may_commit_later = case.api == "OffsetCommit" and not self._await_commit(end_s)
        profile = app.traffic().profile
        if not self._writes_regularly and not self._obstacle:
            # A sink may write only a status or a dead letter now and then.
            profile = replace(profile, apis=tuple(set(profile.apis) - {"Produce"}))
        if reason := case.inapplicable(app.spec, profile):
            return "not applicable", reason
        if not case.by_service(tried.step.fault, app):
            return "not applicable", "the program has connected to no other service"
        if case.api and profile.unseen:
            return self._unseen(profile)
        if case.api and case.api not in profile.apis and not may_commit_later:
            return "not applicable", f"the program sends no {case.api} request for its inputs"
        if not fault_traits(tried.step.fault).hits_app and (reason := self._why_no_failover()):
            return "not tried", reason
        if self._obstacle or app.stop.is_set():
            return "not reached", self._obstacle or "the run was stopped"
        needed_s = profile.takeover_s if case.waits_for_timeout else 0
        needed_s += case.hold_s(app) if case.hold_s else 0
        is_late = time.monotonic() + needed_s > end_s
        return ("not tried", "the run's duration was over") if is_late else None

    def _unseen(self, profile: AppProfile) -> tuple[CaseOutcome, str]:
        """TLS rules a case out, but a proxy that did not start is missing evidence."""
        has_failed = not (self._app.routes.ports or why_requests_are_unseen(self._scenario.cluster))
        reason = f"its requests are not seen ({profile.unseen})"
        return "not reached" if has_failed else "not tried", reason

    def _why_no_failover(self) -> str:
        cluster = self._context.cluster
        if cluster.spec.bootstrap is not None:
            return "the brokers are outside Docker"
        is_replicated = self._scenario.contract.replication_factor > 1
        if len(cluster.brokers) < _FAILOVER_BROKERS:
            return "a failover needs three brokers: use --brokers 3"
        return "" if is_replicated else "a failover needs replicated topics"

    def _await_commit(self, end_s: float) -> bool:
        """Give a member of a group time for its first commit; return False if none was left."""
        app, profile = self._app, self._app.traffic().profile
        is_expected = profile.is_member and app.spec.input != FEED and not profile.unseen
        if is_expected and not self._has_awaited_commit:
            left_s = end_s - time.monotonic()
            commits = {"OffsetCommit", "TxnOffsetCommit", "ShareFetch"}
            has_committed = self._occurs(
                lambda: commits & set(app.traffic().requests), min(_COMMIT_S, left_s), "a commit"
            )
            self._has_awaited_commit = has_committed or left_s >= _COMMIT_S
        return self._has_awaited_commit or not is_expected

    def _try(self, tried: _Tried) -> tuple[CaseOutcome, str]:
        app, case = self._app, tried.case
        hold_s = case.hold_s(app) if case.hold_s else tried.step.hold_s
        for service, fault in case.by_service(tried.step.fault, app).items():
            tried.step = replace(tried.step, fault=fault, hold_s=hold_s)
            tried.services += [service] if service else []
            stopped = "the run was stopped" if app.stop.is_set() else ""
            if missed := self._obstacle or stopped or self._reach(tried):
                return "not reached", missed
        return "reached", ""

    def _reach(self, tried: _Tried) -> str:
        """Repeat the attempt until it does not miss; return why the last one did, or ""."""
        app, case = self._app, tried.case
        for attempt in range(_ATTEMPTS):
            missed = self._attempt(tried, attempt)
            if case.remedy and not app.await_caught_up(app.startup_s + _RESUME_S):
                self._context.progress.say("The program has stopped working, and is restarted.")
                if active := self._inject(tried, case.remedy, (THE_APP,)):
                    pause(_POLL_S, app.stop)
                    self._heal(active)
            self._await_recovery(case.name)
            if not missed or self._obstacle or app.stop.is_set():
                break
            self._context.progress.say(f"case {case.name} missed: {missed}")
        return missed

    def _attempt(self, tried: _Tried, number: int) -> str:
        """Inject, hold and heal the fault; return why the case was missed, or ""."""
        app, case, cluster = self._app, tried.case, self._context.cluster
        if case.needs_members:
            app.await_members()
        if not (candidates := case.candidates(app, cluster)):
            return "no broker had that role"
        victims = (candidates[number % len(candidates)],)
        fault, before = case.adapt(tried.step.fault, app, number), app.traffic()
        begin_s = time.monotonic()
        if (active := self._inject(tried, fault, victims)) is None:
            return "its fault failed"
        attempt = Attempt(
            app=app, cluster=cluster, victims=victims, injection_s=time.monotonic() - begin_s,
            before=before, injected=app.traffic(), details=active.evidence.details,
        )  # fmt: skip
        hits = fault_hooks(fault).hits
        self._occurs(
            lambda: case.until(attempt) and (hits is None or hits(active.cluster, victims)),
            _EFFECT_S, f"the effect of the case {case.name}",
        )  # fmt: skip
        pause(tried.step.hold_s, app.stop)
        missed = case.missed(attempt)
        return self._heal(active) or missed

    def _inject(self, tried: _Tried, fault: Fault, victims: Sequence[Broker]) -> Active | None:
        """The first fault of a case has the id of its step. Further ones follow the plan's last."""
        self._last_id += bool(tried.faults)
        fault_id = str(self._last_id if tried.faults else tried.number)
        tried.faults.append(fault_id)
        name, hold_s = tried.case.name, tried.step.hold_s
        subject = " ".join([name, *tried.services[-1:]])
        length = f", for {hold_s:g} s (--app-outage)" if tried.case.hold_s else ""
        self._context.progress.say(f"case {tried.number} of {len(self._cases)}: {subject}{length}")
        header = Header(fault_id=fault_id, fault=fault, target=name, at_s=0, hold_s=hold_s)
        return self._injector.inject(header, victims)

    def _heal(self, active: Active) -> str:
        phases = (active.evidence, self._injector.heal(active))
        questions = [each.question for each in phases if not each.observed]
        return f"its fault was not confirmed; {questions[0]}".rstrip("; ") if questions else ""

    def _await_recovery(self, after: str) -> None:
        """Wait for the cluster and the program, and move the boundary between cases."""
        app, context = self._app, self._context
        if self._obstacle:
            return
        if not self._occurs(
            lambda: context.cluster.has_full_isr(context.topics),
            self._scenario.full_isr_within_s, "full in-sync replicas",
        ):  # fmt: skip
            self._obstacle = f"the cluster did not recover after {after}"
            return
        # A loss may continue until the program is back, so the boundary comes after that.
        for _ in range(2):
            self._boundary_ns = time.monotonic_ns()
            if not app.await_caught_up(max(app.spec.stuck_after_s, app.startup_s)):
                self._obstacle = f"the program did not catch up after {after}"
                return
        self._await_stragglers()

    def _await_stragglers(self) -> None:
        """Parallel workers may still hold earlier inputs, which the next case could lose."""
        ledger = self._app.ledger

        def count() -> int:
            return ledger.unreached(self._boundary_ns) + len(ledger.overtaken(self._boundary_ns))

        def has_changed() -> bool:
            return count() != self._missing

        # A retry topic releases its inputs for as long as its delay.
        is_changing, end_s = has_changed(), time.monotonic() + _RESUME_S
        while is_changing and time.monotonic() < end_s:
            self._missing, limit_s = count(), _STRAGGLER_S + ledger.latency_s
            is_changing = self._missing > 0 and self._occurs(has_changed, limit_s, "late outputs")

    def _record(self, tried: _Tried, outcome: CaseOutcome, reason: str, from_ns: int) -> None:
        app, case = self._app, tried.case
        what = f"{case.what} ({', '.join(tried.services)})" if tried.services else case.what
        app.record(
            AppCase(
                time_ns=time.monotonic_ns(), name=case.name, what=what, outcome=outcome,
                reason=reason, faults=tuple(tried.faults), from_ns=from_ns,
            )
        )  # fmt: skip
        if missing := sum(at_ns > from_ns for at_ns in app.ledger.overtaken(self._boundary_ns)):
            self._context.progress.say(f"case {case.name}: {missing:,} inputs are missing so far")

    def _occurs(self, condition: Callable[[], object], timeout_s: float, what: str) -> bool:
        return occurs(
            condition, timeout_s=timeout_s, interval_s=_POLL_S, stop=self._app.stop, what=what
        )
