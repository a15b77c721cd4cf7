"""The run that tests a user's program."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from harness.core.app.formats import AppSetup
from harness.core.app.model import AppSpec
from harness.core.errors import WaitTimeout
from harness.core.fault import fault_traits
from harness.core.fault_hooks import fault_hooks
from harness.core.scenario import Step
from harness.core.schedule import Checklist
from harness.core.support.progress import Say
from harness.core.workload_hooks import workload_hooks
from harness.run.app.applicability import as_tried, is_shared, why_untried
from harness.run.app.comparer import check_queries
from harness.run.app.driver import run_checklist
from harness.run.app.guarding import announce_unguarded
from harness.run.app.lanes import Lane, Lanes
from harness.run.app.path_recovery import PathRecovery
from harness.run.app.pipeline import Pipeline
from harness.run.app.startup import STARTING, Startup
from harness.run.context import RunContext
from harness.run.forks import Forks
from harness.run.nemesis import plan
from harness.run.parts import Closing, RunPart
from harness.run.scenario_run import ScenarioRun

_LANE_TICK_S = 0.2
"""A lane sends its inputs in batches, because requests cost far more than records. With
queries it does not, because the inputs stop soon after a fault has begun, and some must meet it."""
_CHECKED: set[str] = set()
"""Checking queries starts Spark, so a campaign does it once for the same settings."""


@dataclass(frozen=True, slots=True)
class AppRun(ScenarioRun):
    """Starts the program, tries the cases of the plan, and then injects its other faults.

    With --app-lanes, the run of each `lane` comes first, and tries most of the cases.
    """

    spec: AppSpec
    lane: Lane | None = None

    def described(self) -> Mapping[str, Any]:
        # A dataclass with slots is recreated, which breaks `super()` without arguments.
        lane = {"lane": self.lane.number} if self.lane else {}
        return {**ScenarioRun.described(self), "app": self.spec, **lane}

    def again(self, run: Path, seed: int) -> str:
        if self.lane:
            lanes = self.lane.lanes
            return ScenarioRun(lanes.scenario).again(lanes.context.run_dir.path, seed)
        return ScenarioRun.again(self, run, seed)

    def preflight(self, say: Say) -> None:
        setup = workload_hooks(self.scenario.workload).app_setup_plan
        if setup and not self.lane:
            announce_unguarded(self.spec, setup, self.cluster, say)
        if self.spec.queries and setup:
            if (settings := repr((self.spec, setup.formats))) not in _CHECKED:
                check_queries(self.spec, setup.formats)
            _CHECKED.add(settings)

    def _possible_steps(self, seed: int) -> Sequence[Step]:
        return [each for step in plan(self.scenario, seed) for each in self._for_stages(step)]

    def _for_stages(self, step: Step) -> list[Step]:
        """Return a case's step for each stage that it is tried on, or once if they share it."""
        if step.case is None:
            return [step]
        own, shared, chosen = list[Step](), list[Step](), self.spec.tried_stages
        for program in self.spec.programs:
            if why_untried(step.case, self.scenario, program):
                continue
            tried = as_tried(step, self.scenario, program)
            if tried.case and is_shared(tried.case):
                shared = [tried]
            elif not chosen or program.name in chosen:
                own.append(tried)
        return [*shared, *own]

    def prepare(self, context: RunContext) -> None:
        if self.spec.commands:
            faults = (step.fault for step in self._possible_steps(context.seed))
            context.cluster.open_entrance(
                has_aliases=any(fault_hooks(f).uses_aliases for f in faults)
            )
        ScenarioRun.prepare(self, context)

    def _apply_load(self, context: RunContext) -> None:
        scenario, steps = self.scenario, plan(self.scenario, context.seed)
        setup = workload_hooks(scenario.workload).app_setup_plan or AppSetup()
        if lane := self.lane:
            board, ended, context.forks = lane.lanes.board, None, lane.lanes.context.forks
            context.host_cluster = lane.lanes.context.cluster
        else:
            context.forks = Forks(producers_apart=True)
            context.parts.add(Closing(context.forks.close))
            lanes = Lanes(
                scenario=scenario,
                spec=self.spec,
                context=context,
                run_of=lambda own, lane: AppRun(own, self.spec, lane),
            )
            ended, board = lanes.try_cases(), lanes.board
        app = Pipeline(self.spec, setup, context, scenario.duration_s, lane.number if lane else 0)
        if ended:
            app.record(ended)
        clients = scenario.workload.clients(self.contract)
        if lane and not self.spec.queries:
            clients = tuple(client.with_settings(tick_s=_LANE_TICK_S) for client in clients)
        startup = Startup(path=app, setup=setup, context=context, clients=clients)
        used_s = 0.0
        context.start_clock()
        if isinstance(scenario.schedule, Checklist):
            used_s = run_checklist(scenario, scenario.schedule, steps, startup, board, lane)
            if lane and context.stop.is_set():
                raise WaitTimeout("The lane was stopped, so its cases do not count.")
            if all(step.at_s < used_s for step in steps):
                return
        else:
            with context.phase("steady", STARTING):
                is_hit = any(fault_traits(step.fault).hits_app for step in steps)
                if startup.run(is_hit=is_hit).sentence:
                    return
        for ledger in app.ledgers:
            ledger.forget_arrived()
        tracks = {step.track for step in steps if not step.case}
        app.shared.has_other_tracks = tracks not in ({"faults"}, {"operations"})
        context.parts.add(_Processing(app.recovery))
        self._inject_faults(context, apps=app.stages, from_s=used_s)


@dataclass(frozen=True)
class _Processing(RunPart):
    """Delays each fault until the programs process their inputs again."""

    recovery: PathRecovery
    watches_load = True

    def await_load(self, limit_s: float) -> None:
        self.recovery.await_processing(limit_s)
