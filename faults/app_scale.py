"""Add or remove an instance of the user's application."""

import time
from collections.abc import Sequence
from dataclasses import dataclass, replace
from random import Random
from typing import ClassVar, Literal, Self

from faults.support.app_instances import (
    TAKEOVER_S,
    AppFault,
    app_traits,
    application_of,
    await_takeover,
    take_down,
)
from harness.core.app.model import INSTANCES
from harness.core.cluster import Broker, Nodes
from harness.core.errors import UsageError
from harness.core.fault import Evidence, FaultTraits, fault
from harness.core.scenario import Scenario
from harness.core.wait import pause
from harness.core.workload_hooks import workload_hooks


@fault("app_scale")
@dataclass(frozen=True, slots=True)
class AppScale(AppFault):
    """Let an instance of the program join or leave; heal by undoing that.

    A joining instance has the next `APP_INSTANCE`. Its hold begins after as long as the program
    needed for its first output. A leaving one gets SIGTERM, and its hold begins once the others
    have taken over its partitions.

    Evidence: a new instance runs without having exited, or no process of the old one is left.

    Limits: a joining instance beyond the number of partitions gets none of them.

    Attributes:
        instance: the one that leaves. By default the one that has run the longest.
        change: `join` or `leave`. By default the seed chooses, and a single instance never leaves.
    """

    traits: ClassVar[FaultTraits] = app_traits(
        "a new instance must keep running or an old one must exit, and the heal must undo that"
    )

    change: Literal["join", "leave"] | None = None

    def resolve(self, random: Random, scenario: Scenario) -> Self:
        app = workload_hooks(scenario.workload).application
        is_alone = app is None or app.instances == 1
        if self.change == "join" and self.instance is not None:
            raise UsageError("app_scale numbers a joining instance itself: leave out instance.")
        if self.change or self.instance is not None:
            return replace(self, change=self.change or "leave")
        return replace(self, change="join" if is_alone else random.choice(("join", "leave")))

    def inject(self, cluster: Nodes, victims: Sequence[Broker]) -> Evidence:
        del victims
        app = application_of(cluster)
        if self.change == "leave":
            left = take_down(cluster, [self.choose(cluster)], is_graceful=True)
            has_others = left.observed and bool(app.instances.running())
            is_taken_over = has_others and await_takeover(app, time.monotonic_ns(), TAKEOVER_S)
            return replace(left, details={**left.details, "taken_over": is_taken_over})
        number = app.spec.instances
        earlier = app.instances.starts(number)
        app.instances.start(number)
        pause(app.startup_s, app.stop)
        state, starts = app.instances.state(number), app.instances.starts(number) - earlier
        return Evidence(
            "inject",
            observed=(state, starts) == ("running", 1),
            details={INSTANCES: [number], "state": {number: state}, "starts": starts},
            question=f"can the program run with APP_INSTANCE={number}? See app/ in the run folder.",
        )

    def heal(self, cluster: Nodes, victims: Sequence[Broker]) -> Evidence:
        if self.change == "leave":
            return AppFault.heal(self, cluster, victims)
        added = application_of(cluster).spec.instances
        return replace(take_down(cluster, [added], is_graceful=True), phase="heal")
