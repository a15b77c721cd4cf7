"""Decides which case of the checklist comes next, and what has become of each.

It reads observations and yields actions. It has no threads, and its clock is given to it.
"""

import math
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from itertools import product

from harness.core.app.case import Case
from harness.core.app.needs import ALL_REQUESTS, why_no_interval
from harness.core.app.traffic import AppProfile
from harness.core.fault_hooks import fault_hooks
from harness.core.scenario import Scenario, Step
from harness.core.schedule import Checklist, Mix
from harness.core.support.grouping import by_key
from harness.journals.app import FAIL_FAST, IN_LANE, STOPPED, AppCase
from harness.run.app.actions import EndCase, Report, Steps, Wait
from harness.run.app.applicability import Untried, as_tried, is_shared, limit_s, why_untried
from harness.run.app.attempts import Attempts, Tried
from harness.run.app.case_board import CaseBoard
from harness.run.app.pace import Pace
from harness.run.app.pipeline import Pipeline
from harness.run.app.session import AppSession
from harness.run.app.suspicion import Suspicion
from harness.run.context import RunContext
from harness.run.step_limits import WIND_DOWN_S

_ROLLED_BROKERS = 3
_CONFIRMATIONS = 3
"""A case that failed in a lane is tried alone up to this often, because its bug may be a race."""
_ELSEWHERE = "this lane has not taken it"
_NO_TIME = "there was no time left; leave out --duration, or give a longer one"


