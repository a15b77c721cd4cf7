"""An output that the queries cannot read as in the baseline is a difference, and never null."""

from dataclasses import replace

import pytest

from harness.core.app.queries import Queries
from harness.core.errors import UsageError
from tests.spark.result_runs import queries_on
from tests.tiers import in_core
from verifiers.spark.session import tuned

SUM = "SELECT sum(n) FROM out"
START_MS = (60_000).to_bytes(8)


@pytest.fixture
def later(spark, tmp_path):
    def later(actual, first, extra, *, expect="SELECT sum(n) FROM orders", sent=(), is_old=False):
        """Return the differences once a right output of the baseline has another record."""
        control = {"orders": [{"n": 5}], "out": [first]}
        after = {"orders": [{"n": 5}, *sent], "out": [first, extra]}
        queries = Queries(expect=expect, actual=actual)
        own, (control, after) = queries_on(spark, tmp_path, queries, control, after)
        if is_old:
            cuts = {name: replace(cut, without_fields=None) for name, cut in after.tables.items()}
            after = replace(after, tables=cuts)
        with tuned(own.spark, rows=1):
            rows = own.compare(after, control).differences.collect()
        return {row["kind"]: row["actual"] for row in rows}

    return later


@pytest.mark.parametrize(
    "record",
    in_core(
        1,
        [
            b'{"n": 0, "cen',
            b"{'n': 0}",
            b'{"n": 0}{"n": 0}',
            b'{"n": 0}, {"n": 0}',
            b"0",
            b'{"n": "n/a"}',
        ],
    ),
)
def test_a_broken_record_is_a_difference_although_the_sum_is_right(later, record):
    assert later(SUM, {"n": 5}, record) == {"unreadable": record.decode()}


@pytest.mark.core
@pytest.mark.parametrize(
    ("record", "kinds"), [(b'{"n": 0, "cen', {"unreadable"}), (b'{"n": 0}', set())]
)
def test_a_run_that_did_not_count_its_broken_records_gets_the_same_result(later, record, kinds):
    assert set(later(SUM, {"n": 5}, record, is_old=True)) == kinds


@pytest.mark.parametrize(
    ("actual", "first", "extra"),
    in_core(
        1,
        [
            pytest.param(SUM, {"n": 5}, {"n": 0.0}, id="an integer becomes a fraction"),
            pytest.param(SUM, {"n": 5, "try": 1}, {"n": 0, "try": "2nd"}, id="a field is not read"),
            pytest.param(SUM, {"n": 5}, {"n": None, "new": 1}, id="a new field"),
            pytest.param(
                "SELECT 5 + count_if(refund > 9) FROM out",
                {"refund": None},
                {"refund": 8.5},
                id="a field was always null",
            ),
            pytest.param(SUM, {"n": 5}, (b"k", None), id="a tombstone"),
            pytest.param("SELECT 3 + count(*) FROM out", {"n": 5}, b"text", id="no field is read"),
        ],
    ),
)
def test_a_change_that_the_query_can_read_is_no_difference(later, actual, first, extra):
    assert later(actual, first, extra) == {}


@pytest.mark.parametrize(
    ("actual", "first", "extra"),
    in_core(
        1,
        [
            ("SELECT sum(s.n) FROM out", {"s": {"n": 5}}, {"s": "ERROR"}),
            ("SELECT sum(n) FROM (SELECT * FROM out)", {"n": 5}, {"n": []}),
            ("SELECT sum(n div 1) FROM out", {"n": 5}, {"n": 0.5}),
            ("SELECT sum(value) FROM out", b"5", b"ERROR"),
            ("SELECT sum(value) FROM out", (5).to_bytes(8), b"\0\0\1"),
            ("SELECT sum(key) FROM out", ((5).to_bytes(4), b""), (b"\0\1", b"")),
            (
                "SELECT 5 * count(window_start) FROM out",
                (b"a" + START_MS, b""),
                (b"no window", b""),
            ),
            ("SELECT sum(int(n)) FROM out", {"n": "5"}, {"n": "ERROR"}),
        ],
    ),
)
def test_a_value_of_another_type_is_a_difference_and_does_not_fail_the_query(
    later, actual, first, extra
):
    assert "unreadable" in later(actual, first, extra)


@pytest.mark.core
def test_a_wrong_sum_is_still_found_beside_an_unreadable_record(later):
    assert set(later(SUM, {"n": 5}, {"n": "n/a"}, sent=[{"n": 1}])) == {"too-low", "unreadable"}


@pytest.mark.core
def test_an_input_that_the_query_cannot_convert_is_not_the_fault_of_the_program(later):
    with pytest.raises(UsageError, match="--app-expect fails"):
        later(SUM, {"n": 5}, {"n": 0}, expect="SELECT sum(int(n)) FROM orders", sent=[{"n": "x"}])
