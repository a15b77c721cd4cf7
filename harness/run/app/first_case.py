"""The start of a checklist, with the case that comes before the program's first commit."""

import time
from collections.abc import Callable
from typing import Any

from harness.core.app.model import FEED, Program
from harness.core.app.needs import PART
from harness.core.scenario import Scenario
from harness.core.wait import occurs, pause
from harness.journals.app import FAILED_BASELINE
from harness.run.app.actions import Steps
from harness.run.app.applicability import Untried, why_untried
from harness.run.app.checklist import ChecklistRun
from harness.run.app.startup import Startup
from harness.run.app.suspicion import Suspicion

_FIRST_OUTPUT_S = 4.0
"""An output that was written before a commit has been read within this time."""


def start_with_first_case(
    scenario: Scenario, checklist: ChecklistRun, startup: Startup, act: Callable[[Steps[Any]], Any]
) -> None:
    """Start the program, try that case, run the baseline, and measure the program."""
    app, first, attempts = startup.app, checklist.first, checklist.attempts
    suspicion, skipped, active = Suspicion(app, time.monotonic_ns()), None, None
    startup.require_gateway()
    if first and app.spec.input != FEED:
        gate = app.watch.block_commits()
        try:
            startup.launch()
            has_begun = _await_work(startup, lambda: bool((gate.journal() or {}).get("blocked")))
            skipped = _why_skipped(scenario, checklist, startup, has_begun=has_begun)
            active = None if skipped else act(attempts.inject(first, first.step.fault, [Program()]))
        finally:
            gate.disarm()
    else:
        startup.launch()
        startup.begin_inputs()
        skipped = _why_skipped(scenario, checklist, startup, has_begun=True)
    missed = "its fault failed"
    if first and active:
        # The program had begun to work, so it must not skip what is sent from now on.
        startup.start_producers()
        startup.mark_ready()
        pause(first.step.hold_s, app.stop)
        app.matching.note_restart()
        missed = act(attempts.heal(first, active, {PART: ""}))
        startup.begin_inputs()
        missed = act(attempts.settle(first.case.name, 0)) or missed
    startup.begin_inputs()
    if startup.baseline(is_hit=True).sentence:
        checklist.shortcut = FAILED_BASELINE
    if first:
        # Only now is it known which outputs are required, and that they work without a fault.
        if not (skipped or missed) and app.matching.hides_start:
            skipped = "not applicable", "later inputs overwrite what a loss would change"
        result = skipped or ("not reached" if missed else "reached", missed)
        act(checklist.record(first, result, suspicion))
    if not (checklist.shortcut or attempts.obstacle):
        startup.measure()


def _await_work(startup: Startup, is_committing: Callable[[], bool]) -> bool:
    """Return whether the program has begun to work before it has tried to commit."""
    app = startup.app
    if app.matching.waits_for_reads:
        startup.await_first_output(unless=lambda: is_committing() or app.reads.has_begun())
        return not is_committing()
    startup.await_first_output(unless=is_committing)
    occurs(
        lambda: app.ledger.arrived,
        timeout_s=_FIRST_OUTPUT_S,
        stop=app.stop,
        what="the first output",
    )
    return bool(app.ledger.arrived or app.traffic().profile.acks)


def _why_skipped(
    scenario: Scenario, checklist: ChecklistRun, startup: Startup, *, has_begun: bool
) -> Untried | None:
    app, first = startup.app, checklist.first
    if untried := first and why_untried(first.case, scenario, app.spec, app.traffic().profile):
        return untried
    if not has_begun:
        return "not applicable", "the program commits before it writes anything"
    if app.may_be_launcher() or app.stop.is_set():
        return "not tried", "no process of the program had connected"
    return None
