"""Carries out the actions that the checklist decides on, and runs the threads beside it."""

import time
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass
from typing import TypeVar

from harness.core.app.model import Application, Signal
from harness.core.scenario import Scenario, Step
from harness.core.schedule import Checklist
from harness.core.support.progress import Say
from harness.core.wait import occurs
from harness.journals.fault_table import FaultJournal
from harness.run.app import actions
from harness.run.app.attempts import EFFECT_S
from harness.run.app.case_board import CaseBoard
from harness.run.app.checklist import ChecklistRun
from harness.run.app.dead_members import DeadMembers
from harness.run.app.first_case import start_with_first_case
from harness.run.app.lanes import Lane
from harness.run.app.pipeline import Pipeline
from harness.run.app.startup import STARTING, Startup
from harness.run.context import RunContext
from harness.run.injector import Injector
from harness.run.operation_hosting import OperationHosting
from harness.run.watcher import Watcher

T = TypeVar("T")


def run_checklist(
    scenario: Scenario,
    schedule: Checklist,
    steps: Sequence[Step],
    startup: Startup,
    board: CaseBoard,
    lane: Lane | None,
) -> float:
    """Start the program and try the cases. An interrupt or a failed client ends them.

    Return how much of the duration they took; infinity if no fault may follow.
    """
    app, context = startup.path, startup.context
    with ExitStack() as scope:
        injector = Injector(
            cluster=context.cluster,
            journal=scope.enter_context(closing(FaultJournal(context.run_dir.path))),
            lease_margin_s=scenario.lease_margin_s + 2 * EFFECT_S,
            apps=app.stages,
            stop=app.stop,
        )
        injector.host_of = OperationHosting(injector=injector, seed=context.seed)
        scope.callback(injector.heal_all)

        def start(watcher: Watcher) -> None:
            watcher.start()
            scope.callback(lambda: context.note([watcher.failure] if watcher.failure else []))
            scope.callback(watcher.stop)

        def check_clients() -> None:
            context.report_counts()
            if context.note_failures():
                context.ended_early = True
                app.stop.set()

        for stage in app.stages:
            start(Watcher("removal of dead members", DeadMembers(stage).remove, every_s=0.3))
        driver = Driver(app, context, injector, lane.say if lane else context.progress.say)
        checklist = ChecklistRun(
            scenario,
            schedule,
            steps,
            app,
            context,
            time.monotonic_ns,
            board,
            lane.number if lane else 0,
        )
        with context.phase("steady", STARTING), _as_copy(lane, startup, checklist):
            start_with_first_case(scenario, checklist, startup, driver.run)
        start(Watcher("watch of the clients", check_clients, every_s=1.0))
        with context.phase("faults"):
            return driver.run(checklist.try_all())


@contextmanager
def _as_copy(lane: Lane | None, startup: Startup, checklist: ChecklistRun) -> Iterator[None]:
    """Tell the other lanes how the start and the baseline have gone.

    An exit fails it too: with one port for each instance, two copies may keep one instance each.
    """
    if lane is None:
        yield
        return
    app, gateway = startup.path.stages[0], startup.context.cluster.open_entrance().gateway

    def check_exits() -> None:
        if app.instances.crashes:
            lane.fail_baseline("an instance crashed", is_defect=True)
        for code in app.instances.unexpected_exits[:1] if lane.lanes.count > 1 else ():
            lane.fail_baseline(f"an instance exited with status {code}")

    (watcher := Watcher("watch of exits", check_exits, every_s=0.2, at_end=check_exits)).start()
    begin_s, gateway_s = time.monotonic(), gateway.cpu_s()
    try:
        yield
    finally:
        watcher.stop()
    if checklist.shortcut:
        lane.fail_baseline("inputs were lost or repeated without any fault")
    elif not app.stop.is_set():
        lane.pass_baseline(app.cpu_s(), gateway.cpu_s() - gateway_s, time.monotonic() - begin_s)


@dataclass(frozen=True, slots=True)
class Driver:
    """The loop that acts."""

    app: Pipeline
    context: RunContext
    injector: Injector
    say: Say

    def run(self, steps: actions.Steps[T]) -> T:
        result = None
        with closing(steps):
            while True:
                try:
                    action = steps.send(result)
                except StopIteration as end:
                    value: T = end.value
                    return value
                result = self._perform(action)

    def _perform(self, action: actions.Action) -> object:
        app = self.app
        match action:
            case actions.Inject(header, victims):
                return self.injector.inject(header, victims)
            case actions.Heal(active):
                return self.injector.heal(active)
            case actions.Wait(until, limit_s, what, poll_s):
                return occurs(until, timeout_s=limit_s, interval_s=poll_s, stop=app.stop, what=what)
            case actions.Settle(began_ns, is_followed):
                app.recovery.note_disturbance()
                return app.matching.settle(began_ns, is_followed=is_followed)
            case actions.EndCase():
                return app.matching.end_case()
            case actions.HoldInputs():
                app.matching.hold_inputs()
            case actions.Freeze(apps, is_on):
                _signal_all(apps, "SIGSTOP" if is_on else "SIGCONT")
            case actions.CheckTakeover():
                app.matching.check_takeover()
            case actions.Report():
                self._report(action)
        return None

    def _report(self, report: actions.Report) -> None:
        if report.case:
            self.app.record(report.case)
        for line in report.lines:
            self.say(line)
        self.context.note([report.reason] if report.reason else [])


def _signal_all(apps: Sequence[Application], signal: Signal) -> None:
    for app in apps:
        for number in range(app.spec.instances):
            app.instances.signal(number, signal)
