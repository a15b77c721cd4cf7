"""What the settings of a user's application change in the rest of a scenario."""

from collections.abc import Mapping
from dataclasses import replace

from faults.app_scale import AppScale
from harness.cluster.compose_files.read import read_compose_cluster
from harness.core.app import AppSpec
from harness.core.cluster_needs import cluster_to_start
from harness.core.errors import UsageError
from harness.core.fault import Fault, describe, fault_traits, target_traits
from harness.core.scenario import Scenario, Schedule
from harness.core.schedule import Checklist, Mix, Script, scheduled_faults
from harness.core.workload import Workload
from harness.core.workload_hooks import workload_hooks
from harness.scenarios.app import APP_FAULTS
from workloads.app import App

APP_SETTINGS = frozenset(name for flag in App.cli_flags for name in (flag.name, flag.field) if name)
"""The flags and fields that only the workload `app` has."""


def names_app(settings: Mapping[str, object]) -> bool:
    """Return whether flags, or the fields of a workload, imply the workload `app`."""
    return any(settings.get(name) is not None for name in APP_SETTINGS)


def with_app_faults(schedule: Schedule, workload: Workload) -> Schedule:
    """Add the default faults on the program to a scenario's own mix, unless it has some.

    A program that runs once may have a fixed port, so by default no second instance joins it.
    """
    if not isinstance(schedule, Mix) or not (app := workload_hooks(workload).application):
        return schedule
    faults = schedule.faults
    if not any(fault_traits(fault).hits_app for fault in faults):
        faults = (*faults, *APP_FAULTS)
    kept = tuple(fault for fault in faults if app.instances > 1 or fault != AppScale())
    return replace(schedule, faults=kept or faults)


def check_app(scenario: Scenario) -> None:
    """Raise UsageError if the faults or the cluster do not fit the presence of a program."""
    app, schedule = workload_hooks(scenario.workload).application, scenario.schedule
    if app is None and isinstance(schedule, Checklist):
        raise UsageError("A case needs a program to test: give --app or --app-service.")
    for fault in scheduled_faults(schedule):
        if fault_traits(fault).hits_app:
            _check_fault(fault, app)
    for step in schedule.script if isinstance(schedule, Script) else ():
        if fault_traits(step.fault).hits_app != target_traits(step.target).is_app:
            raise UsageError(
                f"{describe(step.fault)['name']} cannot hit {describe(step.target)['name']}: the "
                "target app goes with the faults on the program, and with no others."
            )
    if app is not None and app.service:
        if not scenario.cluster.compose:
            raise UsageError("--app-service names a service of a Compose file: add --compose FILE.")
        read_compose_cluster(cluster_to_start(scenario))


def _check_fault(fault: Fault, app: AppSpec | None) -> None:
    name, number = describe(fault)["name"], getattr(fault, "instance", None)
    if app is None:
        raise UsageError(f"{name} needs a program to hit: give --app or --app-service.")
    if number is not None and number >= app.instances:
        raise UsageError(f"{name}: the instances are 0 to {app.instances - 1}, not {number}.")
