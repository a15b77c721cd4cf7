"""The base of the faults on a user's application, and the steps that they share."""

import math
import time
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from typing import ClassVar

from faults.scheduling.targets import TheApp
from harness.core import wait
from harness.core.app.model import APP, INSTANCES, Application, InstanceState, application_in
from harness.core.cluster import Broker, Nodes
from harness.core.errors import NotInjected, UsageError, WaitTimeout
from harness.core.evidence import EvidenceLabel, EvidenceLabels, per_broker
from harness.core.fault import Evidence, FaultTraits, Target
from harness.core.wait import wait_until

TAKEOVER_S = 50.0
"""Above 45 s, the default session timeout of consumers."""

QUIET_WITHIN_S = 30.0

_QUIET_S = 2.0
_RUNNING_S = 30.0
_SIGNAL_S = 10.0
_STOPPED_NS = 500_000_000
"""All threads have stopped this long after a signal."""
_SHUTDOWN_S = 30.0
"""As in Kubernetes, an instance is killed this long after SIGTERM."""


def app_traits(proof: str) -> FaultTraits:
    return FaultTraits(hits_app=True, needs_container=False, exclusive=(APP,), proof=proof)


@dataclass(frozen=True, slots=True)
class AppFault:
    """A fault that takes instances down, and is healed by starting them again."""

    own_target: ClassVar[Target] = TheApp()
    extra_lease_s: ClassVar[float] = _RUNNING_S + TAKEOVER_S
    evidence_labels: ClassVar[EvidenceLabels] = {
        INSTANCES: EvidenceLabel("", "instances: {}"),
        "state": EvidenceLabel("process table", per_broker("instance {} is {}")),
        "killed": EvidenceLabel("", "killed after ignoring SIGTERM: {}"),
        "delayed": EvidenceLabel("", "its Produce requests were delayed: {}"),
        "held_s": EvidenceLabel("", "for {} s"),
        "taken_over": EvidenceLabel("the program's output", "every partition was processed: {}"),
        "waited_s": EvidenceLabel("", "after {} s"),
        "evicted": EvidenceLabel("", "{} members were removed from their groups"),
        "removed": EvidenceLabel("state directory", "{} files and directories were removed"),
        "kept_working": EvidenceLabel(
            "the program's output", "new inputs arrived while no instance ran: {}"
        ),
        "starts": EvidenceLabel("", "starts: {}"),
    }

    instance: int | None = field(default=None, kw_only=True)

    def __post_init__(self) -> None:
        if self.instance is not None and self.instance < 0:
            raise UsageError(f"Instances are numbered from 0, so there is no {self.instance}.")

    def heal(self, cluster: Nodes, victims: Sequence[Broker]) -> Evidence:
        del victims
        app, numbers = application_of(cluster), cluster.fault_state.get(INSTANCES, ())
        down_ns = app.instances.down_since_ns()
        kept_working = down_ns is not None and any(app.processed_since(down_ns + _STOPPED_NS))
        for number in numbers:
            self.resume(app, number)
        states = await_state(app, numbers, "running")
        if kept_working:
            return Evidence(
                "heal",
                observed=False,
                details={"state": states, "kept_working": True},
                question="does the command only launch the program? For a container, use "
                "--app-service.",
            )
        return Evidence("heal", observed=has_state(states, "running"), details={"state": states})

    def resume(self, app: Application, number: int) -> None:
        app.instances.start(number)

    def choose(self, cluster: Nodes) -> int:
        """Return a running instance: the given one, or the one that has run the longest."""
        app = application_of(cluster)

        def candidates() -> list[int]:
            return [n for n in app.instances.running() if self.instance in (None, n)]

        try:
            return wait_until(
                candidates, timeout_s=_RUNNING_S, stop=app.stop, what="a running instance"
            )[0]
        except WaitTimeout as error:
            raise NotInjected(str(error)) from error


def application_of(cluster: Nodes) -> Application:
    if (app := application_in(cluster)) is None:
        raise NotInjected("A fault on the application needs a run with --app or --app-service.")
    return app


def take_down(cluster: Nodes, numbers: Sequence[int], *, is_graceful: bool = False) -> Evidence:
    """Kill instances, after SIGTERM if `is_graceful`, and keep them down until they are started."""
    app = application_of(cluster)
    cluster.fault_state[INSTANCES] = numbers
    for number in numbers:
        app.instances.hold_down(number)
        app.instances.signal(number, "SIGTERM" if is_graceful else "SIGKILL")
    details: dict[str, object] = {INSTANCES: list(numbers)}
    if is_graceful and not has_state(await_state(app, numbers, "exited", _SHUTDOWN_S), "exited"):
        details["killed"] = True
        for number in numbers:
            app.instances.signal(number, "SIGKILL")
    states = details["state"] = await_state(app, numbers, "exited")
    return Evidence("inject", observed=has_state(states, "exited"), details=details)


def await_state(
    app: Application, numbers: Sequence[int], wanted: InstanceState, timeout_s: float = _SIGNAL_S
) -> dict[int, InstanceState]:
    """Return the states of instances once all are as wanted, or after the timeout."""
    states: dict[int, InstanceState] = {}

    def is_reached() -> bool:
        states.update((number, app.instances.state(number)) for number in numbers)
        return has_state(states, wanted)

    with suppress(WaitTimeout):
        wait_until(is_reached, timeout_s=timeout_s, what=f"the program to be {wanted}")
    return states


def has_state(states: dict[int, InstanceState], wanted: InstanceState) -> bool:
    return all(state == wanted for state in states.values())


def occurs(app: Application, condition: Callable[[], object], timeout_s: float, what: str) -> bool:
    """Poll so often that a fault can follow within milliseconds."""
    return wait.occurs(condition, timeout_s=timeout_s, interval_s=0.02, stop=app.stop, what=what)


def await_takeover(app: Application, since_ns: int, timeout_s: float) -> bool:
    """Return whether the other instances have come to process every partition."""
    return occurs(
        app, lambda: app.has_processed_since(since_ns), timeout_s, "other instances to take over"
    )


def await_quiet(app: Application) -> bool:
    """After a pause of the input, return whether the acknowledgements have stopped."""
    count, since_s = -1, math.inf

    def is_quiet() -> bool:
        nonlocal count, since_s
        if (latest := app.acknowledged_inputs()) != count:
            count, since_s = latest, time.monotonic()
        return time.monotonic() - since_s >= _QUIET_S

    return occurs(app, is_quiet, QUIET_WITHIN_S, "the last inputs to be acknowledged")
