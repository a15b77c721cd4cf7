"""Take away the local state of an instance of the user's application."""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import ClassVar

from faults.support.app_instances import AppFault, app_traits, application_of, take_down
from harness.core.cluster import Broker, Nodes
from harness.core.fault import Evidence, FaultTraits, fault


@fault("app_wipe")
@dataclass(frozen=True, slots=True)
class AppWipe(AppFault):
    """Kill an instance of the program and empty its `APP_STATE_DIR`; heal by restarting it.

    Models an instance that moves to another machine. It is injected only if you name it, because a
    program may rely on that directory.

    Evidence: no process of the instance is left, and at least one file or directory was removed.
    After healing, the instance runs.

    Attributes:
        instance: by default the one that has run the longest.
    """

    traits: ClassVar[FaultTraits] = app_traits(
        "the instance's processes and its state must be gone, and it must then restart"
    )

    def inject(self, cluster: Nodes, victims: Sequence[Broker]) -> Evidence:
        del victims
        number = self.choose(cluster)
        killed = take_down(cluster, [number])
        removed = application_of(cluster).instances.wipe(number) if killed.observed else 0
        return replace(
            killed,
            observed=removed > 0,
            details={**killed.details, "removed": removed},
            question="does the program keep its state in APP_STATE_DIR?",
        )
