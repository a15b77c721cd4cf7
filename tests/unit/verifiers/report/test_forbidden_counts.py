"""Every output counts the forbidden violations of an anomaly apart from the permitted ones."""

import json
import re
from dataclasses import asdict, replace

import pytest
from junitparser import JUnitXml

from harness.core.contract import Contract
from harness.core.verdict import Verdict
from harness.journals.reasons import LossCause, LossCode
from harness.journals.run_dir import canonical_json
from harness.journals.run_info import RunInfo
from harness.journals.verdict import (
    AnomalyFinding,
    DefectMatch,
    Report,
    VerifiedFault,
    ViolationExample,
)
from kafka_chaos.campaigns.shared.scenario_result import AnomalyCount
from kafka_chaos.configuration.field_values import read_dataclass
from tests.unit import report_fixture as fixture
from verifiers.checks.checker import CHECKERS
from verifiers.checks.execution import MAX_EXAMPLES, CheckResults, _summary
from verifiers.oracle.rules import forbidden, permitted, undecided
from verifiers.report import log_plots, write_report
from verifiers.report.bug_report import bug_report
from verifiers.report.record_reading import read_record
from verifiers.run_folder.folder import RunInput
from verifiers.verdict.decision import _anomaly_reasons, evaluate_findings
from verifiers.verdict.findings import finding_of
from verifiers.verdict.fingerprint import fingerprints

RULES = {
    "allowed": permitted("It may be.", source="a", by="acks=1"),
    "doubtful": undecided("Nobody can tell.", source="b"),
    "bad": forbidden("It must not be.", source="c"),
}


def rows(kind, count, *, offset, at_s):
    times = {"from_ns": fixture.ns(at_s), "to_ns": fixture.ns(at_s + 1)}
    example = ViolationExample(topic="orders", partition=0, kind=kind, time_ns=times["from_ns"])
    return [
        asdict(example) | times | {"anomaly": "G1a", "count": count, "offset": offset + n}
        for n in range(min(count, MAX_EXAMPLES))
    ]


FOUND = _summary(
    rows("read_uncommitted", 422, offset=0, at_s=2)
    + rows("read_committed", 69, offset=900, at_s=18)
)


@pytest.fixture
def report(tmp_path):
    """69 forbidden aborted reads, after 422 permitted ones at lower offsets."""
    info = RunInfo(kafka="4.4.0")
    run = RunInput(path=tmp_path, info=info, origin_ns=fixture.ns(0), contract=Contract())
    findings = evaluate_findings(run, FOUND)
    reasons = tuple(_anomaly_reasons(run, findings))
    return Report(
        verdict=Verdict.INVALID,
        anomalies=findings,
        reason_details=reasons,
        reasons=tuple(reason.text for reason in reasons),
        checkers={"G1a": "ran"},
    )


@pytest.fixture
def folder(report, tmp_path):
    return fixture.build(tmp_path / "run", verdict=json.loads(canonical_json(report.to_json())))


def test_the_json_keeps_count_and_adds_the_count_of_each_ruling(report):
    stored = report.to_json()["anomalies"]["G1a"]

    assert (stored["count"], stored["forbidden_count"]) == (491, 69)
    assert (stored["permitted_count"], stored["undecided_count"]) == (422, 0)
    assert [each["kind"] for each in stored["examples"]] == (
        ["read_committed"] * 32 + ["read_uncommitted"] * 32
    )
    assert Report.read(json.loads(canonical_json(report.to_json()))) == report


def test_the_reason_has_the_count_and_the_time_of_the_forbidden_violations(report):
    (reason,) = report.reason_details

    assert reason.text.startswith("G1a was found 69 times (not counting 422 permitted): ")
    assert reason.at_s == 18


def test_a_verdict_of_an_earlier_release_derives_the_count(report):
    document = json.loads(canonical_json(report.to_json()))
    stored = document["anomalies"]["G1a"]
    for key in ("parts", "forbidden_count", "permitted_count", "undecided_count"):
        del stored[key]
    stored["examples"].reverse()

    finding = Report.read(document).anomalies["G1a"]

    assert (finding.count, finding.forbidden_count, finding.permitted_count) == (491, 69, 422)
    assert {each.kind for each in finding.by_ruling()[0].examples} == {"read_committed"}
    assert replace(finding, forbidden_kinds=()).forbidden_count == 491


def test_the_summaries_keep_the_rulings_apart(folder):
    lines = write_report(folder)

    assert lines[0].endswith(
        "  69 records of aborted transactions were read, which the contract forbids."
    )
    assert (
        "  G1a ×69  FORBIDDEN: 69 records of aborted transactions were read (not counting 422 "
        "permitted), first at orders/0 offset 900"
    ) in lines
    markdown = (folder / "summary.md").read_text().replace("\\", "")
    assert "G1a ×69 (forbidden), G1a ×422 (permitted)" in markdown
    assert "Another 422 are permitted by read_uncommitted." in markdown
    draft = bug_report(read_record(folder), scenario="", is_shrunk=True)
    assert draft.startswith("# 69 records of aborted transactions were read")
    assert "491" not in "".join([*lines, markdown, draft]).replace(str(folder), "")


def test_the_console_names_every_matched_defect_and_gives_advice(report, tmp_path):
    matches = tuple(
        DefectMatch(id=name, title="It breaks", link="", advice="Upgrade.", anomaly="G1a", kind="")
        for name in ("KAFKA-1", "KAFKA-2", "KAFKA-3")
    )
    verdict = json.loads(canonical_json(replace(report, known_defects=matches).to_json()))

    lines = write_report(fixture.build(tmp_path / "run", verdict=verdict))

    assert "  matches KAFKA-1 (G1a): It breaks. Upgrade." in lines
    assert "  also matches KAFKA-2, KAFKA-3; the report has the advice" in lines


