"""The cases of a run's checklist, each with the outcome that the evidence supports."""

from dataclasses import replace

from harness.core.app.needs import CaseEvidence, lacking, uses_offsets
from harness.journals.app import AppCase
from verifiers.run_folder.folder import RunInput


def checked_cases(run: RunInput) -> list[AppCase]:
    """A case stays "reached" only if the journals show what it needs."""
    return [_checked(case, run) for case in run.app.cases] if run.app else []


def _checked(case: AppCase, run: RunInput) -> AppCase:
    if case.name in (run.info.skip or ()) and not case.faults:
        return replace(case, outcome="left out", reason="--skip")
    # A program that seemed to send no OffsetCommit may have sent one later.
    is_judged = case.outcome == "reached" or (case.outcome, case.need) == (
        "not applicable",
        "commit",
    )
    if not (is_judged and case.need and run.app):
        return case
    observed, app = case.observed or {}, run.app.of_stage(case.stage)
    evidence = CaseEvidence(
        attempts=[
            {**fault.details("inject"), **fault.details("heal"), **observed[fault.id]}
            for fault in run.journal
            if fault.id in observed
        ],
        commit_s=app.measured.commit_s if app.measured else None,
        uses_offsets=uses_offsets(app.profile, has_committed=bool(app.commits)),
    )
    lacks = [each for part in case.parts or [""] for each in lacking(case.need, evidence, part)]
    return replace(case, outcome="not reached", reason=lacks[0]) if lacks else case
