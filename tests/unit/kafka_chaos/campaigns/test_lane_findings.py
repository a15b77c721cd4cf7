"""Findings are counted and shrunk. A function of a lane's design stands for a library's bug."""

import json
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

import pytest

from faults.client_faults import ClientFaults
from faults.scheduling.targets import AllBrokers
from harness.core.scenario import Step
from harness.core.verdict import Verdict
from kafka_chaos.campaigns.lanes.design import Design
from kafka_chaos.campaigns.lanes.findings import Lane, Outcome, findings_of
from kafka_chaos.campaigns.lanes.summary import LaneSummary
from kafka_chaos.campaigns.lanes.verification import Executed
from kafka_chaos.campaigns.nightly.search_rows import search_rows
from kafka_chaos.campaigns.shared.accepted_findings import AcceptedFindings, Known
from kafka_chaos.campaigns.shared.repetitions import IS_THIN
from kafka_chaos.campaigns.shared.scenario_result import ScenarioResult
from verifiers.run_folder.group import NO_MEMBER_LEFT
from verifiers.verdict.fingerprint import Fingerprint

HANG = Fingerprint(anomaly="client-stuck", kind="send")
CHOICES = {
    "idempotence": False, "retries": 2, "linger_ms": 50.0, "compression": "gzip", "headers": 2,
    "await_sends": True, "seek_s": 5.0, "consumer fetch.min.bytes": "1000", "rate_per_s": 5.0,
}  # fmt: skip
CHAIN = "reset drop@1 move error@2 outage:2 stall:1@1"
NONE_KNOWN = AcceptedFindings()


def lane(number=1, without=()):
    step = Step(at_s=1, fault=ClientFaults(CHAIN), target=AllBrokers(), hold_s=5)
    choices = {name: value for name, value in CHOICES.items() if name not in without}
    design = Design(workload="send_poll", choices=choices, steps=(step,))
    return Lane(number=number, seed=7, design=design)


def outcome(lane, is_found, real_faults=0):
    result = ScenarioResult(
        settings=lane.settings() | {"real_faults": real_faults or int(lane.real == "some")},
        verdict=Verdict.INVALID if is_found else Verdict.VALID,
        reasons=(),
        fingerprints=(HANG,) * is_found,
        run=f"lane-{lane.number}-{lane.again}",
    )
    return Outcome(result)


def shrunk(bug, outcomes=None):
    outcomes = outcomes or [outcome(lane(), is_found=True)]
    while trials := findings_of(outcomes, NONE_KNOWN)[0].next_trials():
        outcomes += [outcome(each, bug(each)) for each in trials]
    return outcomes, findings_of(outcomes, NONE_KNOWN)[0]


def needs(*parts):
    return lambda lane: set(parts) <= set(lane.design.parts)


def test_a_finding_ends_as_one_line_with_what_it_needs():
    outcomes, finding = shrunk(needs("idempotence", "await_sends", "drop"))

    summary = LaneSummary(
        seed=1,
        kafka="4.4.0",
        elapsed_s=1,
        results=[each.result for each in outcomes],
        store=Path("runs"),
        findings=[finding],
        most_at_once=1,
    )
    *_, line, command = summary.lines()
    assert line.startswith(
        "  client-stuck(send) in 1 lane · --workload send_poll --idempotence off --await-sends on "
        "· faults: drop · shown again by "
    )
    assert line.endswith("shows without imitated faults")
    assert command == f"    kafka-chaos run --again runs/{finding.best.result.run}"
    assert summary.verdict is Verdict.INVALID
    assert len(finding.trials) <= 30


def test_a_finding_that_needs_an_imitation_is_tried_with_real_faults():
    _, only_imitated = shrunk(needs("move"))
    _, also_real = shrunk(lambda lane: "move" in lane.design.parts or lane.real == "some")

    assert (only_imitated.with_real_faults, also_real.with_real_faults) == (False, True)
    assert also_real.best.lane.design.parts == ["move"]


def test_a_finding_that_never_shows_again_stays_and_costs_two_rounds():
    _, finding = shrunk(lambda _: False)

    assert finding.best is finding.lanes[0]
    assert {trial.lane.round for trial in finding.trials} == {1, 2}


def test_a_lane_that_met_real_faults_is_repeated_with_them_if_it_does_not_fail_alone():
    _, finding = shrunk(lambda lane: lane.real == "some", [outcome(lane(), True, real_faults=2)])

    assert finding.best.lane.real == "some"


def test_equal_findings_are_counted_and_one_without_the_needed_setting_is_another():
    outcomes, _ = shrunk(needs("idempotence"))
    outcomes += [outcome(lane(2, ["headers"]), True), outcome(lane(3, ["idempotence"]), True)]

    findings = findings_of(outcomes, NONE_KNOWN)

    assert [[each.lane.number for each in f.lanes] for f in findings] == [[1, 2], [3]]


def test_a_known_finding_is_not_shrunk():
    known = AcceptedFindings(entries=(Known(fingerprint=HANG.id, why="reported"),))

    (finding,) = findings_of([outcome(lane(), is_found=True)], known)

    assert (finding.is_known, finding.next_trials()) == (True, [])


