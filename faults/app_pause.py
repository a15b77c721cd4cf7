"""Turn an instance of the user's application into a zombie."""

import time
from collections.abc import Sequence
from dataclasses import dataclass
from typing import ClassVar

from faults.support.app_instances import (
    TAKEOVER_S,
    AppFault,
    app_traits,
    application_of,
    await_state,
    await_takeover,
    has_state,
)
from harness.core.app import INSTANCES, Application
from harness.core.cluster import Broker, Nodes
from harness.core.errors import UsageError
from harness.core.fault import Evidence, FaultTraits, fault


@fault("app_pause")
@dataclass(frozen=True, slots=True)
class AppPause(AppFault):
    """Freeze an instance of the program beyond its session timeout; heal by letting it continue.

    Models a long GC pause or a suspended machine. The instance wakes up as a zombie, with records
    of partitions that another instance has taken over. The hold begins after the takeover.

    Evidence: all processes of the instance are stopped. After healing, they are not.

    Limits: the session timeout is not known, so the takeover counts as done once the output has new
    inputs of every partition. An instance without partitions is therefore frozen only for the hold.

    Attributes:
        instance: by default the one that has run the longest.
        takeover_s: the longest wait for the takeover. Raise it above a session timeout of more than
            45 s.
    """

    traits: ClassVar[FaultTraits] = app_traits(
        "the instance's processes must be stopped, and then continue"
    )

    takeover_s: float = TAKEOVER_S

    def __post_init__(self) -> None:
        AppFault.__post_init__(self)
        if self.takeover_s < 0:
            raise UsageError(f"takeover_s must be 0 or more, not {self.takeover_s:g}.")

    def inject(self, cluster: Nodes, victims: Sequence[Broker]) -> Evidence:
        del victims
        app, number = application_of(cluster), self.choose(cluster)
        cluster.fault_state[INSTANCES] = [number]
        app.instances.signal(number, "SIGSTOP")
        is_paused = has_state(await_state(app, [number], "paused"), "paused")
        is_taken_over = is_paused and await_takeover(app, time.monotonic_ns(), self.takeover_s)
        states = {number: app.instances.state(number)}
        return Evidence(
            "inject",
            observed=has_state(states, "paused"),
            details={INSTANCES: [number], "state": states, "taken_over": is_taken_over},
        )

    def resume(self, app: Application, number: int) -> None:
        # A zombie may exit at once, and is then restarted.
        app.instances.signal(number, "SIGCONT")
