"""Tries cases side by side, before the run starts the program for the cases that are left.

Each lane is an ordinary run of a copy of the program, in `lanes/N` of the run folder. It uses the
run's cluster as `--bootstrap` would, so it has a prefix and can touch no broker.
"""

import logging
import math
import threading
import time
from collections.abc import Callable, Collection, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from dataclasses import dataclass, field, replace
from pathlib import Path

from harness.cluster.kafka_cluster import KafkaCluster
from harness.cluster.outside_cluster import CopyCluster
from harness.cluster.pool import ClusterPool
from harness.core.app.case import Case
from harness.core.app.model import AUTO_LANES, MAX_LANES, AppSpec
from harness.core.deployment.spec import ClusterSpec
from harness.core.errors import KafkaChaosError, UsageError
from harness.core.fault import FAULTS, fault_traits
from harness.core.scenario import Scenario, Step
from harness.core.schedule import Checklist
from harness.core.support.progress import Say
from harness.core.wait import StopOf, occurs, unreported_waits
from harness.host.cores import usable_cores
from harness.host.cpu_room import CpuRoom
from harness.journals.app import LANES, LanesEnded
from harness.journals.run_dir import RunDir
from harness.journals.run_info import read_info
from harness.run.app.applicability import as_tried, limit_s, why_untried
from harness.run.app.case_board import CaseBoard
from harness.run.app.pace import usual_s
from harness.run.context import Run, RunContext
from harness.run.runner import Runner

log = logging.getLogger(__name__)

_PER_GATEWAY = 5
"""The run's clients, the gateway and the brokers use about this multiple of the gateway's CPU."""
_COMPARER_CORES = 1.0
"""With queries, each lane has a Spark of its own."""
_CPU_SHARE = 0.7
"""The brokers need the rest even without load, and a restart of the program needs more."""
_MOST_USEFUL = 6
"""With more lanes, the longest case takes longer than all the others."""
_LINGER_MS = 50.0
"""librdkafka spins while a batch that is due waits for the response to an earlier one."""
_STATUS_EVERY_S = 20.0


@dataclass(frozen=True, slots=True, kw_only=True)
class Lane:
    """What the run of one lane shares with the others."""

    number: int
    lanes: "Lanes"

    def say(self, line: str) -> None:
        self.lanes.context.progress.say(f"lane {self.number}: {line}")

    def fail_baseline(self, problem: str, *, is_defect: bool = False) -> None:
        """End all lanes. Only other copies can excuse the problem, and none excuses a defect."""
        lanes, problem = self.lanes, f"{LANES}/{self.number}: {problem.rstrip('.')}"
        if lanes.stop.is_set():
            return
        if is_defect or lanes.count == 1:
            lanes.context.note([f"The baseline failed in {problem}."])
        else:
            lanes.collision = f"in {problem}"
        lanes.has_failed = True
        lanes.stop.set()

    def pass_baseline(self, program_s: float, gateway_s: float, elapsed_s: float) -> None:
        """Take the CPU times of its start and its baseline."""
        self.lanes.cores[self.number] = (program_s + _PER_GATEWAY * gateway_s) / elapsed_s


