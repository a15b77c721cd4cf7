"""What the settings of a user's application change in the rest of a scenario."""

import re
from collections.abc import Mapping
from dataclasses import replace

from faults.app_scale import AppScale
from harness.app_records.numbers import NUMBER_FORMS
from harness.app_records.templates import placeholders_in
from harness.cluster.docker.compose_files.read import ComposeFile, read_compose_cluster
from harness.cluster.docker.compose_files.services import services_at
from harness.core.app.exec_targets import exec_targets
from harness.core.app.model import AUTO_LANES, AppSpec
from harness.core.deployment.needs import cluster_to_start
from harness.core.errors import UsageError
from harness.core.fault import Fault, describe, fault_traits, target_traits
from harness.core.fault_hooks import fault_hooks
from harness.core.scenario import Scenario, Schedule
from harness.core.schedule import Checklist, Mix, Script, scheduled_faults
from harness.core.workload import Workload
from harness.core.workload_hooks import workload_hooks
from kafka_chaos.scenarios.app import APP_FAULTS

_LIKE_ADDRESS = re.compile(
    r"(?i)\s*(post\s|[\w+]+:/|(localhost|\d+(\.\d+){3})(?![\w.-])|[\w.-]*:[\d{])"
)
"""The start of a command that is meant as a URL."""


def with_app_faults(schedule: Schedule, workload: Workload) -> Schedule:
    """Add the default faults on the program to a scenario's own mix, unless it has some.

    A program that runs once may have a fixed port, so by default no second instance joins it.
    """
    if not isinstance(schedule, Mix) or not (app := workload_hooks(workload).application):
        return schedule
    faults = schedule.faults
    if not any(fault_traits(fault).hits_app for fault in faults):
        faults = (*faults, *APP_FAULTS)
    may_scale = all(each.instances > 1 for each in app.programs)
    kept = tuple(fault for fault in faults if may_scale or fault != AppScale())
    return replace(schedule, faults=kept or faults)


def check_app(scenario: Scenario) -> None:
    """Raise UsageError if the faults or the cluster do not fit the presence of a program."""
    app, schedule = workload_hooks(scenario.workload).application, scenario.schedule
    if app is None and isinstance(schedule, Checklist):
        raise UsageError("A case needs a program to test: give --app or --app-service.")
    if app and app.fails_fast and isinstance(schedule, Mix):
        raise UsageError("--fail-fast skips cases of the checklist, which --faults replaces.")
    for fault in scheduled_faults(schedule):
        if fault_traits(fault).hits_app and not fault_hooks(fault).needs_mirror:
            _check_fault(fault, app)
    for step in schedule.script if isinstance(schedule, Script) else ():
        if fault_traits(step.fault).hits_app != target_traits(step.target).is_app:
            raise UsageError(
                f"{describe(step.fault)['name']} cannot hit {describe(step.target)['name']}: the "
                "target app goes with the faults on the program, and with no others."
            )
    if scenario.cluster.port and not (app or scenario.cluster.is_ours):
        raise UsageError("--port needs a built-in cluster, or a program that connects there.")
    if app and app.readable_topics and scenario.cluster.backend.owns_cluster:
        raise UsageError(
            "--app-may-read needs --bootstrap or --kubernetes. On a new cluster, write reference "
            "data with --app-setup."
        )
    if app is not None:
        _check_commands(scenario)
        _check_services(scenario, app)
        _check_numbers(scenario)
        _check_lanes(scenario, app)
        _check_stages(scenario, app)


def _check_stages(scenario: Scenario, app: AppSpec) -> None:
    if scenario.cluster.port and app.stages and app.commands:
        raise UsageError(
            "--port cannot be used with stages, because each has the brokers at ports of its own. "
            "A command must take them from KAFKA_BOOTSTRAP_SERVERS or {bootstrap}."
        )
    if app.stages and set(app.services) & set(scenario.cluster.compose_egress):
        raise UsageError(
            "--compose-egress cannot name a stage, whose requests the run could then not tell from "
            "those of the others."
        )


def _check_lanes(scenario: Scenario, app: AppSpec) -> None:
    if app.lanes == 1:
        return
    cluster, setup = cluster_to_start(scenario), workload_hooks(scenario.workload).app_setup_plan
    services = read_compose_cluster(cluster).other_services if cluster.compose else {}
    obstacle = app.why_no_lanes(
        shared=", ".join(services),
        has_feed_url=bool(setup and setup.feed_url),
        port=cluster.gateway_port,
    )
    if not obstacle and isinstance(scenario.schedule, Mix) and app.lanes != AUTO_LANES:
        obstacle = "random faults, which have no cases to share"
    if obstacle:
        raise UsageError(f"--app-lanes cannot be used with {obstacle}. Give --app-lanes 1.")


