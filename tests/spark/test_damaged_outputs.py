"""The test of a user's queries on damaged copies of the outputs."""

import pytest

from harness.app_records.templates import SAMPLE_RUN
from harness.core.app.model import id_of
from harness.core.app.queries import Queries
from harness.journals.output_checks import check_line, why_blind
from tests.spark.result_runs import queries_on
from tests.tiers import in_core
from verifiers.facts.results.damage import check_outputs

ORDERS = [{"id": id_of(SAMPLE_RUN, n), "cents": 10 + n} for n in range(3)]
ROWS = "SELECT id, cents FROM orders"
TOTAL = "SELECT sum(cents) FROM orders"


@pytest.fixture
def check(spark, tmp_path):
    def check(expect, actual, where=None, *, settings=None, **outputs):
        """Return the line of the result, and why the queries are refused."""
        tables = {"orders": ORDERS, **(outputs or {"out": ORDERS})}
        queries = Queries(expect=expect, actual=actual, where=where)
        own, (control,) = queries_on(spark, tmp_path, queries, tables, **settings or {})
        checks = check_outputs(own, control)
        return check_line(checks), why_blind(checks, own.spec)

    return check


@pytest.mark.core
def test_all_copies_are_compared_in_one_job(check, spark):
    tracker = spark.sparkContext.statusTracker()
    spark.sparkContext.setJobGroup("damage", "")
    try:
        result = check(ROWS, "SELECT id, cents FROM out", settings={"guarantee": "exactly-once"})
    finally:
        spark.sparkContext.setLocalProperty("spark.jobGroup.id", None)

    assert result == (
        "In 'out', the queries would notice a lost record, a repeated record and a changed id or "
        "cents.",
        "",
    )
    # Two more parse the undamaged tables, once for all comparisons.
    assert len(tracker.getJobIdsForGroup("damage")) == 3


@pytest.mark.parametrize(
    ("queries", "out", "noticed"),
    in_core(
        1,
        [
            (
                (TOTAL, "SELECT total FROM latest_out"),
                [(b"all", {"n": n, "total": total}) for n, total in enumerate((10, 21, 33))],
                "a lost last record and a changed total, but not a lost earlier record, a repeated "
                "record or a changed n.",
            ),
            (
                (TOTAL, "SELECT sum(value) FROM out"),
                [n.to_bytes(8) for n in (3, 30)],
                "a lost record, a repeated record and a changed value.",
            ),
            (
                (None, None, "cents > 0"),
                ORDERS,
                "a lost record, but not a repeated record or a changed id or cents.",
            ),
            pytest.param(
                (
                    "SELECT avg(cents) FROM orders",
                    "SELECT sum(n) / count(*) + 0 / count(*) FROM out",
                ),
                [{"n": n, "e": 1, "E": 2} for n in (10, 12)],
                "a lost record, a repeated record and a changed n.",
                id="an empty output fails the query, and two fields differ only in case",
            ),
            pytest.param(
                ("SELECT 1 FROM orders LIMIT 1", "SELECT count(*) FROM out WHERE boolean(ok)"),
                [{"ok": "true"}],
                "a lost record, a repeated record and a changed ok.",
                id="a changed value fails the query",
            ),
        ],
    ),
)
def test_the_result_says_what_the_queries_would_notice(check, queries, out, noticed):
    assert check(*queries, out=out) == (f"In 'out', the queries would notice {noticed}", "")


@pytest.mark.parametrize(
    ("expected", "actual"),
    in_core(
        1,
        [
            (ROWS, "SELECT id, o.cents FROM orders o LEFT JOIN out USING (id)"),
            ("SELECT id, o.cents FROM orders o JOIN out USING (id)", "SELECT id, cents FROM out"),
            (f"{TOTAL} WHERE cents > 99", "SELECT sum(cents) FROM out WHERE cents > 99"),
            (ROWS, f"WITH out AS ({ROWS}) SELECT * FROM out"),
        ],
    ),
)
def test_queries_that_would_not_notice_the_loss_of_the_output_are_refused(check, expected, actual):
    assert "would not notice if all of 'out' were lost" in check(expected, actual)[1]


@pytest.mark.parametrize(
    ("audit", "required", "is_refused"),
    in_core(
        1,
        [
            (ORDERS, None, True),
            (ORDERS, (("out",), ("audit",)), True),
            (ORDERS, (("out",),), False),
            ([], None, False),
        ],
    ),
)
def test_an_output_that_no_query_reads_is_named_and_must_be_optional_or_empty(
    check, audit, required, is_refused
):
    line, refusal = check(
        ROWS, "SELECT id, cents FROM out", out=ORDERS, audit=audit, settings={"required": required}
    )

    assert line.startswith("Nothing checks 'audit'.")
    assert refusal.endswith("leave it unchecked with --app-require out.") == is_refused
    assert bool(refusal) == is_refused


MANY = [{"id": n, "account": n % 5, "cents": 7 * n % 60} for n in (*range(1, 60), 0)]
"""The last record has the lowest id, and adds 0 to a sum."""


def on_both(query):
    return query.format("orders"), query.format("out")


@pytest.mark.parametrize(
    "query",
    in_core(
        2,
        [
            "SELECT DISTINCT cents div 20 FROM {}",
            "SELECT min(id) FROM {}",
            "SELECT max(cents) FROM {}",
            "SELECT count(*) > 0 FROM {}",
            "SELECT (count(*) + 2) div 4 FROM {}",
        ],
    ),
)
def test_queries_that_would_not_notice_one_lost_record_are_refused(check, query):
    line, refusal = check(*on_both(query), orders=MANY, out=MANY)

    assert "would not notice if one record of 'out' were lost" in refusal
    assert "the loss of all records" in line


@pytest.mark.parametrize(
    ("queries", "out"),
    in_core(
        2,
        [
            (on_both("SELECT sum(cents) FROM {} WHERE cents > 54"), MANY),
            pytest.param(
                (TOTAL, "SELECT total FROM latest_out WHERE key = 'closed'"),
                [(b"closed", {"total": 1}), (b"closed", {"total": 1770}), (b"open", {"total": 0})],
                id="one window, and a later one that is still open",
            ),
            (on_both("SELECT sum(cents) FROM {}"), MANY),
            (on_both("SELECT account, count(*) FROM {} GROUP BY 1"), MANY),
            pytest.param(
                on_both("SELECT account, max_by(cents, offset) FROM {} GROUP BY 1"),
                [*MANY, MANY[-1]],
                id="the last value per key, whose last update is repeated",
            ),
        ],
    ),
)
def test_a_query_is_accepted_although_the_last_record_does_not_matter(check, queries, out):
    assert check(*queries, orders=MANY, out=out)[1] == ""
