"""The cases of the checklist in which something that the program calls is away."""

from collections.abc import Callable, Mapping
from dataclasses import replace
from typing import Any

from faults.endpoint_error import EndpointError
from faults.scheduling.targets import TheApp
from faults.service_cut import ServiceCut
from faults.service_kill import ServiceKill
from faults.service_pause import ServicePause
from harness.core.app import Application, AppSpec
from harness.core.app_case import Case
from harness.core.app_traffic import AppProfile
from harness.core.fault import Fault
from harness.core.scenario import Step

_OUTAGE_S = 35.0
"""Above the common timeout of 30 s, and above five retries whose backoff doubles from 1 s."""
_JAVA_OUTAGE_S = 330.0
"""By default Spring tries a record ten times, and HikariCP waits 30 s for each connection."""


def _outage_s(app: Application) -> float:
    return app.spec.outage_s or _OUTAGE_S


def _longest_outage_s(app: Application) -> float:
    is_java = any("apache-kafka-java" in name for name in app.traffic().profile.libraries)
    return app.spec.outage_s or (_JAVA_OUTAGE_S if is_java else _OUTAGE_S)


def _for_each_service(fault: Any, app: Application) -> Mapping[str, Fault]:  # noqa: ANN401 (a ServiceFault)
    return {name: replace(fault, service=name) for name in app.dependencies()}


def _without_endpoint(spec: AppSpec, _: AppProfile) -> str:
    return "" if spec.endpoint else "the run has no recording endpoint"


def _of_endpoint(name: str, what: str, fault: Fault) -> Step:
    case = Case(name=name, what=what, inapplicable=_without_endpoint, hold_s=_outage_s)
    return Step(at_s=0, fault=fault, target=TheApp(), hold_s=_OUTAGE_S, case=case)


def _of_service(
    name: str, what: str, fault: Fault, hold_s: Callable[[Application], float] = _outage_s
) -> Step:
    case = Case(name=name, what=what, by_service=_for_each_service, hold_s=hold_s)
    return Step(at_s=0, fault=fault, target=TheApp(), hold_s=_OUTAGE_S, case=case)


def _by_name(*steps: Step) -> dict[str, Step]:
    return {step.case.name: step for step in steps if step.case}


ENDPOINT_CASES = _by_name(
    _of_endpoint("endpoint-fails", "the endpoint responded with 503", EndpointError()),
    _of_endpoint("endpoint-times-out", "the endpoint did not respond", EndpointError("timeout")),
)
DEPENDENCY_CASES = _by_name(
    _of_service(
        "dependency-reset",
        "its connections to a service were reset",
        ServiceCut(how="reset"),
        _longest_outage_s,
    ),
    _of_service("dependency-cut", "its packets to a service were dropped", ServiceCut()),
    _of_service("dependency-paused", "a service was frozen", ServicePause()),
    # Last, because the service may come back without its data.
    _of_service("dependency-killed", "a service was killed", ServiceKill()),
)
