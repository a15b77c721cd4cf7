"""Chooses the kind of run for a scenario."""

from harness.core.scenario import Scenario
from harness.core.workload_hooks import workload_hooks
from harness.run.app.app_run import AppRun
from harness.run.mirror.mirror_run import MirrorRun
from harness.run.scenario_run import ScenarioRun


def run_of(scenario: Scenario) -> ScenarioRun:
    hooks = workload_hooks(scenario.workload)
    if spec := hooks.application:
        return AppRun(scenario, spec)
    return MirrorRun(scenario, hooks.mirror) if hooks.mirror else ScenarioRun(scenario)