@pytest.mark.parametrize(
    ("doubts", "is_thin"),
    [
        ((), False),
        (("short",), True),
        ((NO_MEMBER_LEFT, "short"), True),
        (("short", "other"), False),
        (("few",), True),
        (("no member",), False),
    ],
)
def test_only_a_lane_whose_sole_doubt_is_its_length_gets_no_second_attempt(doubts, is_thin):
    result = ScenarioResult(settings={}, verdict=Verdict.UNKNOWN, reasons=doubts)
    lane = Executed(
        run_dir=None,
        name="lane",
        interpret=lambda *_: result,
        failed=result,
        seconds=1,
        ended_s=1,
        is_suspect=False,
    )
    adequacy = {
        "time-left-to-check": {"reasons": ["short"]},
        "membership-exercised": {"reasons": ["no member"], "figures": {"assignments": 0}},
        "load-met-damage": {
            "reasons": ["few"],
            "figures": {"acked_after_healing": 3, "acked": 15, "sends": 30},
        },
        "app-control": {"reasons": ["The run has no application."]},
    }

    verified = lane.verified(SimpleNamespace(report=SimpleNamespace(adequacy=adequacy)))

    assert (IS_THIN in verified.settings) == is_thin
    for worse in ({"acked_after_healing": 0}, {"acked_after_healing": 3, "sends": 10_000}):
        adequacy["load-met-damage"]["figures"] |= worse
        verified = lane.verified(SimpleNamespace(report=SimpleNamespace(adequacy=adequacy)))
        assert (IS_THIN in verified.settings) == (is_thin and "few" not in doubts)


def unknown(lane, *, run="lane", is_thin=False, **fields):
    settings = lane.settings() | ({IS_THIN: True} if is_thin else {})
    return ScenarioResult(settings=settings, verdict=Verdict.UNKNOWN, reasons=(), run=run, **fields)


RETRIED = replace(lane(), is_retry=True)


@pytest.mark.parametrize(
    ("result", "attempt"),
    [
        (unknown(lane(), stopped=True), lane()),
        (unknown(lane()), RETRIED),
        (unknown(RETRIED, run=""), RETRIED),
        (unknown(RETRIED), None),
        (unknown(lane(), is_thin=True), None),
        (unknown(replace(lane(), again=1)), None),
        (outcome(lane(), is_found=False).result, None),
    ],
)
def test_a_lane_is_attempted_again_only_if_that_can_help(result, attempt):
    assert Outcome(result).next_attempt(NONE_KNOWN) == attempt


@pytest.mark.parametrize(("conclusive", "verdict"), [(5, Verdict.VALID), (4, Verdict.UNKNOWN)])
def test_a_search_is_not_valid_if_most_of_its_lanes_are_unknown(conclusive, verdict):
    results = [outcome(lane(n), False).result for n in range(conclusive)]
    results += [unknown(lane(n), is_thin=True) for n in range(conclusive, 10)]

    assert NONE_KNOWN.verdict_of_search(results, is_complete=True) is verdict


@pytest.mark.parametrize(
    ("choices", "defects", "is_known"),
    [
        ({"delivery_timeout_ms": 3000}, ("librdkafka-4953",), True),
        ({"retries": 3}, ("librdkafka-4953",), False),
        ({"delivery_timeout_ms": 3000}, ("librdkafka-4953", "finding-8"), False),
        ({"delivery_timeout_ms": 3000}, (), False),
    ],
)
def test_the_intended_effect_of_a_lanes_own_limit_is_no_new_finding(choices, defects, is_known):
    limited = replace(lane(), design=replace(lane().design, choices=choices))
    duplicate = Fingerprint(anomaly="duplicate", kind="log", defects=defects)
    result = replace(outcome(limited, is_found=True).result, fingerprints=(duplicate,))

    (finding,) = findings_of([Outcome(result)], NONE_KNOWN)

    assert finding.is_known == is_known
    assert (NONE_KNOWN.verdict_of_search([result], is_complete=True) is Verdict.VALID) == is_known


@pytest.mark.parametrize(
    ("second", "verdict"), [("consumer_group", Verdict.VALID), ("send_poll", Verdict.UNKNOWN)]
)
def test_each_workload_needs_a_conclusive_lane(second, verdict, tmp_path):
    results = [
        replace(outcome(lane(n), False).result, workload=name)
        for n, name in enumerate(("send_poll", second), start=1)
    ]
    results += [unknown(lane(n), is_thin=True, workload="consumer_group") for n in (3, 4, 5)]
    results += [replace(outcome(lane(6), False).result, workload="send_poll")]

    summary = LaneSummary(
        seed=1,
        kafka="4.4.0",
        elapsed_s=1,
        results=results,
        store=Path("runs"),
        findings=[],
        most_at_once=1,
    )

    assert summary.verdict is verdict
    assert ("0 of 3 lanes of consumer_group" in str(summary.notes)) == (verdict is Verdict.UNKNOWN)
    (folder := tmp_path / "20270101T000000-search-1").mkdir()
    summary.write(folder)
    (folder / "matrix.json").write_text("{}")
    (folder / "runs.jsonl").write_text("".join(json.dumps(r.document()) + "\n" for r in results))
    (row,) = search_rows(tmp_path, NONE_KNOWN, limit=1)
    assert (row.verdict, row.gaps) == (verdict, summary.notes)


def test_a_short_retry_does_not_settle_a_lane_that_lacked_evidence():
    results = [outcome(lane(n), False).result for n in (2, 3)]
    results += [unknown(lane()), unknown(RETRIED, is_thin=True)]

    summary = LaneSummary(
        seed=1,
        kafka="4.4.0",
        elapsed_s=1,
        results=results,
        store=Path("runs"),
        findings=[],
        most_at_once=1,
    )

    assert summary.verdict is Verdict.UNKNOWN
