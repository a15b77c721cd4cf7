"""The state of each case of the checklist, given the rulings on the violations in its time."""

from collections import Counter
from collections.abc import Collection, Mapping, Sequence

from harness.core.app.needs import DROPPED
from harness.journals.app import AppCase
from harness.journals.verdict import AnomalyFinding
from harness.journals.verdict_sections import AppCause, AppSection, CaseResult
from verifiers.run_folder.app_cases import checked_cases
from verifiers.run_folder.folder import RunInput


def with_cases(
    section: AppSection, run: RunInput, findings: Mapping[str, AnomalyFinding]
) -> AppSection:
    cases, first = checked_cases(run), run.app and run.app.first_case
    forbidden, undecided = (ruled(section, findings, each) for each in ("forbidden", "unknown"))
    # The first case comes before the baseline, so it also has what goes wrong without a fault.
    calm = {cause["anomaly"] for cause in (*forbidden, *undecided) if cause.get("is_calm")}
    results = [
        _result(c, forbidden, undecided, calm if first and c.name == first.name else ())
        for c in cases
    ]
    for case, result in zip(cases, results, strict=True):
        if case.stage:
            result["stage"] = case.stage
        if case.lane:
            result["lane"] = case.lane
        if case.is_imitated:
            own = (fault for fault in run.journal if fault.id in case.faults)
            batches = (batch for fault in own for batch in fault.details("heal").get(DROPPED, ()))
            result["imitation"] = {DROPPED: sum(batch["records"] for batch in batches)}
    return {**section, "cases": results}


def ruled(
    section: AppSection, findings: Mapping[str, AnomalyFinding], ruling: str
) -> list[AppCause]:
    """Return the groups of the program's violations that have a ruling."""
    return [
        cause
        for cause in section.get("causes", ())
        if (finding := findings.get(cause["anomaly"]))
        for part in finding.by_ruling()
        if part.ruling == ruling and has_kind(cause, part.kinds)
    ]


def has_kind(cause: AppCause, kinds: Collection[str]) -> bool:
    if not cause["kind"] and cause["anomaly"] in ("app-stuck", "app-phantom"):
        # Their checkers choose the kind of an input. A hang has its kind from the start.
        return not set(kinds) <= {"hung", "probed", "unconfirmed"}
    return cause["kind"] in kinds or not (cause["kind"] or kinds)


def _result(
    case: AppCase,
    forbidden: Sequence[AppCause],
    undecided: Sequence[AppCause],
    calm: Collection[str],
) -> CaseResult:
    violations = Counter[str]()
    for cause in forbidden:
        if cause["fault_id"] in case.faults:
            violations[cause["anomaly"]] += cause["count"]
    state, reason = "passed" if case.outcome == "reached" else str(case.outcome), case.reason
    is_confounded = sum(violations.pop(anomaly, 0) for anomaly in calm)
    if violations:
        state, reason = "failed", ""
    elif is_confounded:
        state, reason = "not reached", "the program fails in the same way without any fault"
    elif any(cause["fault_id"] in case.faults for cause in undecided):
        state, reason = "not reached", reason or "it is not known what became of some inputs"
    return {
        "name": case.name,
        "what": case.what,
        "state": state,
        "reason": reason,
        "faults": case.faults,
        "violations": dict(violations),
    }
