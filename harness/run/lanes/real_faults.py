"""The episodes of real faults that hit all lanes of a cluster."""

import math
import threading
import time
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from random import Random

from harness.cluster.lane_cluster import SharedView
from harness.core.errors import ClusterBroken
from harness.core.fault import describe, phrase
from harness.core.scenario import Step
from harness.core.wait import occurs, pause
from harness.journals.faults import FaultEvent
from harness.journals.run_dir import Journal
from harness.run.injector import Header, Injector
from harness.run.lanes.gate import Gate
from harness.run.neighbours import Neighbours
from harness.run.operation_hosting import OperationHosting

REAL = "real"
"""Begins the id of each real fault."""
_FIRST_S, _EVERY_S = 40.0, 120.0
_POSTPONE_S = 120.0
"""How long an episode waits for suspects, because it might end a hang, and for repetitions."""
_PATIENCE_S = 25.0
"""How long the other lanes are held up for one that is still starting, and then let go on."""
_RECOVERY_S = 120.0
_EPISODE_S = 60.0
"""No episode begins this close to the end."""


class EventLog(Journal[FaultEvent]):
    """A journal that also keeps its `events`."""

    events: tuple[FaultEvent, ...] = ()

    def append(self, entry: FaultEvent, *, sync: bool = False) -> None:
        super().append(entry, sync=sync)
        with self._lock:
            self.events += (entry,)


@dataclass(slots=True, kw_only=True)
class RealFaults:
    """Takes the `episodes` in turn. `steps` has those that were injected, by fault id."""

    view: SharedView
    injector: Injector
    gate: Gate
    neighbours: Neighbours
    episodes: Iterator[Sequence[Step]]
    seed: int
    end_s: float = math.inf
    steps: dict[str, Step] = field(default_factory=dict)

    def run(self, stop: threading.Event) -> None:
        """Also delete unused topics. Raises HealFailed, or ClusterBroken without recovery."""
        self.injector.host_of = OperationHosting(injector=self.injector, seed=self.seed)
        gate, due_s = self.gate, time.monotonic() + _FIRST_S
        while not pause(1.0, stop):
            self.view.delete_unused()
            now_s = time.monotonic()
            is_undisturbing = not (self.neighbours.suspects or gate.has_staying)
            is_due = now_s > due_s + (0 if is_undisturbing else _POSTPONE_S)
            if (gate.is_wanted and is_undisturbing) or (
                is_due and (gate.is_wanted or now_s < self.end_s - _EPISODE_S)
            ):
                with gate.closed(patience_s=_PATIENCE_S) as is_empty:
                    self.view.delete_unused()
                    # Without a topic, a burst would wait for ever.
                    for step in next(self.episodes) if is_empty and self.view.has_topics else ():
                        self._inject(step, stop)
                if is_empty:
                    due_s = time.monotonic() + _EVERY_S
                else:
                    pause(_PATIENCE_S, stop)

    def _inject(self, step: Step, stop: threading.Event) -> None:
        cluster, fault_id = self.view.cluster, f"{REAL}{len(self.steps) + 1}"
        victims = step.target.choose(cluster, Random(f"{self.seed}/{fault_id}"))  # noqa: S311 (seeded)
        if stop.is_set() or not victims:
            return
        self.steps[fault_id] = step
        header = Header(
            fault_id=fault_id,
            fault=step.fault,
            target=phrase(describe(step.target)),
            at_s=0,
            hold_s=step.hold_s,
        )
        if entry := self.injector.inject(header, victims):
            try:
                pause(step.hold_s, stop)
            finally:
                self.injector.heal(entry)

        def has_recovered() -> bool:
            states = self.view.partitions().values() if self.view.await_poll(5.0) else ()
            is_up = len(self.view.broker_ids()) == len(cluster.brokers)
            return is_up and all(len(state.isr) == len(state.replicas) for state in states)

        what = "full in-sync replicas"
        if not (
            occurs(has_recovered, timeout_s=_RECOVERY_S, what=what, stop=stop) or stop.is_set()
        ):
            raise ClusterBroken(f"The cluster has not recovered from fault {fault_id}.")
