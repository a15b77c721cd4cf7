"""The run that tests a user's program."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from harness.core.app.formats import AppSetup
from harness.core.app.model import AppSpec
from harness.core.fault import fault_traits
from harness.core.fault_hooks import fault_hooks
from harness.core.scenario import Scenario, Step
from harness.core.schedule import Checklist
from harness.core.workload_hooks import workload_hooks
from harness.run.app.applicability import as_tried, why_untried
from harness.run.app.comparer import check_queries
from harness.run.app.driver import run_checklist
from harness.run.app.session import AppSession
from harness.run.app.startup import STARTING, Startup
from harness.run.context import RunContext
from harness.run.nemesis import plan
from harness.run.scenario_run import ScenarioRun

_CHECKED: set[str] = set()
"""Checking queries starts Spark, so a campaign does it once for the same settings."""


def run_of(scenario: Scenario) -> ScenarioRun:
    """Return the kind of run that a scenario needs."""
    spec = workload_hooks(scenario.workload).application
    return AppRun(scenario, spec) if spec else ScenarioRun(scenario)


@dataclass(frozen=True, slots=True)
class AppRun(ScenarioRun):
    """Starts the program, tries the cases of the plan, and then injects its other faults."""

    spec: AppSpec

    def described(self) -> Mapping[str, Any]:
        # A dataclass with slots is recreated, which breaks `super()` without arguments.
        return {**ScenarioRun.described(self), "app": self.spec}

    def preflight(self) -> None:
        if self.spec.queries and (setup := workload_hooks(self.scenario.workload).app_setup_plan):
            if (settings := repr((self.spec, setup.formats))) not in _CHECKED:
                check_queries(self.spec, setup.formats)
            _CHECKED.add(settings)

    def _possible_steps(self, seed: int) -> Sequence[Step]:
        return [
            as_tried(step, self.scenario, self.spec)
            for step in plan(self.scenario, seed)
            if not (step.case and why_untried(step.case, self.scenario, self.spec))
        ]

    def prepare(self, context: RunContext) -> None:
        if self.spec.command:
            faults = (step.fault for step in self._possible_steps(context.seed))
            context.cluster.open_entrance(
                has_aliases=any(fault_hooks(f).uses_aliases for f in faults)
            )
        ScenarioRun.prepare(self, context)

    def _apply_load(self, context: RunContext) -> None:
        scenario, steps = self.scenario, plan(self.scenario, context.seed)
        setup = workload_hooks(scenario.workload).app_setup_plan or AppSetup()
        app, used_s = AppSession(self.spec, setup, context, scenario.duration_s), 0.0
        clients = scenario.workload.clients(self.contract)
        startup = Startup(app=app, setup=setup, context=context, clients=clients)
        context.start_clock()
        if isinstance(scenario.schedule, Checklist):
            used_s = run_checklist(scenario, scenario.schedule, steps, startup)
            if all(step.at_s < used_s for step in steps):
                return
        else:
            with context.phase("steady", STARTING):
                is_hit = any(fault_traits(step.fault).hits_app for step in steps)
                if startup.run(is_hit=is_hit).sentence:
                    return
        app.ledger.forget_arrived()
        lanes = {step.lane for step in steps if not step.case}
        app.has_other_lanes = lanes not in ({"faults"}, {"operations"})
        await_load = app.recovery.await_processing
        self._inject_faults(context, app=app, await_load=await_load, from_s=used_s)