def _commands(scenario: Scenario) -> Mapping[str, str]:
    setup = workload_hooks(scenario.workload).app_setup_plan
    return setup.commands if setup else {}


def _check_commands(scenario: Scenario) -> None:
    for flag, command in _commands(scenario).items():
        if _LIKE_ADDRESS.match(command):
            fix = "only a URL, beginning with http:// or https://" if "feed" in flag else "curl URL"
            raise UsageError(
                f"{flag} would run `{command}` as a shell command. For an address, write {fix}."
            )


def _check_calls(scenario: Scenario, app: AppSpec, file: ComposeFile) -> None:
    """Raise UsageError if the run would call something that it does not start."""
    stubs = {node.service: file.document["services"][node.service] for node in file.nodes}
    if file.replaced and services_at(app.registry_host or "", stubs):
        raise UsageError(
            f"--app-registry names {app.registry_host}, whose schema registry disappears when "
            "--brokers replaces it: add a registry service to the Compose file."
        )
    started = {*file.other_services, *(() if file.replaced else stubs)} - {*app.services}
    added = re.compile(rf"broker-\d+|({'|'.join(map(re.escape, app.services))})-instance-\d+")
    for flag, command in _commands(scenario).items():
        for name in exec_targets(command, only_services=True):
            if name in app.services:
                hint = f"Its instances are the services {name}-instance-0 and so on."
            elif name in stubs:
                hint = "The built-in brokers replace it: use $KAFKA_BOOTSTRAP_SERVERS."
            else:
                hint = f"If it has a profile, pass --compose-service {name}."
            if name not in started and not added.fullmatch(name):
                raise UsageError(
                    f"{flag} runs in {name}, which is not a service of the run. {hint}"
                )


def _check_outside_registry(scenario: Scenario, host: str) -> None:
    setup = workload_hooks(scenario.workload).app_setup_plan
    if setup and not (setup.formats.may_register or host in dict(setup.may_reach)):
        raise UsageError(
            f"A service could register schemas in the registry at {host}, which is outside the "
            "run. Add a registry to the Compose file, or permit that with --app-register-schemas."
        )


def _check_services(scenario: Scenario, app: AppSpec) -> None:
    cluster = cluster_to_start(scenario)
    if app.services and not cluster.compose:
        what = "A stage" if app.stages else "--app-service"
        raise UsageError(f"{what} names a service of a Compose file: add --compose FILE.")
    file = read_compose_cluster(cluster) if cluster.compose else None
    if file:
        _check_calls(scenario, app, file)
    others = file.other_services if file else {}
    names = [name for name in others if name not in app.services]
    choices = f"the run starts {', '.join(names)}" if names else "the run starts no other service"
    if app.registry and app.registry == app.registry_host and not services_at(app.registry, others):
        raise UsageError(
            f"--app-registry {app.registry} must be a URL or a service, and {choices}."
        )
    if app.services and app.registry_host and not services_at(app.registry_host, others):
        _check_outside_registry(scenario, app.registry_host)
    faults = scheduled_faults(scenario.schedule)
    for fault in (fault for fault in faults if fault_traits(fault).hits_app):
        service = getattr(fault, "service", "")
        if service != "" and not (names and service in (None, *names)):
            raise UsageError(
                f"{describe(fault)['name']} needs a service of --compose that the program depends "
                f"on, and {choices}."
            )


def _check_numbers(scenario: Scenario) -> None:
    hooks, capacity = workload_hooks(scenario.workload), NUMBER_FORMS["number"].capacity
    formats = hooks.app_setup_plan.formats.inputs.values() if hooks.app_setup_plan else ()
    is_used = any("number" in placeholders_in(*each.templates) for each in formats)
    if is_used and (hooks.rate_per_s or 0) * scenario.duration_s > capacity:
        raise UsageError(
            f"{{number}} has only {capacity:,} ids: use {{number64}}, or a lower --rate."
        )


def _check_fault(fault: Fault, app: AppSpec | None) -> None:
    name, number = describe(fault)["name"], getattr(fault, "instance", None)
    if app is None:
        raise UsageError(f"{name} needs a program to hit: give --app or --app-service.")
    if app.services and (other := getattr(fault, "instead_for_service", "")):
        raise UsageError(f"{name} needs --app. For a service, use {other}.")
    if number is not None and number >= (count := min(each.instances for each in app.programs)):
        raise UsageError(f"{name}: the instances are 0 to {count - 1}, not {number}.")
