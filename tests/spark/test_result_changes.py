"""Tolerances, rounding, what changed between comparisons, and tables that are parsed once."""

import math
import struct
from dataclasses import replace

import pytest

from harness.core.app.queries import Queries
from harness.core.errors import UsageError
from tests.spark.result_runs import queries_on
from tests.tiers import in_core
from verifiers.facts.app.results import _totals
from verifiers.facts.results.changes import since
from verifiers.facts.results.parsed import ParsedTopics
from verifiers.facts.results.plans import inspect_query
from verifiers.spark.session import FEW_ROWS, tuned

SUMS = "SELECT who, sum(n) AS n, sum(x) AS x FROM orders GROUP BY who", "SELECT who, n, x FROM out"


def rows(*numbers):
    return [{"who": who, "n": n, "x": x} for who, (n, x) in enumerate(numbers)]


@pytest.fixture
def compared(spark, tmp_path):
    """Return the rows of each comparison, given the inputs and the outputs of each."""

    def compare(*states, queries=SUMS, tolerance=None, columns=("row", "kind", "difference")):
        given = Queries(expect=queries[0], actual=queries[1], tolerance=tolerance)
        tables = ({"orders": orders, "out": out} for orders, out in states)
        (own, comparisons), earlier, found = queries_on(spark, tmp_path, given, *tables), None, []
        with tuned(own.spark, rows=1):
            for each in comparisons:
                earlier = each, since(own, own.compare(each).differences, each, earlier)
                found.append(sorted(map(tuple, earlier[1].select(*columns).collect())))
        return found

    return compare


@pytest.mark.parametrize(
    ("tolerance", "wrong"),
    in_core(
        1,
        [
            ("0.5", [("who=1", "too-high", "x +0.6"), ("who=2", "too-low", "n -1")]),
            ("1%", [("who=2", "too-low", "n -1")]),
            ("N=1, 0.5", [("who=1", "too-high", "x +0.6")]),
        ],
    ),
)
def test_a_tolerance_applies_to_fractions_and_to_the_columns_that_it_names(
    compared, tolerance, wrong
):
    state = rows(*[(500, 100.0)] * 3), rows((500, 100.5), (500, 100.6), (499, 100.0))

    assert compared(state, tolerance=tolerance) == [wrong]


@pytest.mark.nightly
@pytest.mark.parametrize(("last", "is_right"), [([11.0], True), ([12.0], False), ([], False)])
def test_several_values_of_a_key_may_be_rounded_to_the_same_one(compared, last, is_right):
    orders = [{"who": 1, "x": x} for x in (10.0, 10.2, 10.4, 10.6)]
    out = [{"who": 1, "x": x} for x in (10.0, 10.0, 10.0, *last)]
    queries = "SELECT who, x FROM orders", "SELECT who, x FROM out"

    assert (compared((orders, out), queries=queries, tolerance="0.5") == [[]]) is is_right


@pytest.mark.core
def test_a_tolerance_for_an_unknown_column_is_refused(compared):
    with pytest.raises(UsageError, match=r"names total, but the columns .* are: who, n, x"):
        compared((rows((1, 1.0)), rows((1, 1.0))), tolerance="total=1")


@pytest.mark.core
def test_only_a_small_difference_in_a_32_bit_float_is_rounding(compared):
    expected = rows(*[(1, 17223199.0)] * 3, (1, 3000.1), (1, 3000.1), (1, math.inf))
    narrow = struct.unpack("f", struct.pack("f", 3000.1003))[0]
    actual = rows((1, 17223200.0), (2, 17223200.0), (1, 17218900.0), (1, narrow), (1, 3000.10001))

    assert compared((expected, [*actual, {"who": 5, "n": 1, "x": 2.0}])) == [
        [
            ("who=0", "rounding", "x +1.0"),
            ("who=1", "too-high", "n +1, x +1.0"),
            ("who=2", "too-low", "x -4299.0"),
            ("who=3", "rounding", "x +0.000342"),
            ("who=4", "too-high", "x +0.00001"),
            ("who=5", "too-low", "x -Infinity"),
        ]
    ]


@pytest.mark.nightly
def test_a_wrong_row_that_drifts_keeps_its_signature_until_it_loses_more(compared):
    states = [(rows((1, 2e7)), rows((1, 2e7 - lost))) for lost in (10_000, 10_002, 10_004, 30_000)]

    first, second, third, last = compared(*states, columns=["signature"])

    assert first == second == third != last


