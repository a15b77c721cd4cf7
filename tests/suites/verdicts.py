"""Assertions on the verdict of a real run, which may meet a defect of docs/results/findings.md."""

from harness.core.verdict import Verdict
from harness.journals.reasons import ReasonCode
from harness.journals.run_dir import RunDir
from harness.journals.verdict import read_verdict

AFTER_LEADER_CHANGE = ("finding-8",)
"""The defects that librdkafka's idempotent producer may show whenever a leader changes."""
_OF_ANOMALIES = (
    ReasonCode.FORBIDDEN_ANOMALY,
    ReasonCode.UNDECIDED_ANOMALY,
    ReasonCode.OWN_CLIENT_DEFECT,
)


def kinds_ruled(report, ruling):
    """Return the (anomaly, kind) pairs that are "forbidden", "unknown" or "permitted"."""
    return {
        (name, kind)
        for name, finding in report.anomalies.items()
        for part in finding.by_ruling()
        if part.ruling == ruling
        for kind in part.kinds
    }


def assert_forbids(report, forbidden, possible):
    """Fail unless a report forbids these anomalies, and no others but the `possible` ones."""
    found = {name for name, _ in kinds_ruled(report, "forbidden")}
    assert found - set(possible) == set(forbidden), report.reasons


def assert_nothing_new(run_dir, *, defects=None, undecided=(), reasons=()):
    """Fail unless a run is VALID but for matches of the catalogue, and return its verdict.

    `defects` limits the accepted ids. `undecided` lists the accepted (anomaly, kind) pairs that
    make a run UNKNOWN, and `reasons` the codes of the other reasons that it must have.
    """
    report = read_verdict(RunDir(run_dir))
    matched = {(each.anomaly, each.kind) for each in report.known_defects}
    others = {each.id for each in report.known_defects if defects and each.id not in defects}
    doubts = [
        reason
        for reason in report.reason_details
        if reason.code not in _OF_ANOMALIES
        # The timeline has no cause for this loss, but the catalogue has.
        and not (reason.rule == "losses-explained" and ("lost-write", "unexplained") in matched)
    ]
    assert kinds_ruled(report, "forbidden") <= matched, report.reasons
    assert not others, report.reasons
    assert kinds_ruled(report, "unknown") <= {*undecided, *matched}, report.reasons
    assert [each.code for each in doubts] == list(reasons), doubts
    assert (report.verdict is Verdict.VALID) == (not report.reasons)
    return report.verdict
