"""Cut or reset the link from the user's application to a service."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import ClassVar, Literal

from faults.support.app_instances import app_traits
from faults.support.dependencies import ServiceFault, observe, recover
from harness.core.cluster import Answer, Broker, Links
from harness.core.fault import Evidence, FaultTraits, fault


@fault("service_cut")
@dataclass(frozen=True, slots=True)
class ServiceCut(ServiceFault):
    """Cut the program off from a service of its Compose file, which keeps running.

    Evidence: a connection from the program's network succeeds before and after, and times out or
    is refused in between.

    Limits: IPv4 only. With `--app`, every process of this machine is cut off. `reset` needs a
    kernel with CONFIG_INET_DIAG_DESTROY.

    Attributes:
        service: by default, each service that the program has connected to in turn.
        how: `drop` discards the program's packets, so that its calls hang. `reset` closes its
            connections and refuses new ones, so that its calls fail at once.
    """

    traits: ClassVar[FaultTraits] = app_traits(
        "a connection from the program's network must fail, and succeed after the heal"
    )

    how: Literal["drop", "reset"] = "drop"

    def inject(self, cluster: Links, victims: Sequence[Broker]) -> Evidence:
        del victims
        dependency = self.choose(cluster)
        dependency.cut(cluster.lease, resets=self.how == "reset")
        details = observe(dependency)
        expected = Answer.REFUSED if self.how == "reset" else Answer.UNREACHABLE
        return Evidence("inject", observed=details["connection"] is expected, details=details)

    def heal(self, cluster: Links, victims: Sequence[Broker]) -> Evidence:
        del victims
        cluster.remove_filters()
        return recover(cluster)
