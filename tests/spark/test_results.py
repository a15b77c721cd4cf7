"""A user's queries on small tables: their columns, their differences, and what they may not do."""

import os
import re
from dataclasses import replace

import pytest

from harness.app_records.templates import SAMPLE_RUN
from harness.core.app.model import FEED, id_of
from harness.core.app.queries import Queries
from harness.core.errors import UsageError
from tests.spark.result_runs import queries_on
from tests.tiers import in_core
from verifiers.facts.results.functions import PERMITTED_FUNCTIONS
from verifiers.facts.results.samples import compare_samples, warnings
from verifiers.spark.session import tuned

SUMS = "SELECT who, sum(n) AS total FROM orders GROUP BY who"
ORDERS = [{"who": 1, "n": 5}, {"who": 1, "n": 6}, {"who": 2, "n": 7}]


@pytest.fixture
def compare(spark, tmp_path):
    def compare(expect, actual, where=None, *, is_sample=False, closing_ms=None, **tables):
        tables = {FEED if name == "feed" else name: rows for name, rows in tables.items()}
        queries = Queries(expect=expect, actual=actual, where=where)
        own, (compared,) = queries_on(
            spark, tmp_path, queries, tables or {"orders": ORDERS, "out": []}
        )
        with tuned(own.spark, rows=1):
            compared = replace(compared, closing_ms=closing_ms)
            outcome = compare_samples(own, compared) if is_sample else own.compare(compared)
            return sorted(tuple(row)[:5] for row in outcome.differences.collect())

    return compare


@pytest.mark.core
def test_an_aggregate_is_compared_by_its_group_with_the_latest_record_of_each_key(compare):
    orders = [*ORDERS, {"who": 3, "n": 1}, {"who": 4, "n": 1}]
    totals = [(b"1", 5), (b"1", 11), (b"2", 9), (b"3", 1), (b"3", None), (b"4", -1), (b"5", 2)]
    out = [(key, total and {"total": total}) for key, total in totals]

    assert compare(SUMS, "SELECT total, key AS who FROM latest_out;", orders=orders, out=out) == [
        ("who=2", "too-high", "total=7", "total=9", "+2"),
        ("who=3", "missing", "total=1", "no row", "-1 row"),
        ("who=4", "too-low", "total=1", "total=-1", "-2"),
        ("who=5", "unexpected", "no row", "total=2", "+1 row"),
    ]


@pytest.mark.core
def test_a_fraction_may_differ_only_by_rounding(compare):
    orders = [{"id": n, "price": p} for n, p in enumerate((0.3, 0.0000005, 19.99, 1.5))]
    paid = enumerate((0.1 + 0.2, 0.0000005 - 1e-22, 20.0, 1.5))
    out = [{"id": str(n), "paid": price} for n, price in (*paid, (3, 1.5))]

    queries = "SELECT id, price FROM orders", "SELECT id, paid FROM out"
    assert compare(*queries, orders=orders, out=out) == [
        ("id=2", "too-high", "price=19.99", "price=20.0", "+0.01"),
        ("id=3", "repeated", "price=1.5", "price=1.5 2 times", "+1 row"),
    ]


@pytest.mark.core
def test_a_small_amount_is_not_lost_in_the_error_of_a_sum(compare):
    amounts = {1: [0.5, 0.0000012], 2: [0.1] * 3000, 3: [1000.1, 2000.2, -3000.3], 4: [0.5, 1e-8]}
    orders = [{"who": who, "n": n} for who, own in amounts.items() for n in own]
    totals = {1: 0.5, 2: 300.0, 3: 0.0, 4: 0.5}
    out = [{"who": who, "total": total} for who, total in totals.items()]

    assert compare(SUMS, "SELECT who, total FROM out", orders=orders, out=out) == [
        ("who=1", "rounding", "total=0.5000012", "total=0.5", "-0.0000012"),
        ("who=4", "rounding", "total=0.50000001", "total=0.5", "-0.00000001"),
    ]


