"""The real-cluster tests accept a run that is not VALID only for the reasons that they name."""

import pytest

from harness.core.verdict import Verdict
from harness.journals.reasons import ReasonCode, VerdictReason
from harness.journals.verdict import AnomalyFinding, DefectMatch, Report, write_verdict
from tests.suites.verdicts import assert_nothing_new

EARLY = DefectMatch(
    id="finding-20", title="", link="", advice="", anomaly="unjustified-deletion", kind="leader"
)


def stored(folder, verdict, code, *, matches=(), **anomalies):
    reason = VerdictReason(code=code, text="why")
    report = Report(
        verdict=verdict,
        reasons=("why",),
        reason_details=(reason,),
        known_defects=matches,
        anomalies={name.replace("_", "-"): each for name, each in anomalies.items()},
    )
    write_verdict(folder, report)
    return folder


def deletions(folder, *kinds):
    finding = AnomalyFinding(count=len(kinds), kinds=dict.fromkeys(kinds, 1), forbidden_kinds=kinds)
    code = ReasonCode.FORBIDDEN_ANOMALY
    return stored(folder, Verdict.INVALID, code, matches=(EARLY,), unjustified_deletion=finding)


def test_a_match_excuses_only_its_own_kind(tmp_path):
    assert assert_nothing_new(deletions(tmp_path, "leader")) is Verdict.INVALID
    with pytest.raises(AssertionError):
        assert_nothing_new(deletions(tmp_path, "leader", "not-uploaded"))


def test_a_match_of_another_defect_fails(tmp_path):
    with pytest.raises(AssertionError):
        assert_nothing_new(deletions(tmp_path, "leader"), defects={"finding-3"})


def test_an_undecided_kind_must_be_named(tmp_path):
    finding = AnomalyFinding(count=1, kinds={"own": 1}, undecided=True)
    stored(tmp_path, Verdict.UNKNOWN, ReasonCode.UNDECIDED_ANOMALY, client_gave_up=finding)

    assert assert_nothing_new(tmp_path, undecided={("client-gave-up", "own")}) is Verdict.UNKNOWN
    with pytest.raises(AssertionError):
        assert_nothing_new(tmp_path, undecided={("client-gave-up", "unbegun")})


def test_missing_evidence_fails(tmp_path):
    with pytest.raises(AssertionError):
        assert_nothing_new(stored(tmp_path, Verdict.UNKNOWN, ReasonCode.INJECTION_UNCONFIRMED))
