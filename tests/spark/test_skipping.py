"""Skipping changes no violation. test_stories.py shows the same for the test cases."""

from pathlib import Path

import pytest
from pyspark.sql import functions as F

from kafka_chaos import Verdict, checker, offences
from tests.bench.verify_app import WRONG, write_app_run
from tests.spark.ops import Folder, ok
from tests.spark.skipping import column_types, comparable, violations
from tests.spark.stories import STORIES
from tests.stored_runs import DUAL_WRITE, NAMES, unpack
from verifiers.checks import execution
from verifiers.checks.checker import CHECKERS
from verifiers.checks.frame import FRAMES, Input
from verifiers.op_history import checking
from verifiers.op_history.job import verify_histories
from verifiers.verdict.job import verify, verify_all

HISTORIES = Path(__file__).parent / "histories"

pytestmark = pytest.mark.usefixtures("spark", "own_checkers")


def _spy_on_plans(module, monkeypatch):
    calls, plans_of = [], module.plans_of

    def spy(checks, frames, *rest):
        calls.append((set(checks), frames))
        return plans_of(checks, frames, *rest)

    monkeypatch.setattr(module, "plans_of", spy)
    return calls


@pytest.mark.nightly
def test_custom_checkers_are_executed_although_a_frame_is_empty(tmp_path, monkeypatch):
    def first_sends_except(sends, rows):
        first = sends.where((F.col("type") == "ok") & (F.col("offset") == 0))
        return offences(first.join(rows.select("process"), "process", "left_anti"), detail={})

    @checker("with-answers")
    def with_answers(sends, error_responses):
        return first_sends_except(sends, error_responses)

    @checker("with-producing")
    def with_producing(sends, reordered_sends):
        return first_sends_except(sends, reordered_sends)

    @checker("with-parts")
    def with_parts(sends, suspect_txn_sends):
        return first_sends_except(sends, suspect_txn_sends)

    checker("opted-in", skip_if_empty="error_responses")(with_answers)
    calls = _spy_on_plans(execution, monkeypatch)

    report = verify(unpack("fc66309e-valid", tmp_path), master="local[2]")

    assert report.verdict is Verdict.INVALID
    forbidden = {name: each.count for name, each in report.anomalies.items() if each.forbidden}
    assert forbidden == {"with-answers": 9, "with-producing": 9, "with-parts": 9}
    ((executed, _),) = calls
    assert {name for name, state in report.checkers.items() if state == "ran"} == executed
    assert {"opted-in", "lost-write"} <= set(report.ruled_out) - executed


def test_a_custom_checker_is_executed_on_an_op_history_that_screening_clears(monkeypatch):
    # Planning the built-in checkers would take most of this test's time.
    monkeypatch.setattr(CHECKERS, "_entries", {})

    @checker("was-read")
    def was_read(suspect_records):
        return offences(suspect_records.where("finals > 0"), detail={})

    checker("needs-sends")(lambda sends: sends)
    checker("misspelt", skip_if_empty="opps")(was_read)
    calls = _spy_on_plans(checking, monkeypatch)

    (result,) = verify_histories([HISTORIES / "one-value.jsonl"], master="local[2]")

    assert result.anomalies["was-read"].forbidden_count == 1
    assert result.checkers == {
        "was-read": "ran",
        "needs-sends": "skipped",
        "misspelt": "crashed",
        "cycles": "ran",
    }
    assert "There is no frame 'opps'. Did you mean 'ops'?" in " ".join(result.reasons)
    ((_, frames),) = calls
    for frame in FRAMES.values():
        if frame.columns and frame.exists_for(Input.OP_HISTORY):
            built = column_types(frames[frame.name].schema)
            assert column_types(frame.columns).items() <= built.items(), frame.name


@pytest.mark.nightly
@pytest.mark.parametrize("name", [*NAMES, DUAL_WRITE])
def test_a_stored_run_has_the_same_violations_without_skipping(name, tmp_path):
    run = unpack(name, tmp_path)
    report, rows = verify(run, master="local[2]"), violations(run)

    exact = verify(run, master="local[2]", exact=True)

    assert violations(run) == rows
    assert comparable(exact) == comparable(report)
    assert {exact.checkers[name] for name in report.ruled_out} == {"ran"}


@pytest.mark.nightly
def test_op_histories_have_the_same_violations_without_skipping():
    paths = sorted(HISTORIES.glob("*.jsonl"))

    exact = verify_histories(paths, master="local[2]", exact=True)
    screened = verify_histories(paths, master="local[2]")
    (clean,) = verify_histories([HISTORIES / "clean.jsonl"], master="local[2]")

    assert [each.anomalies for each in screened] == [each.anomalies for each in exact]
    assert (clean.verdict, set(clean.checkers.values())) == (Verdict.VALID, {"skipped"})


@pytest.mark.nightly
def test_a_shared_job_reports_nothing_for_a_run_that_lacks_the_frame(tmp_path):
    @checker("any-send")
    def any_send(sends, app_outputs):
        return offences(sends, detail={})

    with_app = next(story for story in STORIES if "app" in story.meta).write(tmp_path / "app")
    without = Folder([ok(1, 0, 0)]).write(tmp_path / "plain")

    reports = verify_all([with_app, without], master="local[2]")

    assert [(each.checkers["any-send"], "any-send" in each.anomalies) for each in reports] == [
        ("ran", True),
        ("skipped", False),
    ]


@pytest.mark.nightly
def test_the_join_of_a_program_in_several_tasks_gives_the_same_violations(tmp_path, monkeypatch):
    write_app_run(tmp_path, 48_000)
    exact, rows = verify(tmp_path, master="local[2]", exact=True), violations(tmp_path)
    monkeypatch.setattr("verifiers.facts.app.join.ROWS_PER_TASK", 40_000)

    report = verify(tmp_path, master="local[2]")

    assert len(rows) == 2 * WRONG
    assert violations(tmp_path) == rows
    assert report.app == exact.app
