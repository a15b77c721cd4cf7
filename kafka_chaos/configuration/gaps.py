"""What a scenario's settings rule out, so that its run cannot be VALID."""

from dataclasses import dataclass

from harness.core.app.case import CASES, Case
from harness.core.app.model import AppSpec
from harness.core.fault import fault_traits
from harness.core.scenario import Scenario
from harness.core.schedule import Checklist, with_all_cases
from harness.core.support.grouping import by_key
from harness.core.workload_hooks import workload_hooks

_LEAST_ATTEMPT_S = 6.0
"""Beside its hold, an attempt at a case takes at least about this long."""
_LEAST_ERROR_ATTEMPTS = 3
_NAMED = 3


@dataclass(frozen=True, slots=True, kw_only=True)
class Gap:
    """Checkers or cases that apply to a run, but that it cannot try.

    Attributes:
        names: as `--skip` takes them. Empty if the gap cannot be skipped.
        reason: a clause that can follow "because".
        remedy: an instruction that would close the gap, such as "give --agent-image".
        what: stands for the names in a sentence, if there are none or many.
    """

    names: tuple[str, ...]
    reason: str
    remedy: str
    what: str = "some checkers"


def known_gaps(scenario: Scenario) -> list[Gap]:
    """Return the gaps that are known before the start, without the names that are skipped."""
    backend, gaps = scenario.cluster.backend, []
    app = workload_hooks(scenario.workload).application
    if app and not backend.owns_cluster:
        # Only the program is judged.
        return _gaps_of_cases(scenario, app)
    if (mirror := workload_hooks(scenario.workload).mirror) and mirror.acks != "all":
        reason = f"MirrorMaker writes them with acks={mirror.acks}"
        what = "the copies' survival of a change of the target's leader"
        gaps.append(Gap(names=(), what=what, reason=reason, remedy="give it acks=all"))
    if not backend.sees_nodes:
        reason = "--bootstrap cannot read the brokers' disks, logs and JVMs"
        gaps.append(Gap(names=(), reason=reason, remedy="use --kubernetes or --compose"))
    elif not backend.has_agent and (
        names := tuple(name for name in ("corrupt-batch", "deadlock") if name not in scenario.skip)
    ):
        reason = "the brokers' JVMs are out of reach"
        gaps.append(Gap(names=names, reason=reason, remedy="give --agent-image"))
    return gaps + (_gaps_of_cases(scenario, app) if app else [])


def untried_cases(scenario: Scenario, app: AppSpec) -> dict[str, tuple[str, str]]:
    """Return the outcome and the reason of each case that the settings rule out, by name."""
    # Imported here because a run's modules are slow to load.
    from harness.run.app.applicability import why_untried

    steps = scenario.schedule.cases if isinstance(scenario.schedule, Checklist) else ()
    cases = (step.case for step in steps if step.case)
    untried: dict[str, tuple[str, str]] = {}
    for case in cases:
        reasons = [why_untried(case, scenario, each) for each in app.programs]
        gaps = [each for each in reasons if each and each[0] == "not tried"]
        if why := next(iter(gaps), all(reasons) and reasons[0]):
            untried[case.name] = why
    return untried


def _gaps_of_cases(scenario: Scenario, app: AppSpec) -> list[Gap]:
    from harness.run.app.applicability import limit_s

    untried = untried_cases(scenario, app)
    names = (name for name, (outcome, _) in untried.items() if outcome == "not tried")
    gaps = [
        Gap(
            names=tuple(own),
            what=f"{len(own)} cases",
            reason=reason,
            remedy=_remedy(scenario, CASES[own[0]]),
        )
        for reason, own in by_key(names, lambda name: untried[name][1]).items()
    ]
    # The others apply only to some programs.
    usual = (None, *(["Produce"] * bool(app.written_topics)))
    steps = scenario.schedule.cases if isinstance(scenario.schedule, Checklist) else ()
    needed_s = sum(
        _LEAST_ATTEMPT_S * _LEAST_ERROR_ATTEMPTS
        if case.need == "errors"
        else _LEAST_ATTEMPT_S + min(step.hold_s, app.outage_s or step.hold_s)
        for step in steps
        if (case := step.case) and case.name not in untried and not case.is_first
        if case.api in usual and case.family != "dependency"
    )
    if needed_s > limit_s(scenario) and len(steps) > 1:
        reason = f"they need at least {needed_s:.0f} s, and --duration is {scenario.duration_s:g} s"
        remedy = "leave out --duration, or choose fewer cases with --app-cases"
        gaps.append(Gap(names=(), what="some cases", reason=reason, remedy=remedy))
    return gaps


def _remedy(scenario: Scenario, case: Case) -> str:
    cluster, traits = scenario.cluster, fault_traits(case.fault)
    if not cluster.backend.owns_cluster:
        return "run the program on a cluster in Docker"
    return "use --brokers 3 with replicated topics" if traits.takes_roles else "use a newer --kafka"


def gap_lines(scenario: Scenario, *, in_campaign: bool = False) -> list[str]:
    """Return a paragraph that says why the run cannot be VALID; nothing if it can."""
    if not (gaps := known_gaps(with_all_cases(scenario) if in_campaign else scenario)):
        return []
    causes = "; ".join(
        f"{', '.join(gap.names) if 0 < len(gap.names) <= _NAMED else gap.what} cannot be tried, "
        f"because {gap.reason}"
        for gap in gaps
    )
    remedies = " and ".join(dict.fromkeys(gap.remedy for gap in gaps))
    names = ",".join(name for gap in gaps for name in gap.names)
    skip = f"; to leave them out, add --skip {names}" * all(gap.names for gap in gaps)
    return [f"This run cannot be VALID: {causes}. To try them, {remedies}{skip}."]
