"""Kill a service that the user's application depends on."""

import time
from collections.abc import Sequence
from dataclasses import dataclass
from typing import ClassVar

from faults.support.app_instances import app_traits, application_of
from faults.support.dependencies import ServiceFault, observe, recover, stop
from harness.core.app.dependencies import DUMPED_NS, KILLED_SERVICE
from harness.core.cluster import Answer, Broker, Links
from harness.core.fault import Evidence, FaultTraits, fault


@fault("service_kill")
@dataclass(frozen=True, slots=True)
class ServiceKill(ServiceFault):
    """Kill a service of the program's Compose file; heal by starting it again.

    The program is first cut off until `--app-dump` has run once more. Only the rows that this
    dump has, and the next one lacks, count as the store's own loss.

    Evidence: the container has exited, and a connection fails. After healing, it is healthy and
    accepts connections.

    Limits: its files survive, including those that it has not flushed. `--app-setup` does not run
    again.

    Attributes:
        service: by default, each service that the program has connected to in turn.
    """

    traits: ClassVar[FaultTraits] = app_traits("the container must exit, and then be healthy again")

    def inject(self, cluster: Links, victims: Sequence[Broker]) -> Evidence:
        del victims
        dependency = self.choose(cluster)
        dependency.cut(cluster.lease, resets=False)
        is_dumped = application_of(cluster).await_dump()
        dumped = {"dumped": is_dumped, **({DUMPED_NS: time.monotonic_ns()} if is_dumped else {})}
        stop(cluster, "kill", undo="start", state="exited")
        cluster.remove_filters()
        details = observe(dependency) | dumped | {KILLED_SERVICE: dependency.name}
        is_dead = details["container"] == "exited" and details["connection"] is not Answer.ANSWERED
        return Evidence("inject", observed=is_dead, details=details)

    def heal(self, cluster: Links, victims: Sequence[Broker]) -> Evidence:
        del victims
        cluster.remove_filters()
        return recover(cluster)
