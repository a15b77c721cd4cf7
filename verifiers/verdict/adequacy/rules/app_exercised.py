"""The rules `app-processing`, `app-control`, `app-cases-reached` and `app-output-read`."""

from harness.core.support.grouping import by_key
from harness.journals.app import SHORTCUTS
from verifiers.facts.features.app import APPLICATION
from verifiers.run_folder.app import ACTIVE_S
from verifiers.run_folder.app_cases import checked_cases
from verifiers.verdict.adequacy.evidence import RunEvidence
from verifiers.verdict.adequacy.rule import RuleResult, named, not_applicable, rule, rule_result
from verifiers.verdict.adequacy.rules.load_during_faults import FEWEST_ACKED

_NO_APPLICATION = "The run has no application."


@rule("app-processing")
def app_processing(evidence: RunEvidence) -> RuleResult:
    """The user's program was processing when it was hit.

    That holds at least once for each kind of fault on the program or, in a run without those, for
    some other fault. At least 100 inputs reached the output.
    """
    run, app = evidence.run, evidence.run.app
    if app is None:
        return not_applicable(_NO_APPLICATION)
    reasons = []
    if (arrived := evidence.figures[APPLICATION].get("arrived", 0)) < FEWEST_ACKED:
        reasons.append(
            f"Only {arrived:,} inputs reached {app.spec.output_names}, and a run needs at least "
            f"{FEWEST_ACKED:,}. Run for longer, or send faster."
        )
    others = [*evidence.events.faults, *run.operations]
    # With queries, the first case kills the program before any input is sent.
    early = app.first_case.faults if app.first_case and app.spec.queries else ()
    later = (fault for fault in run.app_faults if fault.id not in early)
    kinds = by_key(later, lambda fault: fault.name) or {"fault": others}
    idle = [name for name, of in kinds.items() if of and not any(map(app.was_processing, of))]
    if idle:
        reasons.append(
            f"No {named(idle)} hit the program while it was processing: no input had reached its "
            f"output for {ACTIVE_S:g} s. Use a longer --gap, or shorten its session timeout."
        )
    hit = sum(map(app.was_processing, (*run.app_faults, *others)))
    return rule_result(reasons, arrived=arrived, hit_while_processing=hit)


@rule("app-control")
def app_control(evidence: RunEvidence) -> RuleResult:
    """The program passed the baseline, and it is clear which outputs must have each input."""
    app = evidence.run.app
    if app is None:
        return not_applicable(_NO_APPLICATION)
    if app.baseline and app.baseline.failure:
        return rule_result(["The baseline failed, so the remaining faults were not injected."])
    is_unclear = evidence.figures[APPLICATION].get("unclear_rules")
    reason = (
        "It is unclear which outputs must have each input, because one lacked some inputs before "
        "the faults. Repeat the run with --app-require."
    )
    return rule_result([reason] if is_unclear else [])


@rule("app-cases-reached")
def app_cases_reached(evidence: RunEvidence) -> RuleResult:
    """Each case of the checklist that applies was tried, and a bug could have failed it.

    The exceptions are the cases that `--skip` names, or that `--app-cases` does not.
    """
    if not (cases := checked_cases(evidence.run)):
        return not_applicable("The run has no checklist.")
    missed = (case for case in cases if case.outcome in ("not reached", "not tried"))
    reasons = [
        f"The run did not {'try' if outcome == 'not tried' else 'reach'} "
        f"{named(case.label for case in own)}: {reason.rstrip('?.')}."
        for (outcome, reason), own in by_key(missed, lambda c: (c.outcome, c.reason)).items()
    ]
    # After a failed baseline or --fail-fast, the run has a result without them.
    is_cut_short = any(case.reason in SHORTCUTS for case in cases)
    if (untried := [c.name for c in cases if c.outcome == "not tried"]) and not is_cut_short:
        names = ",".join(dict.fromkeys(untried))
        reasons.append(f"To leave out the cases that were not tried, add --skip {names}")
    return rule_result(reasons, reached=sum(case.outcome == "reached" for case in cases))


@rule("app-output-read")
def app_output_read(evidence: RunEvidence) -> RuleResult:
    """The run waited for the user's program, read all of its output, and executed any queries."""
    app = evidence.run.app
    if app is None:
        return not_applicable(_NO_APPLICATION)
    problems = app.read.problems if app.read else ["There was no final read."]
    reasons = [f"The program's output was not read to its end. {text}" for text in problems]
    uncompared = evidence.figures[APPLICATION].get("uncompared", ())
    reasons += [f"The program's result was not compared in full. {text}" for text in uncompared]
    if lines := evidence.figures[APPLICATION].get("ambiguous_lines"):
        reasons.append(
            f"The dump or the endpoint has several ids on {lines:,} of its lines, which hides "
            "duplicates and their order. Each line of --app-dump, and each request, must have one "
            "record."
        )
    if app.awaited is None or app.awaited.outcome == "unfinished":
        advice = "" if evidence.run.info.stopped else " If the program is slow, lower --rate."
        reasons.append(
            "The wait for the program ended before it had caught up or become idle on a healthy "
            f"cluster.{advice}"
        )
    return rule_result(reasons, wait=app.awaited and app.awaited.outcome)
