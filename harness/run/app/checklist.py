"""Tries the cases of the checklist one after another, and journals which of them were reached."""

import math
import time
from collections import Counter
from collections.abc import Callable, Sequence
from contextlib import ExitStack, closing, nullcontext
from dataclasses import dataclass, field, replace
from functools import partial
from itertools import product
from random import Random

from harness.cluster.kafka_cluster import for_faults
from harness.core.app.case import Attempt, Case
from harness.core.app.model import EXPIRED, FEED, INPUTS_PAUSED, Program
from harness.core.app.traffic import AppProfile
from harness.core.cluster import Broker
from harness.core.fault import Fault
from harness.core.fault_hooks import fault_hooks
from harness.core.hit import Hit
from harness.core.scenario import Scenario, Step
from harness.core.schedule import Checklist, Mix
from harness.core.wait import occurs, pause
from harness.journals.app import STOPPED, AppCase
from harness.journals.fault_table import FaultJournal
from harness.run.app.applicability import Untried, why_untried
from harness.run.app.dead_members import DeadMembers
from harness.run.app.session import STARTING, AppSession
from harness.run.app.suspicion import Suspicion
from harness.run.context import RunContext
from harness.run.injector import Active, Header, Injector
from harness.run.operation_hosting import OperationHosting
from harness.run.step_limits import WIND_DOWN_S
from harness.run.watcher import Watcher

_ATTEMPTS = 3
_ROLLED_BROKERS = 3
_EFFECT_S = 45.0
"""The longest wait for a hit or an election while a fault is active."""
_COMMIT_S = 65.0
"""Kafka Connect commits every 60 s by default."""
_AUTO_COMMIT_S = 6.0
_FIRST_OUTPUT_S = 4.0
"""An output that was written before a commit has been read within this time."""
_STRAGGLER_S = 2.0
_RESUME_S = 20.0
_CASE_S = 6.0
"""Beside a start of the program, a case takes about this long, until some have been timed."""
_POLL_S = 0.3
_HIT_POLL_S = 0.02
"""The inputs that are sent between a hit and the next poll may overwrite what it has lost."""


@dataclass(slots=True)
class _Tried:
    """A case of the plan, with the ids of the faults that were injected for it.

    In a rolling case, `broker` is the current one, and `is_followed` unless it is the last.
    """

    number: int
    step: Step
    case: Case
    faults: list[str] = field(default_factory=list)
    services: list[str] = field(default_factory=list)
    broker: Broker | None = None
    is_followed: bool = False


def run_checklist(
    scenario: Scenario,
    schedule: Checklist,
    steps: Sequence[Step],
    app: AppSession,
    context: RunContext,
) -> float:
    """Start the program and try the cases. An interrupt or a failed client ends them.

    Return how much of the duration they took; infinity if no fault may follow.
    """
    with ExitStack() as scope:
        injector = Injector(
            cluster=for_faults(context.cluster),
            journal=scope.enter_context(closing(FaultJournal(context.run_dir.path))),
            lease_margin_s=scenario.lease_margin_s + _EFFECT_S,
            app=app,
            stop=app.stop,
        )
        injector.host_of = OperationHosting(injector=injector, seed=context.seed)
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

        remove = DeadMembers(app).remove
        start(Watcher("removal of dead members", remove, every_s=_POLL_S))
        checklist = ChecklistRun(scenario, schedule, steps, app, context, injector)
        with context.phase("steady", STARTING):
            checklist.start_program()
        start(Watcher("watch of the clients", check_clients, every_s=1.0))
        with context.phase("faults"):
            return checklist.try_all()