@pytest.mark.core
def test_a_sum_that_starts_again_is_told_from_one_that_lacks_some_inputs(compared):
    before, after = rows(*[(100, 0.0)] * 4), rows(*[(300, 0.0)] * 3, (110, 0.0), (50, 0.0))
    actual = rows((200, 0.0), (280, 0.0), (60, 0.0), (100, 0.0), (10, 0.0))

    _, found = compared((before, before), (after, actual), columns=["is_reset"])

    assert found == [(False,)] * 3 + [(True,)] * 2


@pytest.mark.nightly
def test_a_sum_that_lacks_far_more_than_it_had_has_not_started_again(compared):
    states = (rows((100, 0.0)), rows((100, 0.0))), (rows((400, 0.0)), rows((110, 0.0)))

    assert compared(*states, columns=["is_reset"])[1] == [(False,)]


@pytest.mark.core
def test_a_binary_double_is_read_exactly(compared):
    numbers = [8.25, -7.1, 0.0, 1e-9, 3e15, math.inf]
    out = [(b"%d" % who, struct.pack(">d", x)) for who, x in enumerate(numbers)]
    orders = [{"who": who, "x": str(x)} for who, x in enumerate(numbers)]
    queries = "SELECT who, string(double(x)) FROM orders", "SELECT key, string(value) FROM out"

    assert compared((orders, out), queries=queries) == [[]]


ORDERS = [
    (b"%d" % (n % 3), value, {"time_ms": n})
    for n, value in enumerate(
        [
            {"who": 1, "n": 5, "at": {"day": 1}},
            b"broken",
            None,
            {"who": 2, "n": 7, "Who": 3},
            b'{"who": 1, "n": 2} x',
            {"who": 2, "n": 0.5},
            {"who": "x", "tags": [1]},
            None,
        ]
    )
]


@pytest.mark.parametrize(
    "expect",
    in_core(
        1,
        [
            "SELECT key, n, time FROM (SELECT key, n, timestamp AS time FROM latest_orders)",
            "SELECT key, sum(n), max(at.day), count(tags) FROM orders GROUP BY key",
            "SELECT string(value), n, offset, timestamp FROM orders",
            "SELECT count(n) FROM (TABLE orders) HAVING count(key) > 0",
            "SELECT first(n), last(n), last(offset), collect_list(n) FROM orders",
        ],
    ),
)
@pytest.mark.parametrize("size", in_core(1, [1, FEW_ROWS]))
def test_a_topic_that_is_parsed_once_gives_the_same_rows(spark, tmp_path, expect, size):
    given = Queries(expect=expect, actual="SELECT 1 FROM out")
    own, (whole,) = queries_on(spark, tmp_path, given, {"orders": ORDERS, "out": []})
    cut, results = whole.tables["orders"], []
    cuts = [replace(cut, ends={0: end}) for end in (2, 5, 5, 8, 4)] + [replace(cut, starts={0: 3})]

    with tuned(own.spark, rows=size):
        for parsed in (None, ParsedTopics(own.spark)):
            own.parsed = parsed
            comparisons = (replace(whole, tables={**whole.tables, "orders": each}) for each in cuts)
            results.append([sorted(map(str, own.expected(each).collect())) for each in comparisons])

    assert results[0] == results[1]
    assert results[0][0] != results[0][3]


@pytest.mark.core
def test_a_query_that_reads_columns_without_naming_them_is_compared_too(spark, tmp_path):
    union = "SELECT count(n) FROM (TABLE orders UNION TABLE orders)"
    given = Queries(expect=union, actual="SELECT n FROM out")
    tables = {"orders": rows((1, 1.0), (1, 2.0)), "out": [{"n": 2}]}
    own, (compared,) = queries_on(spark, tmp_path, given, tables)

    with tuned(own.spark, rows=1):
        assert own.compare(compared).differences.isEmpty()


@pytest.mark.core
@pytest.mark.parametrize(
    ("selected", "is_ordered"),
    [
        ("last(n)", True),
        ("FIRST(n IGNORE NULLS)", True),
        ("any_value(n)", True),
        ("array_agg(n)", True),
        ("max(n) AS last", False),
    ],
)
def test_a_query_that_depends_on_the_order_of_rows_is_recognised(spark, selected, is_ordered):
    reads = inspect_query(spark, "--app-expect", f"SELECT {selected} FROM orders", ["orders"])

    assert reads.is_ordered is is_ordered


@pytest.mark.core
def test_each_wrong_row_of_a_key_counts_once(spark):
    found = [("a", 1, True)] * 3 + [("a", 2, True)] * 2 + [("b", 2, False)]
    wrong = spark.createDataFrame(found, "row string, time_ns long, is_left boolean")

    assert tuple(_totals(wrong.selectExpr("*", "false AS is_of_start"))) == (4, 3, [1, 2])
