"""Every campaign output that lists an anomaly gives the contract's ruling and marks controls."""

import json
from pathlib import Path

import pytest
from junitparser import JUnitXml, Properties

from harness.core.verdict import Verdict
from kafka_chaos.campaigns.search.summary import shown_by
from kafka_chaos.campaigns.shared.scenario_result import AnomalyCount, ScenarioResult
from tests.unit.campaign_commands import run_until_interrupted
from tests.unit.campaign_fixture import any_version, machine

__all__ = ["any_version", "machine"]

pytestmark = pytest.mark.usefixtures("any_version")

CONTROL_LOSS = "control run · lost-write ×4,817 (permitted)"
DUPLICATE = "duplicate ×1,200 (forbidden)"


def stored(pattern):
    (path,) = Path("runs").glob(pattern)
    return path.read_text(encoding="utf-8")


def test_nightly_console_and_summary(invoke, machine):
    _, console = run_until_interrupted(invoke, machine, "nightly")

    assert f"VALID: {CONTROL_LOSS}" in console
    assert f"INVALID: {DUPLICATE}" in console
    for text in (console, stored("*/summary.md")):
        assert CONTROL_LOSS in text
        assert DUPLICATE in text
        assert "(1 control run)" in text
        assert "(forbidden by the contract) in 1 run" in text
        assert text.count("control run · ") == text.count(CONTROL_LOSS)


def test_nightly_json_junit_and_index(invoke, machine):
    out, _ = run_until_interrupted(invoke, machine, "nightly", "--json")

    runs = json.loads(out)["runs"][:2]
    assert [(run["control"], run["forbidden"]) for run in runs] == [
        (True, []),
        (False, ["duplicate"]),
    ]
    (suite,) = JUnitXml.fromstring(stored("*/junit.xml").encode())
    control, invalid = (
        [(p.name, p.value) for p in case.child(Properties) if p.name in ("control", "anomaly")]
        for case in list(suite)[:2]
    )
    assert control == [("control", "true"), ("anomaly", "lost-write ×4,817 (permitted)")]
    assert invalid == [("anomaly", DUPLICATE)]
    index = stored("index.html")
    assert index.count(">forbidden by the contract</span>") == index.count('class="card ') == 1
    assert "(1 control run)" in index


def test_matrix_console_and_pages(invoke, machine):
    _, console = run_until_interrupted(invoke, machine, "matrix", runs=3)

    for text in (console, stored("*/matrix.md")):
        assert "4,817 permitted" in text
        assert "1,200 FORBIDDEN" in text
        assert "✓ VALID (control run)" in text
    page = stored("*/matrix.html")
    assert '<b>4,817</b><div class="small">permitted</div>' in page
    assert '<b>1,200</b><div class="small">FORBIDDEN</div>' in page
    assert '✓ VALID</b> <span class="small">control run</span>' in page


def test_search_console_and_summary(invoke, machine):
    _, console = run_until_interrupted(invoke, machine, "search")

    for text in (console, stored("*/summary.md")):
        assert DUPLICATE in text
        assert text.count("duplicate ×") == text.count(DUPLICATE)


def test_an_undecided_anomaly_is_not_called_forbidden():
    anomaly = AnomalyCount(count=3, permitted=False, undecided=True)
    result = ScenarioResult(
        settings={}, verdict=Verdict.UNKNOWN, reasons=(), anomalies={"lost-write": anomaly}
    )

    assert result.found == "lost-write ×3 (undecided)"
    assert str(anomaly) == "3 undecided"
    assert result.in_summary()["forbidden"] == []
    assert shown_by(result) == frozenset()
