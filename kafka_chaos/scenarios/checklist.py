"""The default scenario of a run with --app."""

from dataclasses import replace

from faults.scheduling.targets import RandomBroker, TheApp
from harness.core.app.case import CASES, Case
from harness.core.fault import fault_traits
from harness.core.scenario import Scenario, Step, scenario
from harness.core.schedule import CHECKLIST_S, Checklist
from kafka_chaos.scenarios.app import app


def case_steps() -> dict[str, Step]:
    """Return the step of every registered case by name, in the order of a run."""
    return {case.name: _step(case) for case in sorted(CASES.values(), key=lambda c: c.position)}


def _step(case: Case) -> Step:
    needs_target = not (case.candidates or fault_traits(case.fault).hits_app)
    target = (case.target or RandomBroker()) if needs_target else TheApp()
    return Step(at_s=0, fault=case.fault, target=target, hold_s=case.hold_s, case=case)


@scenario("checklist")
def checklist() -> Scenario:
    """Try each known way in which the program of --app can lose or repeat records."""
    steps = (step for step in case_steps().values() if step.case and not step.case.is_on_request)
    schedule = Checklist(cases=tuple(steps))
    return replace(app(), name="checklist", schedule=schedule, duration_s=CHECKLIST_S)
