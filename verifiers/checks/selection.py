"""Decides which checkers are executed, and gives the reason for each one that is not."""

from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass, replace
from functools import cache

from harness.core.app.model import is_app_anomaly
from harness.core.errors import UsageError
from verifiers.checks.absences import Absence, RunFacts
from verifiers.checks.checker import CHECKERS, Checker
from verifiers.checks.frame import Frame, Input, is_built_in

RAN, SKIPPED, COULD_NOT_RUN, CRASHED = "ran", "skipped", "could not run", "crashed"
NOT_CHECKED, LEFT_OUT = "not checked", "left out"


@dataclass(frozen=True, slots=True, kw_only=True)
class Decision:
    """What happens to one checker in one run.

    Attributes:
        state: for the verdict. RAN means that the checker is executed.
        why: the reason for SKIPPED, NOT_CHECKED, COULD_NOT_RUN or LEFT_OUT.
        is_executed: its violations count. It may also be executed on incomplete evidence, or
            together with other runs that have data for it.
        is_checked: the run has data for it, and it is executed or its condition rules it out.
    """

    state: str
    why: str = ""
    is_executed: bool = False
    is_checked: bool = False


EXECUTE = Decision(state=RAN, is_executed=True, is_checked=True)


def select_checkers(
    kind: Input,
    is_empty: Callable[[Frame], bool],
    facts: RunFacts | None = None,
    *,
    may_skip: bool = True,
) -> dict[str, Decision]:
    """Return the decision on each checker for a run, or for op histories, which have no `facts`.

    A checker is executed if its frames exist, unless it declares a condition that holds.
    `may_skip=False` ignores the conditions. Built-in checkers for the other input are left out.
    `--skip` only excuses a lack of evidence, so that it can never hide a violation.
    """

    @cache
    def absence(frame: Frame) -> Absence | None:
        if not frame.exists_for(kind):
            return Absence(f"this kind of input has no frame {frame.name}", exists=False)
        return None if facts is None else frame.absence(facts)

    decisions = {
        name: _decide(check, absence, is_empty, may_skip=may_skip)
        for name, check in CHECKERS.items()
        if check.applies_to(kind) or not is_built_in(check.find)
    }
    for name, decision in (
        decisions.items() if facts and not facts.run.info.cluster.is_judged else ()
    ):
        # The run of a lane has its cluster's evidence, also for a custom checker.
        is_lane = facts is not None and facts.run.info.lane is not None
        is_own = is_built_in(CHECKERS[name].find)
        is_of_cluster = not is_app_anomaly(name) if is_own else is_lane
        if is_of_cluster and decision.state in (NOT_CHECKED, COULD_NOT_RUN):
            decisions[name] = Decision(state=SKIPPED, why="the cluster is not judged")
    for name in decisions.keys() & (facts.run.info.skip if facts else ()):
        if decisions[name].state in (NOT_CHECKED, COULD_NOT_RUN):
            decisions[name] = replace(decisions[name], state=LEFT_OUT)
    return decisions


def _decide(
    check: Checker,
    absence: Callable[[Frame], Absence | None],
    is_empty: Callable[[Frame], bool],
    *,
    may_skip: bool,
) -> Decision:
    try:
        lacking = [each for each in map(absence, check.base_frames) if each]
    except UsageError:
        # It names an unknown frame. Executing it records that as a crash.
        return EXECUTE
    exists = all(each.exists for each in lacking)
    conditions = check.conditions if exists and may_skip else ()
    empty = next((frames for frames in conditions if all(map(is_empty, frames))), ())
    is_executed = exists and not empty
    for each in lacking:
        if not each.exists and not each.is_missing:
            return Decision(state=SKIPPED, why=each.why)
    for each in sorted(lacking, key=lambda each: not each.is_missing):
        if each.is_missing or each.is_unreadable:
            state = COULD_NOT_RUN if each.is_missing else NOT_CHECKED
            return Decision(state=state, why=each.why, is_executed=is_executed)
    for frames in check.conditions:
        whys = [each.why for each in map(absence, frames) if each]
        if len(whys) == len(frames):
            if not may_skip:
                return Decision(state=RAN, is_executed=True)
            return Decision(state=SKIPPED, why=whys[0], is_executed=is_executed)
    if empty:
        names = " or ".join(frame.name for frame in empty)
        return Decision(state=SKIPPED, why=f"ruled out: there are no {names}", is_checked=True)
    return EXECUTE


def with_crashes(
    decisions: Mapping[str, Decision], crashed: Collection[str]
) -> dict[str, Decision]:
    crash = Decision(state=CRASHED, is_executed=True)
    return {
        name: crash if name in crashed and decision.is_executed else decision
        for name, decision in decisions.items()
    }