def test_a_match_of_one_kind_does_not_pass_for_the_whole_anomaly(report, tmp_path):
    finding = AnomalyFinding(count=2, kinds={"old": 1, "new": 1}, forbidden_kinds=("old", "new"))
    match = DefectMatch(id="KAFKA-1", title="T", link="", advice="", anomaly="G1a", kind="old")
    verdict = replace(report, anomalies={"G1a": finding}, known_defects=(match,)).to_json()
    folder = fixture.build(tmp_path / "run", verdict=json.loads(canonical_json(verdict)))

    assert "  matches KAFKA-1 (G1a, only kind old): T." in write_report(folder)
    assert "explains the violations of kind new." in (folder / "report.html").read_text()


def test_junit_fails_with_the_forbidden_count_and_logs_the_permitted_one(folder):
    write_report(folder)

    (suite,) = JUnitXml.fromfile(str(folder / "junit.xml"))
    (case,) = [case for case in suite if case.name == "G1a"]
    assert case.result[0].message.startswith("Forbidden by the contract: 69 records")
    assert case.system_out.startswith("Permitted by the contract: 422 records")


def test_the_page_has_a_card_and_a_chart_for_each_ruling(folder):
    write_report(folder)
    page = (folder / "report.html").read_text()

    cards = re.findall(r'<article class="card (\w+)" id="([^"]+)">(.*?)</article>', page, re.DOTALL)
    assert [card[:2] for card in cards] == [
        ("forbidden", "anomaly-G1a"),
        ("allowed", "anomaly-G1a--permitted"),
    ]
    assert "· read_uncommitted" not in cards[0][2]
    assert "· read_committed" not in cards[1][2]
    assert re.findall(r'<a href="#(anomaly-[^"]+)"><g class="mark (\w+)"', page) == [
        ("anomaly-G1a", "forbidden"),
        ("anomaly-G1a--permitted", "permitted"),
    ]


def test_a_permitted_divergence_is_not_framed_like_a_forbidden_one():
    replicas = {"brokers": {"1": {"orders-0": {"leo": 100}}}}
    place = {"topic": "orders", "partition": 0, "brokers": [1, 2]}
    ranges = [
        place | {"first": 10, "last": 19, "ruling": "permitted"},
        place | {"first": 20, "last": 29, "ruling": "forbidden"},
    ]

    (plot,) = log_plots.on_disk(replicas, ranges)

    assert re.findall(r'class="(differs[^"]*)"', plot) == ["differs", "differs permitted"]


def test_undecided_violations_are_counted_apart_and_get_their_own_reason(tmp_path):
    counts = {("lost-write", kind): n for n, kind in enumerate(RULES, start=1)}
    cause = LossCause(code=LossCode.TRUNCATION, count=6, text="a truncation")
    run = RunInput(path=tmp_path, info=RunInfo(), origin_ns=0, contract=Contract())

    finding = finding_of(
        "lost-write",
        {(kind, ""): rule for kind, rule in RULES.items()},
        CheckResults(counts=counts, examples={}),
        [cause],
    )

    assert (finding.forbidden_count, finding.undecided_count, finding.permitted_count) == (3, 2, 1)
    assert [reason.text for reason in _anomaly_reasons(run, {"lost-write": finding})] == [
        "lost-write was found 3 times (not counting 2 undecided and 1 permitted): It must not be "
        "(c). Causes, for all 6 lost records: 6 records lost: a truncation.",
        "lost-write: 2 acknowledged records were lost. Nobody can tell (b).",
    ]


@pytest.mark.parametrize(
    ("kinds", "phrase"),
    [
        ([None], "records were read although their sends had failed"),
        (["read_committed", "read_uncommitted"], "records of aborted transactions were read"),
        ([None, "read_committed"], "records of failed sends or aborted transactions were read"),
    ],
)
def test_an_aborted_read_says_what_failed(kinds, phrase):
    assert CHECKERS["G1a"].phrase(2, kinds) == phrase


def test_the_order_of_examples_does_not_change_a_fingerprint(report):
    faults = tuple(
        VerifiedFault(
            id=name,
            name=name,
            target="",
            victims=(1,),
            injected_at_s=at_s,
            healed_at_s=at_s + 2,
            proven=True,
        )
        for name, at_s in (("broker_kill", 17.0), ("partition", 99.0))
    )
    released = replace(report.anomalies["G1a"], parts=(), examples=FOUND.examples["G1a"])

    def ids(finding):
        verdict = replace(report, faults=faults, anomalies={"G1a": finding})
        return fingerprints(verdict, contract=Contract(), workload="w", origin_ns=fixture.ns(0))

    assert ids(report.anomalies["G1a"]) == ids(released)


def test_a_campaign_counts_each_ruling():
    mixed = AnomalyCount(count=491, permitted=False, forbidden_count=69)

    assert mixed.describe("G1a") == "G1a ×69 (forbidden) and ×422 (permitted)"
    assert str(mixed) == "69 FORBIDDEN, 422 permitted"
    assert read_dataclass(AnomalyCount, asdict(mixed)) == mixed
    assert read_dataclass(AnomalyCount, {"count": 5, "permitted": False}).forbidden_count == 5
    assert read_dataclass(AnomalyCount, {"count": 5, "permitted": True}).forbidden_count == 0
