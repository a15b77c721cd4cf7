"""The start of a checklist, with the case that comes before the program's first commit."""

import time
from collections.abc import Callable, Sequence
from contextlib import ExitStack
from typing import Any

from harness.core.app.model import FEED, Program
from harness.core.app.needs import PART
from harness.core.proxy_rule import ProxyRule
from harness.core.scenario import Scenario
from harness.core.wait import occurs, pause
from harness.journals.app import FAILED_BASELINE
from harness.run.app.actions import Steps
from harness.run.app.applicability import Untried, why_untried
from harness.run.app.attempts import Tried
from harness.run.app.checklist import ChecklistRun
from harness.run.app.session import AppSession
from harness.run.app.startup import Startup
from harness.run.app.suspicion import Suspicion
from harness.run.injector import Active

Act = Callable[[Steps[Any]], Any]

_FIRST_OUTPUT_S = 4.0
"""An output that was written before a commit has been read within this time."""


def start_with_first_case(
    scenario: Scenario, checklist: ChecklistRun, startup: Startup, act: Act
) -> None:
    """Start the programs, try that case, run the baseline, and measure the programs."""
    path, first, attempts = startup.path, checklist.first, checklist.attempts
    suspicion = Suspicion(path, time.monotonic_ns())
    skipped: list[Untried | None] = []
    killed: list[tuple[AppSession, Active | None]] = []
    with ExitStack() as stack:
        readers = [each for each in first.apps if each.spec.input != FEED] if first else []
        gates = {each: each.watch.block_commits() for each in readers}
        for gate in gates.values():
            stack.callback(gate.disarm)
        startup.launch()
        if not gates:
            startup.begin_inputs()
        for app in first.apps if first else ():
            has_begun = app not in gates or _await_work(startup, app, gates[app])
            skipped.append(_why_skipped(scenario, checklist, app, has_begun=has_begun))
        for app, reason in zip(first.apps if first else (), skipped, strict=True):
            if first and app in gates and not reason:
                first.app = app
                killed.append((app, act(attempts.inject(first, first.step.fault, [Program()]))))
    missed = _restart(first, killed, startup, checklist, act) if first and killed else ""
    startup.begin_inputs()
    if startup.baseline(is_hit=True).sentence:
        checklist.shortcut = FAILED_BASELINE
    if first:
        # Only now is it known which outputs are required, and that they work without a fault.
        gaps = (each for each in skipped if each and each[0] == "not tried")
        result = next(gaps, None if killed else skipped[0])
        if not (result or missed) and path.matching.hides_start:
            result = "not applicable", "later inputs overwrite what a loss would change"
        result = result or ("not reached" if missed else "reached", missed)
        act(checklist.record(first, result, suspicion))
    if not (checklist.shortcut or attempts.obstacle):
        startup.measure()


def _restart(
    first: Tried,
    killed: Sequence[tuple[AppSession, Active | None]],
    startup: Startup,
    checklist: ChecklistRun,
    act: Act,
) -> str:
    """Start each stage again once its input has grown; return why the case was missed, or ""."""
    path, attempts, problems = startup.path, checklist.attempts, list[str]()
    # The programs had begun to work, so they must not skip what is sent from now on.
    startup.start_producers()
    startup.mark_ready()
    pause(first.step.hold_s, path.stop)
    path.matching.note_restart()
    for app, active in killed:
        if active and app.spec.upstream and not (_await_input(app) or app.spec.queries):
            problems.append(f"{app.spec.title} got no input while it was down")
        problems.append(
            act(attempts.heal(first, active, {PART: ""})) if active else "its fault failed"
        )
    startup.begin_inputs()
    return act(attempts.settle(first.case.name, 0)) or next(filter(None, problems), "")


def _await_input(app: AppSession) -> bool:
    ledger, spec = app.ledger, app.spec
    before, limit_s = ledger.acknowledged, spec.ready_within_s / (3 if spec.queries else 1)
    return occurs(
        lambda: ledger.acknowledged > before,
        timeout_s=limit_s,
        stop=app.stop,
        what=f"new inputs of {spec.title}",
    )


def _await_work(startup: Startup, app: AppSession, gate: ProxyRule) -> bool:
    """Return whether a program has begun to work before it has tried to commit."""

    def is_committing() -> bool:
        return bool((gate.journal() or {}).get("blocked"))

    # The stage before it may write nothing until it can commit.
    is_starved = bool(app.spec.upstream)
    waits_for_reads = startup.path.matching.waits_for_reads
    startup.await_first_output(
        [app],
        lambda _: is_committing() or ((is_starved or waits_for_reads) and app.reads.has_begun()),
    )
    if waits_for_reads:
        return not is_committing()
    if is_starved and not is_committing():
        return True
    occurs(
        lambda: app.ledger.arrived,
        timeout_s=_FIRST_OUTPUT_S,
        stop=app.stop,
        what="the first output",
    )
    return bool(app.ledger.arrived or app.traffic().profile.acks)


def _why_skipped(
    scenario: Scenario, checklist: ChecklistRun, app: AppSession, *, has_begun: bool
) -> Untried | None:
    first = checklist.first
    if untried := first and why_untried(first.case, scenario, app.spec, app.traffic().profile):
        return untried
    if not has_begun:
        return "not applicable", "the program commits before it writes anything"
    if app.may_be_launcher() or app.stop.is_set():
        return "not tried", f"no process of {app.spec.title} had connected"
    return None
