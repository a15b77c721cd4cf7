"""A cluster that many lanes use at once. Each lane is an ordinary run, with its own folder."""

import math
import resource
import threading
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import ExitStack, closing, contextmanager, nullcontext
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any, Literal

from harness.cluster.kafka_cluster import KafkaCluster
from harness.cluster.lane_cluster import LaneCluster, SharedView
from harness.cluster.pool import ClusterPool
from harness.core.deployment.spec import ClusterSpec
from harness.core.scenario import Scenario, Step, step_json
from harness.core.support.progress import Say
from harness.core.wait import StopOf
from harness.host.own_runs import record_own_run
from harness.journals.fault_table import FaultJournal
from harness.journals.faults import FAULT_EVENTS
from harness.journals.plan import PLAN
from harness.journals.run_dir import RunDir, canonical_json, write_atomically
from harness.journals.run_info import read_info
from harness.run.context import RunContext
from harness.run.forks import Forks
from harness.run.injector import Injector
from harness.run.lanes.gate import Gate
from harness.run.lanes.real_faults import EventLog, RealFaults
from harness.run.neighbours import Neighbours
from harness.run.runner import Runner
from harness.run.scenario_run import ScenarioRun
from harness.run.watcher import Watcher

Real = Literal["any", "none", "some"]
"""The real faults that a lane meets: those that happen to come, none, or at least one episode."""

_STATES_EVERY_S, _ENDS_EVERY_S = 0.5, 0.7
_OPEN_FILES = 10_240
_FEWEST_ACKED = 20
"""A lane is one of many, and sends slowly."""


@dataclass(slots=True, kw_only=True)
class LaneHost(ClusterPool):
    """`failure` is why the cluster can serve no further lane. `stop` is then set."""

    real: RealFaults
    journal: EventLog
    forks: Forks
    stop: threading.Event
    failure: Exception | None = None

    def acquire(self, spec: ClusterSpec, run_dir: RunDir, *, say: Say) -> KafkaCluster:
        del say
        return LaneCluster(self.real.view, run_dir.path, spec.security)

    def release(
        self, cluster: KafkaCluster, topics: Collection[str], *, is_sound: bool, say: Say
    ) -> None:
        del topics, is_sound, say
        cluster.shut_down()

    def execute(
        self, scenario: Scenario, seed: int, store: Path, *, real: Real, deadline_s: float
    ) -> RunDir:
        """Run one lane, as `Runner.execute` does."""
        runner = Runner(
            run=_LaneRun(scenario, self, real),
            seed=seed,
            store=store,
            stop=self.stop,
            pool=self,
            deadline_s=deadline_s,
        )
        with self.real.gate.sheltered(stays=real == "none"):
            return runner.execute()


@contextmanager
def hosting(
    cluster: KafkaCluster,
    folder: Path,
    episodes: Iterator[Sequence[Step]],
    *,
    seed: int,
    stop: threading.Event,
    say: Say,
) -> Iterator[LaneHost]:
    """Watch a cluster and inject real faults, until the block ends. Its lanes must have ended."""
    # The gateway and the clients inherit the limit.
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    wanted = _OPEN_FILES if hard == resource.RLIM_INFINITY else min(_OPEN_FILES, hard)
    resource.setrlimit(resource.RLIMIT_NOFILE, (max(soft, wanted), hard))
    with ExitStack() as stack:
        cluster.open_entrance()
        stack.callback(cluster.close_entrance)
        view, stop = stack.enter_context(closing(SharedView(cluster))), StopOf(stop)
        for poll, every_s in ((view.poll_states, _STATES_EVERY_S), (view.poll_ends, _ENDS_EVERY_S)):
            (watcher := Watcher("watch of the lanes' cluster", poll, every_s=every_s)).start()
            stack.callback(watcher.stop)
        journal = stack.enter_context(closing(EventLog(folder / FAULT_EVENTS.name)))
        injector = Injector(cluster=cluster, journal=journal, report=say, stop=stop)
        real = RealFaults(
            view=view,
            injector=injector,
            gate=Gate(stop),
            episodes=episodes,
            seed=seed,
            neighbours=Neighbours(injector.disturbed_ns),
        )
        forks = stack.enter_context(closing(Forks()))
        host = LaneHost(real=real, journal=journal, forks=forks, stop=stop)

        def inject() -> None:
            try:
                real.run(stop)
            except Exception as error:  # noqa: BLE001 (the search reports or raises it)
                host.failure = error
            finally:
                stop.set()

        (thread := threading.Thread(target=inject, name="real faults")).start()
        stack.callback(thread.join)
        stack.callback(stop.set)
        yield host


@dataclass(frozen=True, slots=True)
class _LaneRun(ScenarioRun):
    host: LaneHost
    real: Real

    def described(self) -> Mapping[str, Any]:
        return {**ScenarioRun.described(self), "fewest_acked": _FEWEST_ACKED}

    def prepare(self, context: RunContext) -> None:
        context.neighbours, context.forks = self.host.real.neighbours, self.host.forks
        ScenarioRun.prepare(self, context)

    def _inject_faults(
        self,
        context: RunContext,
        *tasks: Callable[[threading.Event], None],
        **options: Any,  # noqa: ANN401
    ) -> None:
        earlier = len(self.host.journal.events)
        exposed = self.host.real.gate.exposed(awaits_episode=self.real == "some")
        try:
            with nullcontext() if self.real == "none" else exposed:
                ScenarioRun._inject_faults(self, context, *tasks, **options)
                # A suspect in the shelter would hold up every other lane.
                context.parts.await_pause(math.inf)
        finally:
            self._record_real_faults(context.run_dir, earlier)

    def _record_real_faults(self, run_dir: RunDir, earlier: int) -> None:
        """Add them to the lane's journal, and to its plan, which `run --again` follows."""
        events, steps = self.host.journal.events[earlier:], self.host.real.steps
        origin_ns, plan = read_info(run_dir).origin_ns or 0, run_dir.read_json(PLAN)
        with closing(FaultJournal(run_dir.path)) as journal:
            for event in events:
                at_s = round(((event.time_ns or 0) - origin_ns) / 1e9, 1)
                journal.append(event if event.at_s is None else replace(event, at_s=at_s))
                if event.event == "decided" and (step := steps.get(str(event.id))):
                    at_s = max(0.0, min(at_s, self.scenario.duration_s - step.hold_s))
                    plan["steps"].append({"id": event.id, **step_json(replace(step, at_s=at_s))})
        if events:
            write_atomically(run_dir.path / PLAN, canonical_json(plan))
            record_own_run(run_dir)
