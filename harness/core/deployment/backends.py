"""What a run may do with each kind of cluster. Code tests a capability, and not the kind."""

from dataclasses import dataclass, replace
from typing import Literal

from harness.core.deployment.pods import PodFacts


@dataclass(frozen=True, slots=True, kw_only=True)
class Backend:
    """The capabilities of a kind of cluster.

    Attributes:
        engine: selects the code that starts the cluster or connects to it.
        place: where the brokers run, for messages.
        builds_brokers: the run chooses their number, their version and all of their settings.
        owns_cluster: it was started for the run, so every topic, group and setting may be changed.
        sees_nodes: the run reads their clocks, logs and files, and knows the active controller.
        signals_jvms: it can kill and pause them.
        has_agent: a fault agent can also keep them down, attach to them and filter their packets.
        reaches_nodes: every command of the fault agent works, including the request proxy.
        manages_pods: it can delete their pods and volumes.
        has_operator: it can ask Strimzi for work.
    """

    engine: Literal["docker", "kubernetes", "outside"]
    place: str
    builds_brokers: bool = False
    owns_cluster: bool = False
    sees_nodes: bool = False
    signals_jvms: bool = False
    has_agent: bool = False
    reaches_nodes: bool = False
    manages_pods: bool = False
    has_operator: bool = False

    def why_not(self, capability: str, subject: str) -> str | None:
        """Return why `subject` cannot run without a capability; None if this has it."""
        if getattr(self, capability):
            return None
        remedy = _ON_KUBERNETES.get(capability) if self.manages_pods else _ELSEWHERE.get(capability)
        return f"{subject} {remedy or f'is not available {self.place}'}."


_ON_KUBERNETES = {
    "signals_jvms": (
        "cannot signal a JVM that is process 1 of its container: set shareProcessNamespace in the "
        "pods, or give --agent-image"
    ),
    "has_agent": "needs privileged agent pods: give --agent-image",
    "has_operator": "needs a Kafka that Strimzi manages",
}
_ELSEWHERE = dict.fromkeys(("manages_pods", "has_operator"), "needs --kubernetes")

COMPOSE = Backend(
    engine="docker",
    place="in Docker",
    owns_cluster=True,
    sees_nodes=True,
    signals_jvms=True,
    has_agent=True,
    reaches_nodes=True,
)
BUILT_IN = replace(COMPOSE, builds_brokers=True)
OUTSIDE = Backend(engine="outside", place="outside Docker")


def backend_of(*, has_bootstrap: bool, has_compose_brokers: bool) -> Backend:
    if has_bootstrap:
        return OUTSIDE
    return COMPOSE if has_compose_brokers else BUILT_IN


def backend_of_pods(facts: PodFacts | None, *, has_agent: bool) -> Backend:
    facts = facts or PodFacts()
    return Backend(
        engine="kubernetes",
        place="on Kubernetes",
        sees_nodes=True,
        manages_pods=True,
        signals_jvms=has_agent or facts.takes_signals,
        has_agent=has_agent,
        has_operator=facts.has_operator,
    )
