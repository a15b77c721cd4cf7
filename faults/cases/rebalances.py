"""The case in which partitions move while the program cannot write."""

from collections.abc import Mapping

from faults.app_write_error import AppWriteError
from faults.endpoint_error import EndpointError
from faults.service_cut import ServiceCut
from harness.core.app.advice import Advice
from harness.core.app.case import CASES, Attempt, Case
from harness.core.app.model import Application
from harness.core.app.needs import Facts
from harness.core.fault import Fault

_RESTART_S = 2.0


def _sinks(_: Fault, app: Application) -> Mapping[str, Fault]:
    traffic = app.traffic()
    sinks: dict[str, Fault] = {s: ServiceCut(how="reset", service=s) for s in app.dependencies()}
    if app.spec.endpoint:
        sinks["the endpoint"] = EndpointError()
    if app.spec.output_topics and set(traffic.profile.acks) - {"0"}:
        sinks["of its topics"] = AppWriteError("unavailable")
    return sinks if traffic.members else {}


def _rebalance(attempt: Attempt) -> Facts:
    """An instance that has exited because of the outage causes a rebalance too."""
    app = attempt.app
    if app.remove_members(per_group=1):
        return {"has_rebalanced": True}
    has_exited = len(app.instances.running()) < app.spec.instances
    has_restarted = app.instances.since_start_s() < attempt.injection_s + _RESTART_S
    return {"has_rebalanced": has_exited or has_restarted}


CASES.register("rebalance-in-outage")(
    Case(
        name="rebalance-in-outage",
        what="the group rebalanced during an outage of a sink",
        fault=AppWriteError("unavailable"),
        hold_s=5,
        family="scale",
        position=29,
        by_service=_sinks,
        needs_members=True,
        during=_rebalance,
        need="rebalance",
        without_service="no sink can be taken away, or no dynamic member of a group was seen",
        advice=(
            Advice(
                anomaly="app-missing",
                source="ConsumerRebalanceListener's Javadoc",
                cause="When its partition was revoked, the program dropped an input that it was "
                "retrying, and committed past it.",
                fix="On revocation, commit only up to the oldest input that has not been written. "
                "Do not mark an input whose retries were cancelled.",
            ),
        ),
    )
)
