"""A campaign that did not end lists and verifies its runs, says so, and is never VALID."""

import json
from dataclasses import replace

import pytest
from junitparser import JUnitXml

from harness.core.errors import HealFailed
from harness.core.settings.record import settings
from harness.core.verdict import Verdict
from kafka_chaos.campaigns.nightly.campaign import Night, run_nightly
from kafka_chaos.campaigns.nightly.finding_history import findings_of
from kafka_chaos.campaigns.nightly.index_page import Index
from kafka_chaos.campaigns.nightly.known_findings import Known, KnownFindings
from kafka_chaos.campaigns.nightly.run_log import CONTROL, NIGHTS, NightRun, read_nights
from kafka_chaos.campaigns.search.campaign import Search, run_search
from kafka_chaos.campaigns.shared.campaign import Session
from kafka_chaos.campaigns.shared.campaign_state import CampaignState
from kafka_chaos.campaigns.shared.scenario_result import ScenarioResult
from tests.unit.campaign_fixture import machine, report
from verifiers.verdict.fingerprint import Fingerprint

__all__ = ["machine"]

STOPPED = "The campaign was stopped"


def stopped_during(run, machine, store):
    session = Session(store=store)
    machine.during = lambda _: session.stop.set() if len(machine.runners) == run else None
    return session


def summary_in(store):
    (path,) = store.glob("*/summary.json")
    return path.parent, json.loads(path.read_text())


def index_verdict(store):
    (row,) = Index(runs=list(read_nights(store)), known=KnownFindings()).rows()
    return row.verdict


@pytest.mark.parametrize("run", [2, 4])
def test_a_stopped_night_is_unknown_in_every_output(machine, tmp_path, run):
    run_nightly(Night(seed=7), stopped_during(run, machine, tmp_path))

    folder, document = summary_in(tmp_path)
    assert (document["verdict"], document["state"]) == ("UNKNOWN", "stopped")
    assert [each["stopped"] for each in document["runs"]] == [False] * (run - 1) + [True]
    assert f"judged {document['runs'][-1]['run']}" in machine.events
    assert JUnitXml.fromfile(str(folder / "junit.xml")).errors
    for path in (folder / "summary.md", folder / "junit.xml", tmp_path / "index.html"):
        assert STOPPED in path.read_text()
    assert [line.night_state for line in read_nights(tmp_path)] == ["stopped"] * run
    assert index_verdict(tmp_path) is Verdict.UNKNOWN


def test_a_violation_in_the_stopped_run_makes_the_night_invalid(machine, tmp_path, monkeypatch):
    def record_run(runner, record=machine.record_run):
        run_dir = record(runner)
        if runner.stop.is_set():
            machine.reports[run_dir.name] = report(runner, Verdict.INVALID, duplicate=(1, False))
        return run_dir

    monkeypatch.setattr(machine, "record_run", record_run)

    summary = run_nightly(Night(seed=7), stopped_during(2, machine, tmp_path))

    assert summary.verdict is Verdict.INVALID


def test_a_resumed_night_repeats_the_stopped_run_and_can_be_valid(machine, tmp_path):
    run_nightly(Night(seed=7), stopped_during(2, machine, tmp_path))

    summary = run_nightly(Night(seed=7), Session(store=tmp_path, resume=True, budget_s=1e-9))

    assert [result.stopped for result in summary.results] == [False, True, False]
    assert summary.verdict is index_verdict(tmp_path) is Verdict.VALID
    assert {line.night_state for line in read_nights(tmp_path)} == {"ended"}
    assert not JUnitXml.fromfile(str(summary_in(tmp_path)[0] / "junit.xml")).errors


def test_a_night_whose_budget_only_covers_the_control_is_unknown(machine, tmp_path):
    summary = run_nightly(Night(seed=7), Session(store=tmp_path, budget_s=1e-9))

    assert [result.verdict for result in summary.results] == [Verdict.VALID]
    assert (summary.verdict, summary.state) == (Verdict.UNKNOWN, "ended")
    assert JUnitXml.fromfile(str(summary_in(tmp_path)[0] / "junit.xml")).errors == 1


@pytest.mark.parametrize("error", [KeyboardInterrupt, HealFailed])
def test_an_error_or_a_second_signal_leaves_every_run_listed(machine, tmp_path, error):
    left_by_a_kill = {}

    def fail(_):
        if len(machine.runners) == 4:
            left_by_a_kill.update(summary_in(tmp_path)[1])
            raise error("now")

    machine.during = fail

    with pytest.raises(error):
        run_nightly(Night(seed=7), Session(store=tmp_path))

    _, document = summary_in(tmp_path)
    assert (document["verdict"], document["state"]) == ("UNKNOWN", "stopped")
    assert [run["verdict"] for run in document["runs"]] == ["VALID"] * 2 + ["UNKNOWN"] * 2
    assert (left_by_a_kill["verdict"], left_by_a_kill["state"]) == ("UNKNOWN", "running")


def test_a_stopped_search_is_unknown(machine, tmp_path):
    given = settings(scenario="search", kafka="3.9.1")
    search = Search(settings=given, kafka="3.9.1", seed=7, draws=False)

    run_search(search, stopped_during(2, machine, tmp_path))

    folder, document = summary_in(tmp_path)
    assert (document["verdict"], document["state"]) == ("UNKNOWN", "stopped")
    assert [run["verdict"] for run in document["runs"]] == ["VALID", "UNKNOWN"]
    assert STOPPED in (folder / "summary.md").read_text()


@pytest.mark.parametrize(
    ("scenario", "state", "expected"),
    [
        ("mixed", CampaignState.ENDED, "resolved"),
        ("mixed", CampaignState.STOPPED, "ongoing"),
        ("mixed", CampaignState.RUNNING, "ongoing"),
        (CONTROL, CampaignState.ENDED, "ongoing"),
    ],
)
def test_only_nights_that_ended_resolve_a_finding(scenario, state, expected):
    found = Fingerprint(anomaly="duplicate", kind="")
    clean = ScenarioResult(
        settings={"scenario": scenario}, verdict=Verdict.VALID, reasons=(), run="r"
    )
    runs = [
        NightRun(night="00", result=replace(clean, fingerprints=(found,))),
        *(NightRun(night=f"{n:02}", result=clean, night_state=state) for n in range(1, 12)),
    ]
    known = KnownFindings(entries=(Known(fingerprint=found.id, why="seen"),))

    assert [finding.state for finding in findings_of(runs, night="11")] == [expected]
    assert bool(known.notes(runs, night="11")) is (expected == "resolved")


def test_lines_of_older_releases_are_read_as_nights_that_ended(machine, tmp_path):
    run_nightly(Night(seed=7), stopped_during(3, machine, tmp_path))
    lines = [json.loads(line) for line in (tmp_path / NIGHTS).read_text().splitlines()[:2]]
    for line in lines:
        del line["stopped"], line["night_state"]
    (tmp_path / NIGHTS).write_text("".join(f"{json.dumps(line)}\n" for line in lines))

    assert index_verdict(tmp_path) is Verdict.VALID