@pytest.mark.core
def test_the_rounding_of_a_query_is_not_the_programs(compare):
    queries = "SELECT who, n / 3.0 AS third FROM orders", "SELECT who, third FROM out"
    out = [{"who": each["who"], "third": each["n"] / 3} for each in ORDERS]

    assert compare(*queries, orders=ORDERS, out=out) == []


@pytest.mark.core
def test_fractions_in_structs_and_arrays_may_differ_by_rounding_too(compare):
    orders = [{"id": n, "p": {"all": [0.3, 1.0]}} for n in (1, 2)]
    out = [{"id": 1, "p": {"all": [0.1 + 0.2, 1.0]}}, {"id": 2, "p": {"all": [0.31, 1.0]}}]

    rows = compare("SELECT id, p FROM orders", "SELECT id, p FROM out", orders=orders, out=out)

    assert {row[0][:4] for row in rows} == {"id=2"}


@pytest.mark.core
@pytest.mark.parametrize(("copy", "kind"), [(0.0000005 - 3e-20, "repeated"), (0.1, "unexpected")])
def test_a_repeated_fraction_may_be_rounded_the_other_way(compare, copy, kind):
    orders = [{"id": 1, "p": 0.0000005}]
    out = [*orders, {"id": 1, "p": copy}]

    rows = compare("SELECT id, p FROM orders", "SELECT id, p FROM out", orders=orders, out=out)

    assert [row[1] for row in rows] == [kind]


@pytest.mark.core
def test_text_that_is_not_of_the_expected_type_differs_even_from_null(compare):
    orders = [{"id": n, "off": off} for n, off in enumerate((5, None, None, None))]
    out = [{"id": n, "off": off} for n, off in enumerate(("5", None, "99.50", "ERROR"))]
    queries = "SELECT id, max(off) AS off FROM orders GROUP BY id", "SELECT id, off FROM out"

    assert compare(*queries, orders=orders, out=out) == [
        ("id=2", "different", "off=null", 'off="99.50"', ""),
        ("id=3", "different", "off=null", 'off="ERROR"', ""),
    ]


@pytest.mark.core
def test_binary_keys_and_windows_are_columns_and_a_field_hides_the_name_of_another(compare):
    def windowed(key, start_ms):
        return key.to_bytes(4, signed=True) + start_ms.to_bytes(8)

    orders = [
        (b"a", {"key": key, "at": {"n": 1}}, {"time_ms": time_ms})
        for key, time_ms in ((-7, 61_000), (-7, 62_000), (8, 5_000), (8, 500_000))
    ]
    counts = [(windowed(-7, 60_000), (2).to_bytes(8)), (windowed(8, 0), (1).to_bytes(8))]
    expect = (
        "SELECT key, window.start, sum(at.n) FROM `shop.orders` "
        "WHERE _key = 'a' AND NOT is_closing GROUP BY key, window(timestamp, '1 minute')"
    )
    tables = {"shop.orders": orders, "by-minute": counts}

    actual = "SELECT key, window_start, value FROM latest_by_minute"
    assert compare(expect, actual, closing_ms=500_000, **tables) == []


@pytest.mark.core
def test_a_filter_must_pass_exactly_the_inputs_that_match(compare):
    ids = [id_of(SAMPLE_RUN, n) for n in range(6)]
    feed = [(None, {"id": ids[n], "n": n}, {"is_unknown": n > 3}) for n in range(6)]
    out = [ids[n].encode() for n in (0, 1, 4, 5)]

    rows = compare(None, None, "n % 2 = 0 -- even", feed=feed, out=out)

    assert [(row[0][:27], row[1]) for row in rows] == [
        (f"id={ids[1]}", "unexpected"),
        (f"id={ids[2]}", "missing"),
        (f"id={ids[5]}", "unexpected"),
    ]


@pytest.mark.core
def test_unconfirmed_inputs_that_cancel_out_still_explain_a_difference(compare):
    feed = [*ORDERS, *((None, {"who": 1, "n": n}, {"is_unknown": True}) for n in (4, -4))]
    out = [{"who": 1, "total": 15}, {"who": 2, "total": 11}]

    rows = compare(SUMS.replace("orders", "feed"), "SELECT who, total FROM out", feed=feed, out=out)

    assert [row[:2] for row in rows] == [("who=1", "unconfirmed"), ("who=2", "too-high")]


