"""Chooses between the checklist and random faults for a user's program, and chooses the cases."""

from collections.abc import Mapping, Sequence
from dataclasses import replace

from harness.core.app.model import AppSpec
from harness.core.errors import UsageError
from harness.core.fault import fault_traits
from harness.core.scenario import Scenario, Step
from harness.core.schedule import CHECKLIST_S, Checklist, Mix
from harness.core.settings.record import SCHEDULE_FIELDS, RunSettings
from harness.core.workload import Workload
from harness.core.workload_hooks import workload_hooks
from kafka_chaos.configuration.yaml_file import nearest
from kafka_chaos.scenarios.app import app as mix_scenario
from kafka_chaos.scenarios.checklist import case_steps, checklist
from workloads.app import App

APP_SCENARIO = "app"


def case_step(name: str) -> Step:
    """Return the step of a case, or raise UsageError."""
    if name not in (steps := case_steps()):
        raise UsageError(
            f"There is no case {name!r}.{nearest(name, steps)} `kafka-chaos list cases` names them."
        )
    return steps[name]


def choose_plan(
    scenario: Scenario, workload: Workload, settings: RunSettings
) -> tuple[Scenario, Workload]:
    """Return the scenario with the plan that the user's settings select, and its workload.

    | settings                           | plan                                          |
    |------------------------------------|-----------------------------------------------|
    | steps, --faults, --hold, ...       | the scenario's own                            |
    | a scenario besides app, checklist  | the scenario's own                            |
    | --app-cases                        | those cases; a duration only limits them      |
    | --duration                         | the checklist, and the mix for the time left  |
    | none of these                      | the checklist                                 |

    Raises UsageError for cases beside a plan.
    """
    app, given = workload_hooks(workload).application, getattr(workload, "app_cases", None)
    is_other = scenario.name not in (APP_SCENARIO, "checklist")
    has_plan = is_other or settings.has(*SCHEDULE_FIELDS, "steps")
    cluster, duration_s = settings.cluster, settings.get("duration_s")
    if given is not None and has_plan:
        raise UsageError(
            "--app-cases replaces the faults of a run: leave out --faults and the other settings "
            "of a schedule, and use the scenario checklist."
        )
    if app is None or has_plan:
        return scenario, workload
    cases = _chosen("default" if given is None else given, app, cluster)
    schedule = Checklist(cases=cases)
    if given is None and duration_s is not None:
        schedule = replace(schedule, rest=_mix(has_containers=not cluster.get("bootstrap")))
        if duration_s < CHECKLIST_S:
            schedule = replace(schedule, cases=_families_first(cases), is_short=True)
    # The steps now say which cases run, also after `shrink` has removed some.
    workload = replace(workload, app_cases=None) if isinstance(workload, App) else workload
    # Stored plans and the names of run folders have the name that the user chose.
    return replace(checklist(), name=scenario.name, schedule=schedule), workload


def _chosen(
    given: str | Sequence[str], app: AppSpec, cluster: Mapping[str, object]
) -> tuple[Step, ...]:
    """Return the steps for `--app-cases`, in the order of the checklist."""
    # A program that runs once may have a fixed port.
    has_family = {
        "scale": any(each.instances > 1 for each in app.programs),
        "dependency": cluster.get("compose"),
        "endpoint": app.endpoint,
    }
    steps = case_steps().values()
    every = [step for step in steps if step.case and has_family.get(step.case.family, True)]
    sets = {"all": every, "default": [s for s in every if s.case and not s.case.is_on_request]}
    words = given.split(",") if isinstance(given, str) else given
    names = [word.strip().replace("_", "-") for word in words or [""]]
    chosen = [step for name in names for step in sets.get(name) or [case_step(name)]]
    return tuple(step for step in steps if step in chosen)


def _families_first(steps: Sequence[Step]) -> tuple[Step, ...]:
    firsts = {step.case.family: step for step in reversed(steps) if step.case}.values()
    return tuple(sorted(steps, key=lambda step: step not in firsts))


def _mix(*, has_containers: bool) -> Mix:
    mix = mix_scenario().schedule
    assert isinstance(mix, Mix)  # noqa: S101 (for the type checker)
    possible = (f for f in mix.faults if has_containers or not fault_traits(f).needs_container)
    return replace(mix, faults=tuple(possible))
