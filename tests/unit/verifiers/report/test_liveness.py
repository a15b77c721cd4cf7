"""The verdict on liveness, and how fast the cluster was, in words."""

from collections.abc import Mapping
from pathlib import Path
from typing import Any

import pytest

from harness.core.errors import UsageError
from harness.run.scenario_run import ScenarioRun
from tests.scenarios import configured
from tests.unit import report_fixture as fixture
from verifiers.report import recovery_times, write_report
from verifiers.report.record_reading import read_record
from verifiers.verdict.decision import evaluate_liveness

WIDEST = {"topic": "orders", "partition": 0, "gap_s": 9.6, "from_s": 36.9}


def judged(
    *, bound_s: float | None = 30.0, judged_s: float = 50.0, found: int = 0
) -> Mapping[str, Any]:
    counts: dict[tuple[str, str | None], int] = {("unavailable", None): found} if found else {}
    return evaluate_liveness(bound_s, {"judged_s": {"demands": judged_s}}, counts, WIDEST)


def test_liveness_has_a_verdict_of_its_own() -> None:
    assert judged() == {"verdict": "VALID", "bound_s": 30.0, "judged_s": 50.0, "widest": WIDEST}
    assert judged(found=2)["verdict"] == "INVALID"


def test_unrequested_or_unverifiable_liveness_is_unknown() -> None:
    assert judged(bound_s=None, judged_s=0)["verdict"] == "UNKNOWN"
    assert judged(judged_s=12)["verdict"] == "UNKNOWN"


def test_a_bound_is_written_into_the_run() -> None:
    scenario = configured("mixed", available_within_s=12.5)

    assert ScenarioRun(scenario).described()["available_within_s"] == 12.5
    assert ScenarioRun(configured("mixed")).described()["available_within_s"] is None


def test_a_bound_of_no_time_is_refused() -> None:
    with pytest.raises(UsageError, match="must be above 0"):
        configured("mixed", available_within_s=-1)


def run_of(tmp_path: Path, **told: Any) -> Path:
    return fixture.build(tmp_path, verdict=fixture.verdict_document(**told))


def test_the_report_says_how_fast_the_cluster_was(tmp_path: Path) -> None:
    times = {"shrink_s": 11.372, "elect_s": 2.5, "recover_s": None}
    controllers = [{"node": 1, "at_utc": "2026-11-21 18:06:14.227", "epoch": 2}]
    run = run_of(
        tmp_path,
        timeline={"faults": {"1": times}, "controllers": controllers},
        liveness={"verdict": "VALID", "bound_s": 30.0, "judged_s": 50.0, "widest": WIDEST},
    )

    notes = [line.replace("\u202f", " ") for line in recovery_times.notes(read_record(run))]
    live, controller = notes

    assert live.startswith("liveness VALID: an acknowledgement is required within 30.0 s")
    assert controller == "Active controller: node 1 from 277,374.227 s."
    summary = write_report(run)
    assert "Recovery times" in (run / "report.html").read_text("utf-8")
    assert any("liveness VALID" in line for line in summary)


def test_a_run_without_timings_reports_none(tmp_path: Path) -> None:
    run = run_of(tmp_path)

    assert recovery_times.notes(read_record(run)) == []
    write_report(run)
    assert "Recovery times" not in (run / "report.html").read_text("utf-8")


def test_the_result_names_the_events_of_the_machine(tmp_path):
    machine = {"stalled_s": 4.0, "overloaded_s": 0.0, "clock_steps": [{"at_s": 6.0, "by_s": 51.0}]}
    run = run_of(tmp_path, timeline={"machine": machine})

    console = "\n".join(write_report(run))

    for text in (console, (run / "summary.md").read_text(), (run / "report.html").read_text()):
        assert "the machine stalled for 4" in text
        assert "51 s at 6" in text
