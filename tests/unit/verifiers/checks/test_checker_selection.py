"""Which checkers are executed, and the state of the others."""

import pytest

from kafka_chaos import checker
from tests.unit import report_fixture
from tests.unit.evidence_fixture import complete, facts_of
from verifiers.checks.frame import Input
from verifiers.checks.selection import select_checkers
from verifiers.report import write_report
from verifiers.verdict.adequacy.rules.checkers_ran import result_of

pytestmark = pytest.mark.usefixtures("own_checkers")


@pytest.fixture
def given(tmp_path):
    return complete(tmp_path)


def _select(given, empty=None, **options):
    """Without `empty`, every frame is empty."""
    facts = facts_of(given.evidence())
    return select_checkers(
        Input.RUN_FOLDER, lambda frame: empty is None or frame.name in empty, facts, **options
    )


def test_a_checker_without_a_condition_is_executed_on_empty_frames(given):
    checker("custom")(lambda suspect_records, error_responses, txns, small_isr_windows: None)

    decisions = _select(given)

    assert [name for name, each in decisions.items() if each.is_executed] == [
        "corrupt-record",
        "custom",
    ]
    assert all((each.state == "ran") == each.is_executed for each in decisions.values())


@pytest.mark.parametrize(
    ("condition", "empty", "state"),
    [
        ("skip_if_empty", {"polls"}, "ran"),
        ("skip_if_empty", {"poll_jumps"}, "skipped"),
        ("skip_if_all_empty", {"poll_jumps"}, "ran"),
        ("skip_if_all_empty", {"poll_jumps", "fatal_errors"}, "skipped"),
        # A derived frame can have rows although one of its inputs has none.
        ("skip_if_empty", {"txns"}, "ran"),
    ],
)
def test_a_checker_is_skipped_only_if_its_condition_holds(given, condition, empty, state):
    checker("custom", **{condition: ("poll_jumps", "fatal_errors")})(lambda sends: None)

    decision = _select(given, empty)["custom"]

    assert (decision.state, decision.is_executed) == (state, state == "ran")
    assert decision.is_checked


def test_without_skipping_every_checker_whose_frames_exist_is_executed(given):
    skipping, exact = _select(given), _select(given, may_skip=False)

    assert exact["lost-write"].state == exact["torn-transaction"].state == "ran"
    assert not exact["app-missing"].is_executed
    assert all(exact[name].is_checked == skipping[name].is_checked for name in exact)


def test_a_checker_is_not_executed_on_missing_evidence(given):
    checker("custom")(lambda sends, watermarks: None)
    given.frames["watermarks"] = []

    decision = _select(given, ())["custom"]

    assert (decision.state, decision.is_executed) == ("could not run", False)


@pytest.mark.parametrize(
    ("find", "why"),
    [
        (lambda sends, share_pairs: None, "the run has no share group"),
        (lambda mops: None, "this kind of input has no frame mops"),
    ],
)
def test_a_checker_whose_frame_does_not_exist_is_skipped_with_the_reason(given, find, why):
    checker("custom")(find)

    decision = _select(given, ())["custom"]

    assert (decision.state, decision.why, decision.is_executed) == ("skipped", why, False)


def test_reports_count_a_ruled_out_anomaly_as_checked(given, tmp_path):
    selected = _select(given)
    decisions = {name: selected[name] for name in ("corrupt-record", "lost-write", "app-missing")}
    verdict = report_fixture.verdict_document(
        checkers={name: each.state for name, each in decisions.items()},
        adequacy={"checkers-ran": result_of(decisions, ()).to_json()},
    )
    folder = report_fixture.build(tmp_path / "report", verdict=verdict)

    summary = write_report(folder)

    assert "no anomaly found by 2 checkers" in " ".join(summary)
    assert "no data for them: app-missing." in (folder / "report.html").read_text()
    assert (folder / "junit.xml").read_text().count("<skipped") == 1