class ChecklistRun:
    """Each case ends once the program has caught up, so every input belongs to one case.

    Attributes:
        first: the case that comes before the baseline, if the plan has it.
        shortcut: why the remaining cases are not tried, although they could be; empty if they are.

    A `lane` other than 0 tries only the cases that it takes from the `board`. The run itself tries
    those that no lane has passed.
    """

    def __init__(  # noqa: PLR0913 (the last two are for lanes)
        self,
        scenario: Scenario,
        schedule: Checklist,
        steps: Sequence[Step],
        path: Pipeline,
        context: RunContext,
        now_ns: Callable[[], int],
        board: CaseBoard | None = None,
        lane: int = 0,
    ) -> None:
        self._board, self._lane = board or CaseBoard(), lane
        self._scenario, self._schedule, self._path, self._context = (
            scenario,
            schedule,
            path,
            context,
        )
        self._cases = [
            each for n, step in enumerate(steps, 1) for each in _for_stages(n, step, scenario, path)
        ]
        self.first = next((each for each in self._cases if each.case.is_first), None)
        self.shortcut = ""
        self.attempts = Attempts(
            path=path,
            cluster=context.cluster,
            seed=context.seed,
            now_ns=now_ns,
            last_id=len(steps),
            announce=self._announcement,
            await_cluster=self._await_cluster,
        )
        self._now_ns, self._pace, self._began_ns = now_ns, Pace(), 0
        self._pending = sorted(self._cases, key=lambda c: self._turn(c.case.name))

    def try_all(self) -> Steps[float]:
        """Return how much of the duration the cases took; infinity if no fault may follow."""
        app, families = self._path, set[str]()
        begin_s = self._now_ns() / 1e9 - self._board.spent_s
        end_s = min(begin_s + limit_s(self._scenario), self._context.deadline_s - WIND_DOWN_S)
        if not self.shortcut:
            yield from self.attempts.settle("its start", 0)
        while self._pending:
            tried = self._pending[0]
            if self._schedule.is_short:
                tried = min(self._pending, key=lambda each: each.case.family in families)
            suspicion = Suspicion(app, app.recovery.boundary_ns)
            result = self._skipped(tried, end_s) or (yield from self._confirm(tried, suspicion))
            yield from self.record(tried, result, suspicion)
            families |= {tried.case.family} if tried.faults else set()
        is_over = self.attempts.obstacle or self.shortcut or app.stop.is_set()
        return math.inf if is_over else self._now_ns() / 1e9 - begin_s

    def record(self, tried: Tried, result: Untried, suspicion: Suspicion) -> Steps[None]:
        """Journal a case, and print what it seems to have shown."""
        app, case, until_ns = self._path, tried.case, self._path.recovery.boundary_ns
        self._pending.remove(tried)
        suspected = Counter[str]()
        if tried.faults and not self.shortcut:
            for (anomaly, _), count in suspicion.counts(until_ns).items():
                suspected[anomaly] += count
        named = (
            []
            if case.need == "errors" or case.is_rolling or tried.apps[1:]
            else [p for p in tried.parts if p]
        )
        line = AppCase(
            time_ns=self._now_ns(),
            name=case.name,
            outcome=result[0],
            reason=result[1],
            what=f"{case.what} ({', '.join(named)})" if named else case.what,
            faults=tuple(tried.faults),
            from_ns=suspicion.from_ns,
            suspected=suspected or None,
            need=case.need,
            parts=tuple(tried.parts) if case.need else None,
            observed=tried.observed if case.need else None,
            is_imitated=(bool(tried.faults) and _is_imitation(case)) or None,
            lane=None if self._lane else self._board.lanes.get(case.name),
            stage=tried.stage,
        )
        if self._lane:
            yield from self._share(line)
            return
        yield Report(suspicion.lines(case, tried.label, until_ns) if suspected else (), line)
        if suspected and app.spec.fails_fast and (self._pending or self._schedule.rest):
            # If the missing inputs were only late, the checklist continues.
            is_late = (
                set(suspected) == {"app-missing"}
                and not suspicion.vanished()
                and (
                    yield Wait(
                        lambda: not suspicion.counts(until_ns),
                        app.spec.stuck_after_s,
                        "the missing inputs, before --fail-fast skips the other cases",
                    )
                )
            )
            if not is_late:
                self.shortcut = FAIL_FAST
                yield Report(reason=f"--fail-fast skipped the cases after {tried.label}.")

    def _turn(self, name: str) -> int:
        """The cases that have passed come first, as they take no time, and then the suspects."""
        board = self._board
        return 0 if self._lane or name in board.passed else 1 if name in board.suspects else 2

    def _share(self, line: AppCase) -> Steps[None]:
        is_reached, is_suspect = line.outcome == "reached", bool(line.suspected)
        if line.faults:
            self._board.end(line.name, is_reached=is_reached, is_suspect=is_suspect)
        self._board.is_closed |= is_suspect and self._path.spec.fails_fast
        problem = "has probably failed" if is_suspect else "was not reached"
        is_open = bool(line.faults) and (is_suspect or not is_reached) and line.reason != STOPPED
        yield Report([f"case {line.name} {problem}, and will be tried alone"] * is_open, line)

    def _confirm(self, tried: Tried, suspicion: Suspicion) -> Steps[Untried]:
        is_suspect = not self._lane and tried.case.name in self._board.suspects
        for _ in range(_CONFIRMATIONS if is_suspect else 1):
            tried.facts.clear()
            result = yield from self._try(tried)
            if not is_suspect or result[1] or suspicion.counts(self._path.recovery.boundary_ns):
                break
        return result

    def _profile(self, app: AppSession) -> AppProfile:
        """Return what the program has shown, with the requests that it sends for its inputs."""
        profile, regular = app.traffic().profile, app.regular_apis
        if self.attempts.obstacle or self.shortcut:
            return profile
        # A listener may commit only when it gets a partition, and a sink write only a status.
        apis = (a for a in profile.apis if a in regular or a not in ("Produce", "OffsetCommit"))
        return replace(profile, apis=tuple(apis))

    def _skipped(self, tried: Tried, end_s: float) -> Untried | None:
        """Return why a case is not tried here, if there is a reason."""
        name, board = tried.case.name, self._board
        if not self._lane:
            return (IN_LANE, "") if name in board.passed else self._impossible(tried, end_s)
        is_mine = not self._impossible(tried, end_s) and board.take(name, self._lane)
        return None if is_mine else ("left out", _ELSEWHERE)

    def _impossible(self, tried: Tried, end_s: float) -> Untried | None:
        app, case, untried = tried.app, tried.case, self._untried(tried)
        is_over = self.shortcut or self.attempts.obstacle or app.stop.is_set()
        # It may send OffsetCommit after all.
        is_open = not untried or (untried[0] == "not applicable" and case.need == "commit")
        needs_interval = case.need in ("commit", "commit-while-held") and is_open and not is_over
        if needs_interval and (reason := why_no_interval(self.attempts.evidence(tried))):
            return "not reached", reason
        if untried:
            return untried
        if self.shortcut:
            return "not tried", self.shortcut
        if is_over:
            return "not reached", self.attempts.obstacle or STOPPED
        if self._now_ns() / 1e9 + self._waits_s(tried) <= end_s:
            return None
        return "not tried" if isinstance(self._schedule.rest, Mix) else "not reached", _NO_TIME

    def _untried(self, tried: Tried) -> Untried | None:
        """A shared case is tried if it suits any stage."""
        reasons = [self._why_not(tried, app) for app in tried.apps]
        return reasons[0] if all(reasons) else None

    def _why_not(self, tried: Tried, app: AppSession) -> Untried | None:
        # A program that was stopped before it was measured has not shown which cases suit it.
        is_unseen, case = app.stop.is_set() and not app.regular_apis, tried.case
        profile = None if is_unseen else self._profile(app)
        untried = why_untried(case, self._scenario, app.spec, profile)
        if untried or case.by_service(tried.step.fault, app):
            return untried
        return "not tried" if case.is_limit_of_run else "not applicable", case.without_service

    def _try(self, tried: Tried) -> Steps[Untried]:
        path, case, attempts = self._path, tried.case, self.attempts
        self._began_ns, waits_s = self._now_ns(), self._waits_s(tried)
        hangs, missed = len(path.recovery.hangs), ""
        tried.left = [
            app for app in tried.apps if not (tried.apps[1:] and self._why_not(tried, app))
        ]
        tried.parts = []
        while tried.left and not (missed or path.stop.is_set()):
            tried.app, *tried.left = tried.left
            missed = yield from self._try_parts(tried, hangs)
        if not (attempts.obstacle or path.stop.is_set()):
            missed = attempts.take(tried.label, (yield EndCase())) or missed
        if len(path.recovery.hangs) == hangs:
            self._pace.note(case, max(0.0, (self._now_ns() - self._began_ns) / 1e9 - waits_s))
        missed = STOPPED if path.stop.is_set() else missed
        missed = missed or ("" if tried.is_confirmed else "its fault hit nothing")
        return "not reached" if missed else "reached", missed

    def _try_parts(self, tried: Tried, hangs: int) -> Steps[str]:
        """`hangs` is their number before the case. Return why it was missed, or ""."""
        app, case, attempts = tried.app, tried.case, self.attempts
        hold_s = case.outage_s(app) if case.outage_s else tried.step.hold_s
        rolled = self._context.cluster.brokers[:_ROLLED_BROKERS] if case.is_rolling else [None]
        parts = list(product(case.by_service(tried.step.fault, app).items(), rolled))
        again = f"for {app.spec.name}" * bool(tried.parts)
        names = [f"broker {b.node_id}" if b else name or again for (name, _), b in parts]
        tried.parts += names
        for part, ((_, fault), broker) in zip(names, parts, strict=True):
            tried.step = replace(tried.step, fault=fault, hold_s=hold_s)
            has_hung = len(self._path.recovery.hangs) > hangs and not app.spec.liveness_s
            missed = attempts.obstacle or (
                "the program hung" * (has_hung and case.need == "errors")
            )
            missed = missed or (
                yield from attempts.reach(tried, part, broker, is_last=broker == rolled[-1])
            )
            if missed or app.stop.is_set():
                return missed
        return ""

    def _await_cluster(self) -> Steps[bool]:
        context, within_s = self._context, self._scenario.full_isr_within_s
        is_full: bool = yield Wait(
            lambda: context.cluster.has_full_isr(context.topics), within_s, "full in-sync replicas"
        )
        return is_full or self._path.stop.is_set()

    def _waits_s(self, tried: Tried) -> float:
        """Return the time that a case spends in outages and timeouts."""
        app, case = tried.app, tried.case
        outages_s = (case.outage_s(app) if case.outage_s else 0) * len(
            case.by_service(tried.step.fault, app)
        )
        return outages_s + (app.traffic().profile.takeover_s if case.waits_for_timeout else 0)

    def _announcement(self, tried: Tried, part: str) -> str:
        case = tried.case
        part = f"of {part}" if case.need == "errors" and part != ALL_REQUESTS else part
        place = f"{len(self._cases) - len(self._pending) + 1} of {len(self._cases)}"
        line = f"case{f' {place}:' * (not self._lane)} {tried.label} {part}".rstrip()
        line += " (imitated)" * _is_imitation(case)
        line += f", for {tried.step.hold_s:g} s (--app-outage)" if case.outage_s else ""
        if case.is_first or self._lane:
            return line
        times_s = [
            self._pace.expected_s(each.case, each.app.startup_s + (each.app.commit_s or 0))
            + self._waits_s(each)
            for each in self._pending
            if each.case.name not in self._board.passed and not self._untried(each)
        ]
        used_s = min([*times_s[:1], (self._now_ns() - self._began_ns) / 1e9])
        minutes = round((sum(times_s) - used_s) / 60)
        return f"{line} · {f'about {minutes} min' if minutes else 'under 1 min'} of cases left"


def _for_stages(number: int, step: Step, scenario: Scenario, path: Pipeline) -> Iterator[Tried]:
    """Yield a step's case for each stage, or once for all."""
    steps = {app: as_tried(step, scenario, app.spec) for app in path.stages}
    chosen = path.spec.tried_stages or [app.spec.name for app in steps]

    def group(app: AppSession) -> AppSession | None:
        return None if (case := steps[app].case) and is_shared(case) else app

    for key, apps in by_key(steps, group).items():
        if (case := steps[apps[0]].case) and (key is None or key.spec.name in chosen):
            yield Tried(number, steps[apps[0]], case, apps, apps[0])
            number = 0


def _is_imitation(case: Case) -> bool:
    return fault_hooks(case.fault).uses_aliases