@pytest.mark.core
@pytest.mark.parametrize(
    ("query", "message"),
    [
        ("DROP TABLE orders", "Syntax error"),
        ("SELECT 1 FROM orders; SELECT 2", "Syntax error"),
        ("WITH a AS (SELECT * FROM orders) INSERT INTO out SELECT * FROM a", "Syntax error"),
        ("SELECT * FROM orders, text.`{file}`", "not a table of the run"),
        ("WITH a AS (SELECT * FROM csv.`{file}`) SELECT * FROM orders, a", "not a table"),
        ("SELECT (SELECT ReFlect('java.lang.Math', 'abs', 1)) FROM orders", "cannot use ReFlect"),
        ("SELECT system.builtin.java_method('a', 'b') FROM orders", "cannot use system"),
        ("SELECT IDENTIFIER(concat('ref', 'lect'))('a', 'b') FROM orders", "cannot use IDENTIFIER"),
        ("SELECT TRANSFORM(n) USING 'touch {file}' AS x FROM orders", "cannot use TRANSFORM"),
        ("SELECT from_xml(value, 'a int') FROM orders", "cannot use from_xml"),
        ("SELECT * FROM orders, sql_keywords()", "cannot use sql_keywords"),
        ("SELECT rand() FROM orders", "the same rows each time"),
        ("SELECT xpath_string('<a/>', 'a') FROM orders", "cannot use xpath_string"),
        ("SELECT count(*) FROM orders TABLESAMPLE (50 PERCENT)", "cannot use TABLESAMPLE"),
        ("SELECT max(now()) FROM orders", "cannot use now"),
        ("SELECT current_date FROM orders", "leave out the current time"),
        ("SELECT unix_timestamp() FROM orders", "leave out the current time"),
        ("SELECT n FROM orders WHERE timestamp < TIMESTAMP 'now'", "leave out the current time"),
        ("SELECT current_user FROM orders", "the current user"),
        pytest.param(f"SELECT {'(' * 5000}n{')' * 5000} FROM orders", "too deeply", id="deep"),
        ("SELECT * FROM order", "Those are orders, out, latest_orders, latest_out"),
        ("SELECT key FROM out", "--app-expect must read orders"),
        ("SELECT whom FROM orders", "Did you mean one of the following? [`who`"),
        ("SELECT nosuch(n) FROM orders", "nosuch, which does not exist"),
        ("SELECT Earliest_By_Offset(n) FROM orders", "use min_by(x, _offset)"),
        ("SELECT DISTINCT ON (who) who FROM orders", "for DISTINCT ON"),
        ("-- job\ninsert into out SELECT n FROM orders", "give only the SELECT"),
        ("CREATE TABLE t AS SELECT n FROM orders", "give only the SELECT"),
        ("SELECT date_format(timestamp, 'YYYY-ww') AS key FROM orders", "'YYYY-ww' pattern"),
        ("SELECT who, n FROM orders", "has the columns who, n, but --app-actual has key"),
    ],
)
def test_a_query_can_only_read_the_tables(compare, tmp_path, query, message):
    with pytest.raises(UsageError) as error:
        compare(query.format(file=tmp_path / "file"), "SELECT key FROM out")

    assert message in str(error.value)
    assert not (tmp_path / "file").exists()


@pytest.mark.core
def test_a_query_sees_no_variable_and_leaves_no_view(compare, spark):
    rows = compare("SELECT DISTINCT '${env:PATH}' AS p FROM orders", "SELECT key FROM out")

    assert os.environ["PATH"] not in rows[0][0]
    assert not spark._jsparkSession.sessionState().catalog().getTempView("orders").isDefined()


