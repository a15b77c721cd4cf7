"""Freeze a service that the user's application depends on."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import ClassVar

from faults.support.app_instances import app_traits
from faults.support.dependencies import ServiceFault, observe, recover, stop
from harness.core.cluster import Broker, Nodes
from harness.core.fault import Evidence, FaultTraits, fault


@fault("service_pause")
@dataclass(frozen=True, slots=True)
class ServicePause(ServiceFault):
    """Freeze a service of the program's Compose file; heal by letting it continue.

    Its kernel still accepts connections and requests, so it may execute a call after the program
    has abandoned it.

    Evidence: the container is paused. After healing, it is healthy and accepts connections.

    Limits: of a scaled service, one replica is frozen.

    Attributes:
        service: by default, each service that the program has connected to in turn.
    """

    traits: ClassVar[FaultTraits] = app_traits("the container must be paused, and then be healthy")

    def inject(self, cluster: Nodes, victims: Sequence[Broker]) -> Evidence:
        del victims
        dependency = self.choose(cluster)
        stop(cluster, "pause", undo="unpause", state="paused")
        details = observe(dependency)
        return Evidence("inject", observed=details["container"] == "paused", details=details)

    def heal(self, cluster: Nodes, victims: Sequence[Broker]) -> Evidence:
        del victims
        return recover(cluster)
