"""Repeat a stored run: its settings, and the steps that it had."""

import logging
from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from harness.core.errors import UsageError
from harness.core.scenario import Scenario, Step
from harness.core.schedule import Checklist, Mix, explicit_steps, schedule_of
from harness.core.settings.record import SCHEDULE_FIELDS, RunSettings
from harness.journals.plan import PLAN
from harness.journals.run_dir import RunDir
from harness.journals.run_info import RunInfo, salvage_info
from kafka_chaos.configuration.app_checklist import APP_SCENARIO
from kafka_chaos.configuration.configure import build_scenario
from kafka_chaos.configuration.descriptions import parse_step, read_plan
from kafka_chaos.configuration.setting_fields import read_document
from kafka_chaos.configuration.skip import skipped_names
from kafka_chaos.configuration.upgrade import upgrade_run

_LOG = logging.getLogger(__name__)

CONSENT_FIELDS = ("kube_context", "allow_other_topics")
PROGRAM_FIELDS = ("app_cases", "app_stage", "app_lanes", "app_unguarded")
"""A repetition may change which cases it tries and where, and permit unguarded commands."""


def stored_settings(run_dir: RunDir) -> RunSettings:
    """Return the settings of a stored run. Raises UsageError for the run of a claim."""
    run, _ = salvage_info(run_dir.meta())
    return _settings_in(run, run_dir)


def _settings_in(run: RunInfo, run_dir: RunDir) -> RunSettings:
    if run.claim is not None:
        raise UsageError(f"{run_dir.path} is the run of a claim: repeat it with `{run.command}`.")
    if not run.scenario or run.seed is None or run.settings is None:
        raise UsageError(
            f"{run_dir.path} does not hold the settings of its run, so it cannot be repeated: give "
            "the flags of the run instead."
        )
    return read_document(upgrade_run(run)[0])


def repeated(run_dir: RunDir, given: RunSettings | None = None) -> tuple[Scenario, int]:
    """Return the scenario and seed of a stored run, without executing any of its commands.

    The scenario has the steps of the run's plan. Of the `given` settings, `app_cases` replaces
    these, the other `PROGRAM_FIELDS` replace the run's, and `skip` adds to the run's.
    `CONSENT_FIELDS` are never taken from the folder.
    """
    run, _ = salvage_info(run_dir.meta())
    settings = _settings_in(run, run_dir)
    assert run.seed is not None  # noqa: S101 (checked with the settings)
    given = given or RunSettings()
    settings = settings.without(*CONSENT_FIELDS)
    if settings.has("kubernetes"):
        settings |= given.only(*CONSENT_FIELDS)
    settings = settings.replace(skip=skipped_names(settings.get("skip"), given.get("skip")))
    settings |= given.only(*PROGRAM_FIELDS)
    if given.has("app_cases"):
        unplanned = settings.without(*SCHEDULE_FIELDS, "steps", "duration_s")
        return build_scenario(unplanned.replace(scenario=APP_SCENARIO)), run.seed
    return _with_stored_steps(build_scenario(settings), run, run_dir), run.seed


def _with_stored_steps(scenario: Scenario, run: RunInfo, run_dir: RunDir) -> Scenario:
    """Return the scenario with the steps of a run's plan. Raises UsageError if that is damaged.

    A mix stays a mix, because its other faults also decide how the cluster is set up.
    """
    path, schedule = run_dir.path / PLAN, scenario.schedule
    if not path.exists():
        if explicit_steps(schedule) is None:
            _LOG.warning("%s is missing, so the steps are sampled again and may differ.", path)
        return scenario
    plan = read_plan(path)
    if (plan.scenario, plan.seed) != (run.scenario, run.seed):
        raise UsageError(f"{path} is the plan of another run: use it with --plan, or restore it.")
    try:
        steps = tuple(map(_step, upgrade_run(run, plan.steps)[1]))
    except UsageError as error:
        raise UsageError(f"{path} cannot be repeated. {error}") from error
    if isinstance(schedule, Mix):
        return replace(scenario, schedule=replace(schedule, stored_steps=steps))
    if isinstance(schedule, Checklist) and isinstance(schedule.rest, Mix):
        rest = replace(schedule.rest, stored_steps=tuple(step for step in steps if not step.case))
        cases = tuple(step for step in steps if step.case)
        return replace(scenario, schedule=replace(schedule, cases=cases, rest=rest))
    return replace(scenario, schedule=schedule_of(steps))


def _step(stored: Mapping[str, Any]) -> Step:
    """Parsing makes 5.0 of a 5, which would show in the plan and the reports of the repetition."""
    step = parse_step(stored)
    fault: Any = step.fault
    parameters = stored["fault"]["parameters"] if isinstance(stored["fault"], Mapping) else {}
    whole = {
        name: value
        for name, value in parameters.items()
        if isinstance(value, int) and isinstance(getattr(fault, name), float)
    }
    return replace(step, fault=replace(fault, **whole)) if whole else step
