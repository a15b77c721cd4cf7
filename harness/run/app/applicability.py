"""Decides whether a case of the checklist can be tried with a program and a cluster."""

import math
from dataclasses import replace

from harness.core.app.case import Case
from harness.core.app.model import AppSpec
from harness.core.app.traffic import AppProfile
from harness.core.fault import fault_traits, unmet_requirement
from harness.core.fault_hooks import fault_hooks
from harness.core.kafka.apis import API_NAMES
from harness.core.scenario import Scenario, Step
from harness.core.schedule import CHECKLIST_S, Checklist
from harness.core.workload_hooks import workload_hooks
from harness.journals.app import CaseOutcome

Untried = tuple[CaseOutcome, str]
"""The outcome of a case that is not tried, and the reason."""

_FAILOVER_BROKERS = 3


def why_untried(
    case: Case, scenario: Scenario, spec: AppSpec, profile: AppProfile | None = None
) -> Untried | None:
    """Return why a case cannot be tried; without a `profile`, as far as the settings show it."""
    if case.name in scenario.skip:
        return "left out", "--skip"
    profile = profile or AppProfile(groups=("any",), apis=tuple(API_NAMES))
    if reason := _why_not_its_input(case, scenario, spec) or case.inapplicable(spec, profile):
        return "not applicable", reason
    if case.api and case.api not in profile.apis:
        return "not applicable", f"the program sends no {case.api} request for its inputs"
    reason = "" if is_imitated(case, scenario, spec) else _why_unavailable(case, scenario)
    return ("not tried", reason) if reason else None


def _why_not_its_input(case: Case, scenario: Scenario, spec: AppSpec) -> str:
    """The run can change only the inputs that it sends, and on request those of the first stage."""
    if not (spec.name and fault_hooks(case.fault).changes_input):
        return ""
    path = workload_hooks(scenario.workload).application or spec
    if not case.is_on_request:
        return "" if set(spec.inputs) - set(spec.upstream) else "other stages write its inputs"
    first, *others = (each.name for each in path.programs if path.input in each.inputs)
    if others and case.name == "input-expires":
        return "several stages read the input"
    return "" if spec.name == first else "it is tried on the first stage"


def is_shared(case: Case) -> bool:
    """Return whether a case is tried once for all stages of a pipeline."""
    traits = fault_traits(case.fault)
    return case.is_first or traits.is_operation or not (traits.hits_app or traits.hits_requests)


def is_imitated(case: Case, scenario: Scenario, spec: AppSpec) -> bool:
    """A service keeps the brokers' real addresses, so nothing can be imitated for it."""
    return bool(case.imitation and spec.command and _why_unavailable(case, scenario))


def as_tried(step: Step, scenario: Scenario, spec: AppSpec) -> Step:
    """Return the step of a case's imitation if that takes its place, or else the step itself."""
    if not (step.case and is_imitated(step.case, scenario, spec) and (case := step.case.imitation)):
        return step
    return replace(
        step, case=case, fault=case.fault, target=case.target or step.target, hold_s=case.hold_s
    )


def limit_s(scenario: Scenario) -> float:
    """Return the time that the cases may take. Only a short duration limits them."""
    is_limited = isinstance(scenario.schedule, Checklist) and scenario.schedule.is_limited
    return scenario.duration_s if is_limited and scenario.duration_s < CHECKLIST_S else math.inf


def _why_unavailable(case: Case, scenario: Scenario) -> str:
    traits, cluster = fault_traits(case.fault), scenario.cluster
    reason = _why_no_failover(scenario) if traits.takes_roles else ""
    if not reason and (traits.is_operation or not cluster.backend.reaches_nodes):
        reason = (unmet_requirement(case.fault, cluster) or "").rstrip(".")
    return reason


def _why_no_failover(scenario: Scenario) -> str:
    if not scenario.cluster.backend.sees_nodes:
        return "the brokers are outside Docker"
    if scenario.cluster.brokers < _FAILOVER_BROKERS:
        return "a failover needs three brokers"
    return "" if scenario.contract.replication_factor > 1 else "a failover needs replicated topics"
