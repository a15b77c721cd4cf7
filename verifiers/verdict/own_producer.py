"""Keeps a known defect of the run's own producer from failing a user's program."""

from dataclasses import replace

from harness.journals.verdict import Report
from verifiers.verdict.decision import verdict_of

_DUPLICATE = "duplicate"
_EPOCH_BUMPS = frozenset({"finding-8", "librdkafka-4953"})
_WHY = (
    "The run's own producer bumped its epoch, and wrote these inputs again. The program is judged "
    "by the inputs in the log (docs/reference/checklist.md)."
)


def with_repeated_inputs(report: Report) -> Report:
    """Permit `duplicate` in the report of a program's run, if epoch bumps explain all of it.

    The report must have its `known_defects`, which need the evidence for every violation.
    """
    finding = report.anomalies.get(_DUPLICATE)
    matches = [each for each in report.known_defects if each.anomaly == _DUPLICATE]
    is_explained = (
        finding is not None
        and {each.kind for each in matches} == finding.kinds.keys()
        and {each.id for each in matches} <= _EPOCH_BUMPS
    )
    if finding is None or finding.parts or not is_explained:
        return report
    finding = replace(finding, permitted=True, forbidden_kinds=(), why=_WHY, permits="--app")
    findings = {**report.anomalies, _DUPLICATE: finding}
    reasons = tuple(each for each in report.reason_details if each.anomaly != _DUPLICATE)
    return replace(
        report, verdict=verdict_of(findings, reasons), anomalies=findings, reason_details=reasons,
        reasons=tuple(each.text for each in reasons),
        known_defects=tuple(each for each in report.known_defects if each not in matches),
    )  # fmt: skip
