"""The cases of the checklist in which something that the program calls is away."""

from collections.abc import Callable, Mapping
from dataclasses import replace
from typing import Any

from faults.cases.outages import OUTAGE_S, usual_outage_s
from faults.endpoint_error import EndpointError
from faults.service_cut import ServiceCut
from faults.service_kill import ServiceKill
from faults.service_pause import ServicePause
from harness.core.app.advice import SEMANTICS, Advice
from harness.core.app.case import CASES, Case
from harness.core.app.model import Application, AppSpec
from harness.core.app.traffic import AppProfile
from harness.core.fault import Fault

_JAVA_OUTAGE_S = 330.0
"""By default Spring tries a record ten times, and HikariCP waits 30 s for each connection."""


def _longest_outage_s(app: Application) -> float:
    is_java = any("apache-kafka-java" in name for name in app.traffic().profile.libraries)
    return app.spec.outage_s or (_JAVA_OUTAGE_S if is_java else OUTAGE_S)


def _for_each_service(fault: Any, app: Application) -> Mapping[str, Fault]:  # noqa: ANN401 (a ServiceFault)
    return {name: replace(fault, service=name) for name in app.dependencies()}


def _for_each_status(fault: Any, app: Application) -> Mapping[str, Fault]:  # noqa: ANN401 (an EndpointError)
    return {str(status): replace(fault, status=status) for status in app.spec.endpoint_statuses}


def _without_endpoint(spec: AppSpec, _: AppProfile) -> str:
    return "" if spec.endpoint else "the run has no recording endpoint"


_ADVICE = (
    Advice(
        anomaly="app-missing",
        source=SEMANTICS,
        cause="The program stopped retrying a failed call, and continued past its input.",
        fix="Retry without a limit, stop without committing, or use a dead-letter topic.",
        by_library={
            "Java": "Retry without a limit, or use a dead-letter topic. Spring's "
            "DefaultErrorHandler skips a record after ten attempts unless it has another BackOff.",
        },
    ),
    Advice(
        anomaly="app-stuck",
        source="docs/guides/services.md",
        cause="The program does not recover after a call has failed.",
        fix="Give each call a timeout, and reconnect or exit after an error.",
    ),
)


def _of_endpoint(name: str, what: str, fault: Fault) -> Case:
    return Case(
        name=name,
        what=what,
        fault=fault,
        hold_s=OUTAGE_S,
        family="endpoint",
        advice=_ADVICE,
        inapplicable=_without_endpoint,
        outage_s=usual_outage_s,
    )


def _of_service(
    name: str, what: str, fault: Fault, outage_s: Callable[[Application], float] = usual_outage_s
) -> Case:
    return Case(
        name=name,
        what=what,
        fault=fault,
        hold_s=OUTAGE_S,
        family="dependency",
        advice=_ADVICE,
        by_service=_for_each_service,
        outage_s=outage_s,
    )


_IN_ORDER = (
    _of_endpoint("endpoint-fails", "the endpoint responded with 503", EndpointError()),
    _of_endpoint("endpoint-times-out", "the endpoint did not respond", EndpointError("timeout")),
    replace(
        _of_endpoint("endpoint-refuses", "the endpoint refused its requests", EndpointError()),
        by_service=_for_each_status,
        is_on_request=True,
    ),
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

for _position, _case in enumerate(_IN_ORDER, start=100):
    CASES.register(_case.name)(replace(_case, position=_position))