class ChecklistRun:
    """Each case ends once the program has caught up, so every input belongs to one case."""

    def __init__(
        self,
        scenario: Scenario,
        schedule: Checklist,
        steps: Sequence[Step],
        app: AppSession,
        context: RunContext,
        injector: Injector,
    ) -> None:
        self._scenario, self._app, self._context, self._injector = scenario, app, context, injector
        self._cases = [_Tried(n, step, step.case) for n, step in enumerate(steps, 1) if step.case]
        self._last_id = len(steps)
        self._boundary_ns = time.monotonic_ns()
        self._schedule, self._pending = schedule, list(self._cases)
        self._obstacle = self._shortcut = ""
        self._missing = 0
        self._times_s: list[float] = []
        self._regular: dict[str, bool] = {}

    def start_program(self) -> None:
        """Start the program, try the case that comes before its first commit, and the baseline."""
        app, scenario, from_ns = self._app, self._scenario, self._boundary_ns
        first = next((each for each in self._cases if each.case.is_first), None)
        clients, suspicion = scenario.workload.clients(scenario.contract), Suspicion(app, from_ns)
        skipped = active = None
        if first and app.routes.ports and app.spec.input != FEED:
            gate = app.watch.block_commits()
            try:
                app.launch(clients)
                has_begun = self._await_work(lambda: bool(gate.journal().get("blocked")))
                skipped = self._first_skipped(first, has_begun=has_begun)
                active = None if skipped else self._inject(first, first.step.fault, (Program(),))
            finally:
                gate.disarm()
        else:
            app.launch(clients)
            app.begin_inputs()
            skipped = self._first_skipped(first) if first else None
        missed = self._end_first(first, active) if first and active else "its fault failed"
        app.begin_inputs()
        before = app.traffic()
        app.finish_start(is_hit=True)
        # A listener may commit only when it gets a partition, and a sink write only a status.
        self._regular["Produce"] = app.traffic().writes != before.writes
        if app.control_failure:
            self._shortcut = "the baseline failed"
        if first:
            # Only now is it known which outputs are required, and that they work without a fault.
            if not (skipped or missed) and app.results and app.results.hides_start:
                skipped = "not applicable", "later inputs overwrite what a loss would change"
            result = skipped or ("not reached" if missed else "reached", missed)
            self._record(first, result, from_ns, suspicion)

    def try_all(self) -> float:
        begin_s, families = time.monotonic(), set[str]()
        end_s = min(begin_s + self._scenario.duration_s, self._context.deadline_s - WIND_DOWN_S)
        self._pending = [each for each in self._pending if not each.case.is_first]
        if not self._shortcut:
            self._await_recovery("its start")
        while self._pending:
            tried = self._pending[0]
            if self._schedule.is_short:
                tried = min(self._pending, key=lambda each: each.case.family in families)
            if tried.case.api == "OffsetCommit":
                self._await_commit(end_s)
            from_ns, suspicion = self._boundary_ns, Suspicion(self._app, self._boundary_ns)
            self._record(tried, self._skipped(tried, end_s) or self._try(tried), from_ns, suspicion)
            families |= {tried.case.family} if tried.faults else set()
        is_over = self._obstacle or self._shortcut or self._app.stop.is_set()
        return math.inf if is_over else time.monotonic() - begin_s

    def _await_work(self, is_committing: Callable[[], bool]) -> bool:
        """Return whether the program has begun to work before it has tried to commit."""
        app = self._app
        if app.waits_for_reads:
            app.await_first_output(unless=lambda: is_committing() or app.reads.has_begun())
            return not is_committing()
        app.await_first_output(unless=is_committing)
        self._occurs(lambda: app.ledger.arrived, _FIRST_OUTPUT_S, "the first output")
        return bool(app.ledger.arrived or app.traffic().profile.acks)

    def _first_skipped(self, first: _Tried, *, has_begun: bool = True) -> Untried | None:
        app, profile = self._app, self._app.traffic().profile
        if untried := why_untried(first.case, self._scenario, app.spec, profile):
            return untried
        if not has_begun:
            return "not applicable", "the program commits before it writes anything"
        if app.may_be_launcher() or app.stop.is_set():
            return "not tried", "no process of the program had connected"
        return None

    def _end_first(self, first: _Tried, active: Active) -> str:
        """Restart the program; return why the case was missed, or ""."""
        app = self._app
        # The program had begun to work, so it must not skip what is sent from now on.
        app.start_producers()
        app.mark_ready()
        pause(first.step.hold_s, app.stop)
        if app.results:
            app.results.note_early_inputs()
            app.follow_reads()
        missed = self._heal(active)
        app.begin_inputs()
        self._await_recovery(first.case.name)
        return missed

    def _profile(self) -> AppProfile:
        """Return what the program has shown, with the requests that it sends for its inputs."""
        profile = self._app.traffic().profile
        if self._obstacle or self._shortcut:
            return profile
        apis = {*profile.apis, "OffsetCommit"}
        return replace(profile, apis=tuple(api for api in apis if self._regular.get(api, True)))

    def _skipped(self, tried: _Tried, end_s: float) -> Untried | None:
        """Return why a case is not tried, if there is a reason."""
        app = self._app
        if untried := self._untried(tried, self._profile()):
            return untried
        if self._shortcut:
            return "not tried", self._shortcut
        if self._obstacle or app.stop.is_set():
            return "not reached", self._obstacle or STOPPED
        if time.monotonic() + self._waits_s(tried) <= end_s:
            return None
        if isinstance(self._schedule.rest, Mix):
            return "not tried", "the run's duration was over"
        return "not reached", "there was no time left; give a longer --duration"

    def _untried(self, tried: _Tried, profile: AppProfile) -> Untried | None:
        case = tried.case
        untried = why_untried(case, self._scenario, self._app.spec, profile)
        if case.by_service(tried.step.fault, self._app):
            return untried
        if case.is_limit_of_run:
            return untried or ("not tried", case.without_service)
        return "not applicable", case.without_service

    def _waits_s(self, tried: _Tried) -> float:
        """Return the time that a case spends in outages and timeouts."""
        app, case = self._app, tried.case
        outages_s = (case.outage_s(app) if case.outage_s else 0) * len(
            case.by_service(tried.step.fault, app)
        )
        return outages_s + (app.traffic().profile.takeover_s if case.waits_for_timeout else 0)

    def _time_left(self) -> str:
        usual_s = _CASE_S + self._app.startup_s
        mean_s = (usual_s + sum(self._times_s)) / (1 + len(self._times_s))
        profile = self._profile()
        possible = (each for each in self._pending if not self._untried(each, profile))
        left_s = sum(mean_s + self._waits_s(each) for each in possible)
        return f"about {math.ceil(left_s / 60)} min of cases left"

    def _await_commit(self, end_s: float) -> None:
        """Find out whether the program keeps sending OffsetCommit, unless the time ends first.

        A stalled program sends none either, so it must keep working meanwhile.
        """
        if "OffsetCommit" in self._regular or self._obstacle or self._shortcut:
            return
        app, before, begin_s = self._app, self._app.traffic(), time.monotonic()
        has_committed, hangs = "OffsetCommit" in before.requests, len(app.recovery.hangs)

        def has_sent(*apis: str) -> bool:
            requests = app.traffic().requests
            return any(requests.get(api, 0) > before.requests.get(api, 0) for api in apis)

        def is_decided() -> bool:
            if not has_sent("OffsetCommit") and time.monotonic() > begin_s + _AUTO_COMMIT_S:
                self._catch_up("the previous case")
            if self._obstacle or len(app.recovery.hangs) > hangs:
                return True
            # A transactional program may have auto-commit on as well.
            is_late = not has_committed or time.monotonic() > begin_s + _AUTO_COMMIT_S
            return has_sent("OffsetCommit") or (
                is_late and has_sent("TxnOffsetCommit", "ShareFetch")
            )

        is_member = before.profile.is_member and app.spec.input != FEED
        limit_s = _COMMIT_S if (has_committed or is_member) and not before.profile.unseen else 0
        left_s = max(0.0, end_s - begin_s)
        is_known = self._occurs(is_decided, min(limit_s, left_s), "a commit") or left_s >= limit_s
        if len(app.recovery.hangs) > hangs:
            self._await_recovery("its restart")
            self._await_commit(end_s)
        elif is_known and not self._obstacle:
            self._regular["OffsetCommit"] = has_sent("OffsetCommit") or app.stop.is_set()

    def _try(self, tried: _Tried) -> Untried:
        app, case = self._app, tried.case
        begin_s, waits_s = time.monotonic(), self._waits_s(tried)
        hold_s = case.outage_s(app) if case.outage_s else tried.step.hold_s
        rolled = self._context.cluster.brokers[:_ROLLED_BROKERS] if case.is_rolling else [None]
        for (service, fault), broker in product(
            case.by_service(tried.step.fault, app).items(), rolled
        ):
            tried.broker, tried.is_followed = broker, broker != rolled[-1]
            tried.step = replace(tried.step, fault=fault, hold_s=hold_s)
            tried.services += [service] if service else []
            missed = self._obstacle or self._reach(tried)
            if missed or app.stop.is_set():
                self._compare(case.name)
                return "not reached", STOPPED if app.stop.is_set() else missed
        problem = self._compare(case.name)
        self._times_s.append(max(0.0, time.monotonic() - begin_s - waits_s))
        return "not reached" if problem else "reached", problem

    def _compare(self, after: str) -> str:
        """Compare the results of any queries, and move the boundary; return a problem, or ""."""
        results = self._app.results
        if results is None or self._obstacle or self._app.stop.is_set():
            return ""
        results.compare()
        if problem := " ".join(results.compared.problems) or results.latest.error:
            self._boundary_ns = time.monotonic_ns()
            self._obstacle = f"the program did not catch up after {after}"
            return f"its result was not compared. {problem}"
        self._catch_up(after)
        return ""

    def _reach(self, tried: _Tried) -> str:
        """Repeat the attempt until it does not miss; return why the last one did, or ""."""
        results = self._app.results
        for attempt in range(_ATTEMPTS):
            with results.in_case() if results else nullcontext():
                missed = self._attempt(tried, attempt)
                if not tried.is_followed or missed or results:
                    missed = self._await_recovery(tried.case.name) or missed
                else:
                    # A rolling restart waits for the brokers, and not for their clients.
                    self._await_full_isr(tried.case.name)
            if not missed or self._obstacle or self._app.stop.is_set():
                break
            self._context.progress.say(f"case {tried.case.name} missed: {missed}")
        return missed

    def _attempt(self, tried: _Tried, number: int) -> str:
        """Inject, hold and heal the fault; return why the case was missed, or ""."""
        app, case, cluster = self._app, tried.case, for_faults(self._context.cluster)
        if case.needs_members:
            app.await_members()
        if tried.broker:
            victims: tuple[Broker, ...] = (tried.broker,)
        elif case.candidates:
            candidates = case.candidates(app, cluster)
            victims = tuple(candidates[number % len(candidates) :][:1] if candidates else ())
        else:
            random = Random(f"{self._context.seed}/{case.name}/{number}")  # noqa: S311 (seeded)
            victims = tried.step.target.choose(cluster, random)
        if not victims:
            return "no broker had that role"
        fault, before = case.adapt(tried.step.fault, app, number), app.traffic()
        begin_s = time.monotonic()
        if (active := self._inject(tried, fault, victims)) is None:
            return "its fault failed"
        attempt = Attempt(
            app=app, cluster=cluster, victims=victims, injection_s=time.monotonic() - begin_s,
            before=before, injected=app.traffic(), details=active.evidence.details,
        )  # fmt: skip
        hits = fault_hooks(fault).hits
        missed = self._hold(tried, attempt, hits and partial(hits, active.cluster, victims))
        missed = missed or case.missed(attempt)
        return self._heal(active) or missed

    def _hold(
        self, tried: _Tried, attempt: Attempt, hits: Callable[[], Sequence[Hit]] | None
    ) -> str:
        """Wait for the effect of a fault, and for its hold. Hold the inputs back once it has hit.

        If nothing shows that moment, they stop in the middle of the hold. Return what missed.
        """
        app, case, hold_s = self._app, tried.case, tried.step.hold_s

        def has_effect() -> bool:
            has_hit = hits is None or bool(hits())
            if case.has_hit(attempt) if case.has_hit else hits and has_hit:
                app.hold_inputs()
            return has_hit and case.until(attempt)

        occurs(
            has_effect, timeout_s=_EFFECT_S, what=f"the effect of the case {case.name}",
            interval_s=_HIT_POLL_S if hits and app.results else _POLL_S, stop=app.stop,
        )  # fmt: skip
        missed = case.during(attempt)
        self._pause(tried, hold_s / 2, hits)
        if INPUTS_PAUSED not in attempt.details or EXPIRED in attempt.details:
            app.hold_inputs()
        self._pause(tried, hold_s / 2, hits)
        return missed

    def _pause(
        self, tried: _Tried, limit_s: float, hits: Callable[[], Sequence[Hit]] | None
    ) -> None:
        if hits and tried.case.is_over:
            is_over = tried.case.is_over
            self._occurs(lambda: is_over(hits()), limit_s, f"the end of {tried.case.name}")
        else:
            pause(limit_s, self._app.stop)

    def _inject(self, tried: _Tried, fault: Fault, victims: Sequence[Broker]) -> Active | None:
        """The first fault of a case has the id of its step. Further ones follow the plan's last."""
        self._last_id += bool(tried.faults)
        fault_id = str(self._last_id if tried.faults else tried.number)
        tried.faults.append(fault_id)
        name, hold_s = tried.case.name, tried.step.hold_s
        parts = [f"broker {tried.broker.node_id}"] if tried.broker else tried.services[-1:]
        subject = " ".join([name, *parts])
        length = f", for {hold_s:g} s (--app-outage)" if tried.case.outage_s else ""
        left = "" if tried.case.is_first else f" · {self._time_left()}"
        place = f"{len(self._cases) - len(self._pending) + 1} of {len(self._cases)}"
        self._context.progress.say(f"case {place}: {subject}{length}{left}")
        header = Header(fault_id=fault_id, fault=fault, target=name, at_s=0, hold_s=hold_s)
        return self._injector.inject(header, victims)

    def _heal(self, active: Active) -> str:
        phases = (active.evidence, self._injector.heal(active))
        questions = [each.question for each in phases if not each.observed]
        return f"its fault was not confirmed; {questions[0]}".rstrip("; ") if questions else ""

    def _await_recovery(self, after: str) -> str:
        """Wait for the cluster and the program, and move the boundary between cases.

        If the inputs are held back, compare the results first. Return why that failed, or "".
        """
        app = self._app
        if self._obstacle or not self._await_full_isr(after):
            return ""
        if app.results and app.results.is_held:
            return self._compare(after)
        # A loss may continue until the program is back, so the boundary comes after that.
        if self._catch_up(after) and not app.results and self._catch_up(after):
            self._await_stragglers()
        return ""

    def _await_full_isr(self, after: str) -> bool:
        context = self._context
        is_full = self._occurs(
            lambda: context.cluster.has_full_isr(context.topics),
            self._scenario.full_isr_within_s, "full in-sync replicas",
        )  # fmt: skip
        if not (is_full or self._app.stop.is_set()):
            self._obstacle = f"the cluster did not recover after {after}"
        return is_full

    def _catch_up(self, after: str) -> bool:
        """Move the boundary to now; return whether the program has worked past it."""
        self._boundary_ns = time.monotonic_ns()
        has_caught_up = self._app.await_caught_up(self._boundary_ns)
        if not (has_caught_up or self._app.stop.is_set()):
            self._obstacle = f"the program did not catch up after {after}"
        return has_caught_up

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

    def _record(self, tried: _Tried, result: Untried, from_ns: int, suspicion: Suspicion) -> None:
        """Journal a case, and print what it seems to have shown."""
        app, case, until_ns = self._app, tried.case, self._boundary_ns
        self._pending.remove(tried)
        suspected = Counter[str]()
        if tried.faults and not app.control_failure:
            for (anomaly, _), count in suspicion.counts(until_ns).items():
                suspected[anomaly] += count
        what = f"{case.what} ({', '.join(tried.services)})" if tried.services else case.what
        app.record(
            AppCase(
                time_ns=time.monotonic_ns(), name=case.name, what=what, outcome=result[0],
                reason=result[1], faults=tuple(tried.faults), from_ns=from_ns,
                suspected=suspected or None,
            )
        )  # fmt: skip
        for line in suspicion.lines(case, until_ns) if suspected else ():
            self._context.progress.say(line)
        if suspected and app.spec.fails_fast and (self._pending or self._schedule.rest):
            # If the missing inputs were only late, the checklist continues.
            is_late = set(suspected) == {"app-missing"} and not app.vanished() and self._occurs(
                lambda: not suspicion.counts(until_ns), app.spec.stuck_after_s,
                "the missing inputs, before --fail-fast skips the other cases",
            )  # fmt: skip
            if not is_late:
                self._shortcut = "--fail-fast"
                self._context.note([f"--fail-fast skipped the cases after {case.name}."])

    def _occurs(self, condition: Callable[[], object], timeout_s: float, what: str) -> bool:
        return occurs(
            condition, timeout_s=timeout_s, interval_s=_POLL_S, stop=self._app.stop, what=what
        )