@pytest.mark.core
def test_samples_check_as_much_of_a_query_as_an_unknown_output_allows(compare):
    assert len(compare(SUMS, "SELECT o.who, o.state.total FROM out o", is_sample=True)) == 2
    for wrong, message in (("who", "Select the same ones"), ("who, summ(total)", "summ")):
        with pytest.raises(UsageError, match=message):
            compare(SUMS, f"SELECT {wrong} FROM latest_out", is_sample=True)


@pytest.mark.parametrize(
    "actual",
    in_core(
        1,
        [
            "SELECT who, sum(o.n) FROM orders o LEFT JOIN out USING (who) GROUP BY who",
            f"WITH out AS ({SUMS}) SELECT who, total FROM out",
        ],
    ),
)
def test_samples_show_a_result_that_needs_no_output(compare, actual):
    with pytest.raises(UsageError, match="agree although 'out' is empty"):
        compare(SUMS, actual, is_sample=True)


@pytest.mark.core
def test_samples_may_lack_the_rare_input_that_a_query_counts(compare):
    queries = "SELECT count(*) FROM orders WHERE n > 99", "SELECT count(*) FROM out"

    assert compare(*queries, is_sample=True) == []


@pytest.mark.core
def test_a_column_in_double_quotes_is_refused_but_other_text_is_not(compare):
    with pytest.raises(UsageError, match="Write the column in backticks, as `who`"):
        compare(
            'SELECT "who", sum(n) FROM orders GROUP BY 1', "SELECT a, b FROM out", is_sample=True
        )

    expect = 'SELECT "paid", named_struct("n", n).n FROM orders'
    assert len(compare(expect, "SELECT a, b FROM out", is_sample=True)) == 3


@pytest.mark.core
@pytest.mark.parametrize(("column", "count"), [("key", 1), ("_key", 0)])
def test_a_field_that_hides_the_key_gets_a_warning(spark, tmp_path, column, count):
    queries = Queries(expect=f"SELECT {column} FROM orders", actual="SELECT key FROM out")
    tables = {"orders": [(b"user-0", {"key": "0"})], "out": []}
    own, (compared,) = queries_on(spark, tmp_path, queries, tables)

    assert ["write `_key`" in each for each in warnings(own, compared)] == [True] * count


@pytest.mark.core
def test_no_listed_function_is_of_a_kind_that_reads_more_than_its_arguments(spark):
    names = (name for name in PERMITTED_FUNCTIONS if spark.catalog.functionExists(name))
    parse = spark._jsparkSession.sessionState().sqlParser().parseFunctionIdentifier
    catalog = spark._jsparkSession.sessionState().catalog()
    classes = {catalog.lookupFunctionInfo(parse(name)).getClassName() or "" for name in names}

    assert len(classes) > 200
    assert [each for each in classes if re.search("xml|Reflect|Current|Rand|InputFile", each)] == []


@pytest.mark.core
@pytest.mark.parametrize(
    ("written", "kinds"), [((1, 2, 3), []), ((1, 2, 2, 3), []), ((1, 3), ["missing"])]
)
def test_a_program_may_keep_or_drop_the_copy_of_an_input(compare, written, kinds):
    orders, out = ([{"id": n} for n in each] for each in ((1, 2, 2, 3), written))

    rows = compare("SELECT id FROM orders", "SELECT id FROM out", orders=orders, out=out)

    assert [row[1] for row in rows] == kinds


@pytest.mark.core
def test_equal_inputs_of_different_times_are_no_copies(compare):
    orders = [(None, {"who": 1, "n": 5}, {"time_ms": time_ms}) for time_ms in (1, 2)]

    rows = compare(SUMS, "SELECT who, n FROM out", orders=orders, out=[{"who": 1, "n": 5}])

    assert [row[1] for row in rows] == ["too-low"]


@pytest.mark.core
@pytest.mark.parametrize(("times", "kinds"), [(1, []), (2, []), (3, ["repeated"])])
def test_a_filter_may_pass_on_the_copy_of_an_input(compare, times, kinds):
    order = {"id": id_of(SAMPLE_RUN, 1), "n": 5}

    rows = compare(None, None, "n > 0", orders=[order] * 2, out=[order] * times)

    assert [row[1] for row in rows] == kinds
