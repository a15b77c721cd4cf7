"""Turn an instance of the user's application into a zombie."""

import time
from collections.abc import Sequence
from dataclasses import dataclass
from typing import ClassVar, Literal

from faults.support.app_instances import (
    TAKEOVER_S,
    AppFault,
    app_traits,
    application_of,
    await_state,
    await_takeover,
    has_state,
)
from faults.support.program_rule import ProgramRule
from faults.support.request_proxy import release
from faults.support.request_selection import MAX_MS
from harness.core.app.model import INSTANCES, Application
from harness.core.cluster import Broker, Nodes
from harness.core.errors import UsageError
from harness.core.fault import Evidence, FaultTraits, fault
from harness.core.kafka.apis import api_key
from harness.core.wait import pause

_APIS = {"read": ("ShareFetch", "Fetch"), "write": ("Produce", "OffsetCommit")}
_GATHER_S = 2.0
"""An instance finishes the records that it has within this time, and then awaits a response."""
_READ_S = 0.1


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
        at: `read` freezes it 0.1 s after it has got records, and `write` while it awaits the
            response to a Produce request, or else to a commit.
        evicts: remove the dynamic members from their groups, instead of waiting for the timeout.
    """

    traits: ClassVar[FaultTraits] = app_traits(
        "the instance's processes must be stopped, and then continue"
    )

    takeover_s: float = TAKEOVER_S
    at: Literal["any", "read", "write"] = "any"
    evicts: bool = False

    def __post_init__(self) -> None:
        AppFault.__post_init__(self)
        if self.takeover_s < 0:
            raise UsageError(f"takeover_s must be 0 or more, not {self.takeover_s:g}.")

    def inject(self, cluster: Nodes, victims: Sequence[Broker]) -> Evidence:
        del victims
        app, number = application_of(cluster), self.choose(cluster)
        cluster.fault_state[INSTANCES] = [number]
        self._freeze(cluster, app, number)
        is_paused = has_state(await_state(app, [number], "paused"), "paused")
        evicted = {"evicted": app.remove_members()} if is_paused and self.evicts else {}
        since_ns = time.monotonic_ns()
        is_taken_over = is_paused and await_takeover(app, since_ns, self.takeover_s)
        takeover = {"taken_over": is_taken_over, "waited_s": (time.monotonic_ns() - since_ns) / 1e9}
        states = {number: app.instances.state(number)}
        return Evidence(
            "inject",
            observed=has_state(states, "paused"),
            details={INSTANCES: [number], "state": states, **takeover, **evicted},
        )

    def _freeze(self, cluster: Nodes, app: Application, number: int) -> None:
        """The sender of a request is not known, so all instances are brought to the moment."""
        sent = app.traffic().requests if self.at != "any" else {}
        api = next((api for api in _APIS.get(self.at, ()) if api in sent), None)
        if api is None:
            app.instances.signal(number, "SIGSTOP")
            return
        settings = {"effect": "delay", "api_key": api_key(api), "ms": MAX_MS}
        rule = ProgramRule(settings, "delayed {api} response to {sender}")
        try:
            rule.inject(cluster, cluster.brokers)
            pause(_GATHER_S, app.stop)
            if self.at == "write":
                app.instances.signal(number, "SIGSTOP")
        finally:
            release(cluster)
        if self.at == "read":
            pause(_READ_S, app.stop)
            app.instances.signal(number, "SIGSTOP")

    def resume(self, app: Application, number: int) -> None:
        # A zombie may exit at once, and is then restarted.
        app.instances.signal(number, "SIGCONT")
