"""The base of the faults on a service that a user's application depends on."""

from dataclasses import dataclass
from typing import ClassVar

from faults.scheduling.targets import TheApp
from faults.support.app_instances import application_of
from harness.core.app.dependencies import DUMPED_NS, KILLED_SERVICE, Dependency, ServiceAction
from harness.core.cluster import Answer, Nodes
from harness.core.errors import NotInjected
from harness.core.evidence import EvidenceLabel, EvidenceLabels
from harness.core.fault import Evidence, Target
from harness.core.wait import occurs
from harness.operations.heal_guard import HealGuard

_SERVICE, _GUARD = "service", "guard"
_STOP_S, _RECOVERY_S = 10.0, 180.0


@dataclass(frozen=True, slots=True)
class ServiceFault:
    """Without a `service`, injections take turns among those that the program has connected to."""

    own_target: ClassVar[Target] = TheApp()
    extra_lease_s: ClassVar[float] = 30.0
    evidence_labels: ClassVar[EvidenceLabels] = {
        _SERVICE: EvidenceLabel("", "service: {}"),
        "container": EvidenceLabel("container engine", "its container is {}"),
        "connection": EvidenceLabel("probe from the program's network", "a connection is {}"),
        "dumped": EvidenceLabel("", "the dump ran just before: {}"),
        DUMPED_NS: EvidenceLabel("", "it had ended at {} ns on the run's clock"),
        KILLED_SERVICE: EvidenceLabel("", "{} may have lost data"),
    }

    service: str | None = None

    def choose(self, cluster: Nodes) -> Dependency:
        """Return the service to hit, which accepts connections, or raise NotInjected."""
        app, turn = application_of(cluster), type(self).__name__
        if not (names := [self.service] if self.service else app.dependencies()):
            raise NotInjected("The program has connected to no other service of its Compose file.")
        dependency = app.dependency(names[app.tally[turn] % len(names)])
        app.tally[turn] += 1
        if dependency.probe() is not Answer.ANSWERED:
            raise NotInjected(f"{dependency.name} accepts no connection from the program.")
        cluster.fault_state[_SERVICE] = dependency
        return dependency


def observe(dependency: Dependency) -> dict[str, object]:
    return {
        _SERVICE: dependency.name,
        "container": dependency.state(),
        "connection": dependency.probe(),
    }


def stop(cluster: Nodes, action: ServiceAction, *, undo: ServiceAction, state: str) -> None:
    """Apply an action to the chosen service. A guard undoes it if the harness does not."""
    dependency: Dependency = cluster.fault_state[_SERVICE]
    cluster.fault_state[_GUARD] = HealGuard(
        dependency.command(undo), {}, limit_s=cluster.lease.limit_s
    )
    dependency.apply(action)
    occurs(
        lambda: dependency.state() == state,
        timeout_s=_STOP_S,
        what=f"{dependency.name} to be {state}",
    )


def recover(cluster: Nodes) -> Evidence:
    """Let the chosen service run again, and wait until it is healthy and accepts connections."""
    dependency: Dependency | None = cluster.fault_state.get(_SERVICE)
    if dependency is None:
        return Evidence("heal", observed=True)
    if guard := cluster.fault_state.get(_GUARD):
        dependency.apply("unpause" if dependency.state() == "paused" else "start")
        guard.dismiss()
        del cluster.fault_state[_GUARD]
    has_recovered = occurs(
        lambda: dependency.state() == "running" and dependency.probe() is Answer.ANSWERED,
        timeout_s=_RECOVERY_S,
        interval_s=0.5,
        what=f"{dependency.name} to recover",
    )
    return Evidence("heal", observed=has_recovered, details=observe(dependency))