@dataclass(slots=True, kw_only=True)
class Lanes(ClusterPool):
    """`run_of` makes the run of a lane. `cores` has the CPU use of those that have begun."""

    scenario: Scenario
    spec: AppSpec
    context: RunContext
    run_of: Callable[[Scenario, Lane], Run]
    board: CaseBoard = field(default_factory=CaseBoard)
    cores: dict[int, float] = field(default_factory=dict)
    count: int = 1
    has_failed: bool = False
    collision: str = ""
    stop: threading.Event = field(init=False)

    def try_cases(self) -> LanesEnded | None:
        """Return once every lane has ended; None if there is nothing to share.

        Raises what would have ended the run itself, such as a connection to another Kafka.
        """
        context, schedule = self.context, self.scenario.schedule
        if self.spec.lanes == 1 or not isinstance(schedule, Checklist):
            return None
        steps = self._shared(schedule.cases)
        if len(steps) < 2:
            return None
        if limit_s(self.scenario) < math.inf:
            context.progress.say("--duration limits the cases, so they are tried without lanes.")
            return None
        shared = replace(schedule, cases=tuple(steps), rest=None, is_short=False)
        contract = replace(self.scenario.contract, linger_ms=_LINGER_MS)
        scenario = replace(
            self.scenario, cluster=self._cluster(), schedule=shared, contract=contract
        )
        self.stop, begin_s = StopOf(context.stop), time.monotonic()
        with context.phase("lanes"), unreported_waits(), ThreadPoolExecutor(MAX_LANES) as threads:
            try:
                self.count = min(len(steps), self.spec.lanes or 1)
                runs = [threads.submit(self._run, scenario, 1)]
                count = self.count = min(len(steps), self._count(runs[0]))
                if count == 1:
                    self.stop.set()
                context.progress.say(f"Copies of the program that share the cases: {count}")
                runs += [threads.submit(self._run, scenario, n) for n in range(2, count + 1)]
                self._await(runs)
            finally:
                self.stop.set()
        if self.has_failed or count == 1:
            self.board = CaseBoard(suspects=self.board.suspects)
        self.board.spent_s = time.monotonic() - begin_s
        ended = LanesEnded(time_ns=time.monotonic_ns(), count=count, collision=self.collision)
        if self.collision:
            context.progress.say(str(ended))
        return ended if count > 1 else None

    def acquire(self, spec: ClusterSpec, run_dir: RunDir, *, say: Say) -> KafkaCluster:
        del say
        return CopyCluster(spec, run_dir.path, self.context.cluster)

    def release(
        self, cluster: KafkaCluster, topics: Collection[str], *, is_sound: bool, say: Say
    ) -> None:
        del topics, is_sound, say
        cluster.shut_down()

    def _shared(self, steps: Sequence[Step]) -> list[Step]:
        """Return the cases that only hit a program and its requests, the longest first."""
        scenario, spec = self.scenario, self.spec
        shared = list[tuple[Case, Step]]()
        for step in steps:
            case = as_tried(step, scenario, spec).case
            if case is None or case.is_first or why_untried(case, scenario, spec):
                continue
            traits = fault_traits(case.fault)
            is_own = traits.hits_app or (traits.hits_requests and not traits.needs_container)
            if is_own and FAULTS.is_built_in(case.fault):
                shared.append((case, step))
        shared.sort(key=lambda each: -usual_s(each[0]) * (1 + 2 * _has_long_wait(each[0])))
        return [step for _, step in shared]

    def _cluster(self) -> ClusterSpec:
        cluster = self.context.cluster
        return ClusterSpec(
            kafka=cluster.spec.unpatched_kafka,
            brokers=len(cluster.brokers),
            bootstrap=cluster.access.bootstrap,
        )

    def _count(self, first: Future[None]) -> int:
        if self.spec.lanes != AUTO_LANES:
            return self.spec.lanes
        (room := CpuRoom()).sample()
        occurs(lambda: self.cores or first.done(), timeout_s=math.inf, what="a baseline")
        if not self.cores:
            return 1
        # On a busy machine, the lane has got less CPU time than it needs.
        if not room.sample():
            self.context.progress.say("The machine has no CPU time to spare for lanes.")
            return 1
        cores = self.cores[1] + _COMPARER_CORES * bool(self.spec.queries)
        self.context.progress.say(f"A lane uses about {cores:.2f} CPU cores.")
        return max(1, min(_MOST_USEFUL, int(_CPU_SHARE * usable_cores() / cores)))

    def _await(self, runs: Sequence[Future[None]]) -> None:
        def have_ended() -> bool:
            return all([run.done() and run.result() is None for run in runs])

        while not occurs(have_ended, timeout_s=_STATUS_EVERY_S, what="the lanes"):
            active = sum(not run.done() for run in runs)
            passed = len(self.board.passed)
            self.context.progress.say(f"lanes still active: {active} · cases done: {passed}")

    def _run(self, scenario: Scenario, number: int) -> None:
        context, lane = self.context, Lane(number=number, lanes=self)
        runner = Runner(
            run=self.run_of(scenario, lane),
            seed=context.seed,
            stop=self.stop,
            pool=self,
            store=context.run_dir.path / LANES,
            folder=Path(str(number)),
            deadline_s=context.deadline_s,
        )
        try:
            problems = read_info(runner.execute()).reasons
        except KafkaChaosError as error:
            if runner.cause or (self.count == 1 and isinstance(error, UsageError)):
                raise
            log.debug("lane %d failed", number, exc_info=True)
            problems = (str(error).splitlines()[0],)
        if number not in self.cores:
            lane.fail_baseline(next(iter(problems), "the baseline did not end"))
        elif problems and not self.stop.is_set():
            lane.say(f"{problems[0]} Its cases are tried again.")
        if problems:
            self.board.discard(number)


def _has_long_wait(case: Case) -> bool:
    return bool(case.outage_s or case.waits_for_timeout)
