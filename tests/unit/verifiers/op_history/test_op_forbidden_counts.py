"""An op history's verdict counts the forbidden kinds of an anomaly apart from permitted ones."""

from harness.core.contract import Contract
from kafka_chaos import AnomalyResult, Severity
from verifiers.op_history.checking import HistoryResults, _results_of
from verifiers.op_history.cycles import EMPTY
from verifiers.op_history.formats.origin import Origin
from verifiers.op_history.verdict import OpOptions, _finding


def rows(kind, count):
    row = {"anomaly": "G1a", "kind": kind, "count": count, "key": "0", "op": 1, "detail": "{}"}
    return [row | {"value": value} for value in range(min(count, 32))]


def test_forbidden_examples_come_first_although_permitted_ones_fill_the_list():
    found = _results_of(rows("read_uncommitted", 233) + rows("read_committed", 2))

    finding = _finding("G1a", found, None, OpOptions(contract=Contract()), Origin())

    stored = finding.to_json()
    assert (stored["count"], stored["forbidden_count"]) == (235, 2)
    assert [each.get("permitted") for each in stored["examples"]] == [None] * 2 + [True] * 30
    assert finding.not_counted == " (not counting 233 permitted)"


def test_without_a_contract_every_kind_is_forbidden():
    found = _results_of(rows("read_uncommitted", 3) + rows("read_committed", 2))

    assert _finding("G1a", found, None, OpOptions(), Origin()).forbidden_count == 5


def test_a_finding_splits_by_ruling_like_that_of_a_run_folder():
    found = _results_of(rows("read_uncommitted", 3) + rows("read_committed", 2))

    finding = _finding("G1a", found, None, OpOptions(contract=Contract()), Origin())

    assert isinstance(finding, AnomalyResult)
    assert (finding.forbidden_count, finding.undecided_count, finding.permitted_count) == (2, 0, 3)
    assert [(each.ruling, each.kinds, len(each.examples)) for each in finding.by_ruling()] == [
        ("forbidden", {"read_committed": 2}, 2),
        ("permitted", {"read_uncommitted": 3}, 3),
    ]
    assert finding.by_ruling()[1].why not in ("", finding.why)
    assert finding.severity == Severity.TOO_EARLY


def test_a_history_without_dependencies_has_an_undecided_finding():
    finding = _finding(EMPTY, HistoryResults(counts={EMPTY: 1}), None, OpOptions(), Origin())

    assert (finding.ruling, finding.undecided_count, finding.forbidden_count) == ("unknown", 1, 0)
