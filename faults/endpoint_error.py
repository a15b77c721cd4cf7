"""Let the HTTP requests of the user's application fail."""

from collections.abc import Sequence
from dataclasses import dataclass
from random import Random
from typing import ClassVar, Literal

from faults.scheduling.targets import TheApp
from faults.support.app_instances import app_traits, application_of, occurs
from harness.core.app.dependencies import UNAVAILABLE, Endpoint, require_error_status
from harness.core.cluster import Broker, Nodes
from harness.core.errors import NotInjected, UsageError
from harness.core.evidence import EvidenceLabel, EvidenceLabels
from harness.core.fault import Evidence, FaultTraits, Target, fault
from harness.core.scenario import Scenario, Step
from harness.core.workload_hooks import workload_hooks

_REQUEST_S = 30.0


@fault("endpoint_error")
@dataclass(frozen=True, slots=True)
class EndpointError:
    """Let the recording endpoint of `--app-endpoint` fail. It records none of those requests.

    Evidence: the endpoint has refused a request of the program, after which the hold begins. After
    healing, it accepts requests.

    Limits: the program must send a request within 30 s.

    Attributes:
        kind: `error` responds with `status`. `timeout` does not respond, and closes the connection
            when it is healed.
        status: an HTTP status from 400 to 599.
    """

    traits: ClassVar[FaultTraits] = app_traits("the endpoint must refuse a request of the program")
    own_target: ClassVar[Target] = TheApp()
    extra_lease_s: ClassVar[float] = _REQUEST_S
    evidence_labels: ClassVar[EvidenceLabels] = {
        "refused_requests": EvidenceLabel("the endpoint's counters", "{} requests were refused")
    }

    kind: Literal["error", "timeout"] = "error"
    status: int = UNAVAILABLE

    def __post_init__(self) -> None:
        require_error_status(self.status)

    def resolve_step(self, step: Step, random: Random, scenario: Scenario) -> Step:
        del random
        app = workload_hooks(scenario.workload).application
        if app and not app.endpoint and not step.case:
            raise UsageError("endpoint_error needs the recording endpoint: give --app-endpoint.")
        return step

    def inject(self, cluster: Nodes, victims: Sequence[Broker]) -> Evidence:
        del victims
        app, endpoint = application_of(cluster), _endpoint_of(cluster)
        before = cluster.fault_state["refused"] = endpoint.switch(
            self.kind, cluster.lease.limit_s, self.status
        ).refused
        occurs(app, lambda: endpoint.state().refused > before, _REQUEST_S, "a request to refuse")
        refused = endpoint.state().refused - before
        return Evidence("inject", observed=refused > 0, details={"refused_requests": refused})

    def heal(self, cluster: Nodes, victims: Sequence[Broker]) -> Evidence:
        del victims
        state = _endpoint_of(cluster).switch("accept", 0)
        refused = state.refused - cluster.fault_state.get("refused", 0)
        return Evidence(
            "heal", observed=state.mode == "accept", details={"refused_requests": refused}
        )


def _endpoint_of(cluster: Nodes) -> Endpoint:
    if (endpoint := application_of(cluster).endpoint) is None:
        raise NotInjected("The run has no recording endpoint.")
    return endpoint
