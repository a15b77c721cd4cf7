"""Decides whether a case of the checklist can be tried with a program and a cluster."""

import math

from harness.core.app.case import Case
from harness.core.app.model import FEED, AppSpec
from harness.core.app.traffic import AppProfile
from harness.core.fault import fault_traits, unmet_requirement
from harness.core.kafka.apis import API_NAMES
from harness.core.scenario import Scenario
from harness.core.schedule import CHECKLIST_S, Checklist
from harness.journals.app import CaseOutcome
from harness.security.access import why_requests_are_unseen

Untried = tuple[CaseOutcome, str]
"""The outcome of a case that is not tried, and the reason."""

_FAILOVER_BROKERS = 3


def why_untried(
    case: Case, scenario: Scenario, spec: AppSpec, profile: AppProfile | None = None
) -> Untried | None:
    """Return why a case cannot be tried; without a `profile`, as far as the settings show it."""
    if case.name in scenario.skip:
        return "left out", "--skip"
    hidden = why_requests_are_unseen(scenario.cluster)
    profile = profile or AppProfile(unseen=hidden or "", groups=("any",), apis=tuple(API_NAMES))
    # TLS rules a case out, but a proxy that has seen nothing is missing evidence.
    unseen: Untried = (
        "not tried" if hidden else "not reached",
        f"the program's requests are not seen ({profile.unseen})",
    )
    if case.is_first and profile.unseen and spec.input != FEED:
        return unseen
    if reason := case.inapplicable(spec, profile):
        return "not applicable", reason
    if (case.api or fault_traits(case.fault).reads_requests) and profile.unseen:
        return unseen
    if case.api and case.api not in profile.apis:
        return "not applicable", f"the program sends no {case.api} request for its inputs"
    reason = _why_no_failover(scenario) if fault_traits(case.fault).takes_roles else ""
    if not reason and (fault_traits(case.fault).is_operation or scenario.cluster.kubernetes):
        reason = (unmet_requirement(case.fault, scenario.cluster) or "").rstrip(".")
    return ("not tried", reason) if reason else None


def limit_s(scenario: Scenario) -> float:
    """Return the time that the cases may take. Only a short duration limits them."""
    is_limited = isinstance(scenario.schedule, Checklist) and scenario.schedule.is_limited
    return scenario.duration_s if is_limited and scenario.duration_s < CHECKLIST_S else math.inf


def _why_no_failover(scenario: Scenario) -> str:
    if not scenario.cluster.backend.sees_nodes:
        return "the brokers are outside Docker"
    if scenario.cluster.brokers < _FAILOVER_BROKERS:
        return "a failover needs three brokers"
    return "" if scenario.contract.replication_factor > 1 else "a failover needs replicated topics"
