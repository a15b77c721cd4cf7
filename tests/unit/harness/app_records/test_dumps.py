"""The formats of dumps. The samples have the form in which the named clients print them."""

import json
import math
from contextlib import suppress

import pyarrow.parquet as pq
import pytest
from hypothesis import given
from hypothesis import strategies as st

from harness.app_records.dumps import DumpReader
from harness.app_records.templates import SAMPLE_RUN
from harness.core.app.formats import AppFormats, InputFormat
from harness.core.app.queries import Queries
from harness.core.errors import UsageError
from harness.run.app.tables import Table

TOTALS = [{"who": "ann", "n": 125}, {"who": "bob", "n": 40}]


def last_rows(*dumps, command="", actual=None):
    """Return the rows of the last dump. A line that was not read is its text."""
    reader = DumpReader(command, Queries(expect="", actual=actual))
    for dump in dumps:
        rows = reader.read(dump if isinstance(dump, bytes) else dump.encode())
    assert all(decoded is None or json.loads(content) == decoded for content, decoded in rows)
    return [content.decode() if decoded is None else decoded for content, decoded in rows]


def numbered(*rows):
    return [{f"c{n}": cell for n, cell in enumerate(row, 1)} for row in rows]


FORMS = {
    "psql -A": "who|n\nann|125\nbob|40\n(2 rows)\n",
    "psql --csv": "who,n\nann,125\nbob,40\n",
    "psql -t, to_jsonb": ' {"who": "ann", "n": 125}\n {"who": "bob", "n": 40}\n\n',
    "psql, json_agg": '[{"who":"ann","n":125}, \n {"who":"bob","n":40}]\n',
    "mysql": "who\tn\nann\t125\nbob\t40\n",
    "sqlite3 -csv": "who,n\r\nann,125\r\nbob,40\r\n",
    "sqlite3 -json": '[{"who":"ann","n":125},\n{"who":"bob","n":40}]\n',
    "CSVWithNames": '"who","n"\n"ann",125\n"bob",40\n',
    "ClickHouse JSON": '{\n"meta": [],\n"data": ' + json.dumps(TOTALS) + ',\n"rows": 2\n}\n',
    "mongoexport --jsonArray": json.dumps(TOTALS),
    "mongoexport --pretty": "\n".join(json.dumps(row, indent=1) for row in TOTALS),
    "canonical": '{"who":"ann","n":{"$numberLong":"125"}}\n{"who":"bob","n":{"$numberInt":"40"}}',
    "two pages": "".join(f'{{"hits":{{"hits":[\n{json.dumps(row)}]}}}}\n' for row in TOTALS),
    "semicolons": "\nwho;n\nann;125\n  \nbob;40",
    "carriage returns": "who,n\rann,125\rbob,40\r",
}


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
@pytest.mark.parametrize("form", FORMS)
def test_each_form_gives_the_same_rows(form, encoding):
    assert last_rows(FORMS[form].encode(encoding)) == TOTALS


@pytest.mark.parametrize(
    "dump", ["", "\n", "\ufeff", "\ufeff\r\n", "[]", "who\tn\n", "who|n\n(0 rows)\n"]
)
def test_an_empty_dump_has_no_rows(dump):
    assert last_rows(dump) == []


@pytest.mark.parametrize(
    ("dump", "command", "notes"),
    [
        ('n\tnote\n1\t"rush\n2\ta 12" pan\n3\tNULL\n4\t\n', "", ['"rush', 'a 12" pan', None, ""]),
        ("n\tnote\n1\ta\\tb\\nc\\\\n\n2\tit\\'s\n", "", ["a\tb\nc\\n", "it's"]),
        ("n\tnote\n1\t\\N\n2\tNULL\n3\t\\\\N\n", "", [None, "NULL", "\\N"]),
        ("n\tnote\n1\tNULL\n", "clickhouse-client -q …", ["NULL"]),
        ('n,note\n1,"a,\n""b"""\n2,\n3,""\n4,NULL\n', "", ['a,\n"b"', None, "", "NULL"]),
        ('"n","note"\n1,\\N\n2,"\\N"\n', "", [None, "\\N"]),
        ('n|note\n1|"rush\n2|\n3|a\\tb\n4|a\u2028b\n', "", ['"rush', None, "a\\tb", "a\u2028b"]),
        ("n\tnote\n1\t\n2\ta\\tb\n", "sqlite3 -tabs", [None, "a\\tb"]),
        ("note\na\n\nb,c\n(3 rows)\n", "psql -A", ["a", None, "b,c"]),
        ('note\n"rush\nNULL\ngift\n', "", ['"rush', None, "gift"]),
        ('note\n"a,b"\n', "", ["a,b"]),
        ("note\n007\n12\n1.50\n", "", ["007", "12", "1.50"]),
    ],
)
def test_text_is_read_as_its_client_wrote_it(dump, command, notes):
    assert [row["note"] for row in last_rows(dump, command=command)] == notes


def test_numbers_keep_their_digits():
    cells = ["99.50", "1e+20", "1e20", "-1.5e-07", "9223372036854775807", "NaN", "-inf"]

    rows = DumpReader().read("\n".join(["n", *cells]).encode())

    stored = [*cells[:5], '"NaN"', '"-Infinity"']
    assert [content.decode() for content, _ in rows] == [f'{{"n": {n}}}' for n in stored]
    values = [row["n"] for _, row in rows]
    assert math.isnan(values.pop(5))
    assert values == [99.5, 1e20, 1e20, -1.5e-7, 2**63 - 1, -math.inf]


@pytest.mark.parametrize(
    ("dumps", "rows"),
    [
        (["ann|\nbob|gift\n", "bob|gift\nann|\n"], [("bob", "gift"), ("ann", None)]),
        (["a|1|x\nb|2|y,z,z,z\n", "b|2|y,z,z,z\n"], [("b", 2, "y,z,z,z")]),
        (["", "bob|gift\n", "ann|\nbob|gift\n"], [("ann", None), ("bob", "gift")]),
        (["a|x,y\n", "a|x,y\nb|1\n", "a|x,y\n"], None),
        (["1|A7\n2|12\n", "2|12\n"], [(2, "12")]),
        (["1|11\n2|12\n", "2|12\n3|007\n"], [(2, "12"), (3, "007")]),
    ],
)
def test_a_later_dump_is_read_in_the_same_way(dumps, rows):
    expected = numbered(*(rows or [("a", "x,y")]))

    assert last_rows(*dumps, actual=None if rows else "SELECT c1 FROM dump") == expected


@pytest.mark.parametrize(
    ("actual", "rows"),
    [
        ("SELECT c1, C2 FROM dump", numbered(("bob", "gift"), ("ann", "web"))),
        ("SELECT bob AS c1 FROM dump", [{"bob": "ann", "gift": "web"}]),
        ("SELECT * FROM dump WHERE _value != 'c1'", [{"bob": "ann", "gift": "web"}]),
    ],
)
def test_the_queries_show_whether_a_row_of_words_is_the_header(actual, rows):
    assert last_rows("bob|gift\nann|web\n", actual=actual) == rows


def test_the_client_decides_between_two_separators():
    assert last_rows("1|a,b\n2|c,d\n", command="psql -At") == numbered((1, "a,b"), (2, "c,d"))


@pytest.mark.parametrize(
    "dump", ["sum,SUM,sum_2\n1,2,3\n", '{"sum": 1, "sum": 2, "sum_2": 3}'], ids=["csv", "json"]
)
def test_a_repeated_name_does_not_replace_the_first(dump):
    (row,) = last_rows(dump)

    assert {name.lower(): row[name] for name in row} == {"sum": 1, "sum_3": 2, "sum_2": 3}


def test_extended_json_is_unwrapped_unless_the_query_names_its_field():
    dump = '{"_id": {"$oid": "6f"}, "at": {"$date": {"$numberLong": "1500"}}}'
    at = "1970-01-01T00:00:01.500000Z"

    assert last_rows(dump) == [{"_id": "6f", "at": at}]
    assert last_rows(dump, actual="SELECT _id.`$oid`") == [{"_id": {"$oid": "6f"}, "at": at}]


REFUSED = {
    "psql": (" who | n \n-----+---\n ann | 1\n(1 row)\n\n", "for display"),
    "psql -t": (" ann | 1\n bob | 2\n\n", "for display"),
    "psql -x": ("-[ RECORD 1 ]\nwho | ann\n", "for display"),
    "mysql --table": ("+-----+\n| who |\n+-----+\n| ann |\n+-----+\n", "for display"),
    "mysql --vertical": ("*** 1. row ***\nwho: ann\n", "for display"),
    "sqlite3 -column": ("who  n\n---  -\nann  1\n", "for display"),
    "sqlite3 -column -noheader": ("ann  1\nbob  2  a, b\ncy   3\n", "for display"),
    "sqlite3 -line": ("who = ann\n  n = 1\n", "for display"),
    "sqlite3 -box": ("┌─────┐\n│ who │\n├─────┤\n│ ann │\n└─────┘\n", "for display"),
    "PrettyCompact": ("   ┌─who─┬─n─┐\n1. │ ann │ 1 │\n   └─────┴───┘\n", "for display"),
    "TSVWithNamesAndTypes": ("who\tn\nString\tNullable(Int64)\nann\t1\n", "has types"),
    "JSONCompactEachRow": ('["ann", 1]\n["bob", 2]\n', "not an object"),
    "mongosh": ("{ who: 'ann' }\n{ who: 'bob' }\n", "not JSON.*\n +{ who: 'ann' }"),
    "mongosh, an array": ("[\n  { who: 'ann' }\n]\n", "not JSON"),
    "a status after JSON": ('{"n": 1}\nCOPY 1\n', "not JSON.*\n +COPY 1"),
    "a status before text": ("SET\nann|1\nbob|2\n", "2 cells.*\n +SET"),
    "a bar in a value": ("ann|1\nb|b|2\ncy|3\n", r"2 cells.*\n +b\|b\|2"),
    "a newline in a value": ("who\na\nb\n(1 row)\n", r"does not fit.*\n +\(1 row\)"),
    "two separators": ("1|a,b\n2|c,d\n", r"`\|` or `,`"),
}


@pytest.mark.parametrize("form", REFUSED)
def test_a_refusal_names_the_cause_and_the_flags(form):
    dump, cause = REFUSED[form]

    with pytest.raises(UsageError, match=f"(?s){cause}.*psql --csv"):
        last_rows(dump)


def test_a_refusal_names_the_limit_of_columns():
    with pytest.raises(UsageError, match="301 columns, and the limit is 300"):
        last_rows(",".join(f"f{n}" for n in range(301)) + "\n" + ",".join("1" * 301))


@pytest.mark.parametrize(
    ("form", "later", "unread"),
    [
        ("psql --csv", 'who,n\nann,125\nERROR\n"cy,3\nbob,40\n', ["ERROR", '"cy,3']),
        ("psql --csv", "n,who\nann,125\nbob,40\n", ["n,who"]),
        ("psql -A", "who|n\nann|125\nbob|40\n(3 rows)\n", ["(3 rows)"]),
        ("canonical", '{"who":\n[1]\n{}{}\n' + FORMS["canonical"], ['{"who":', "[1]", "{}{}"]),
        ("sqlite3 -json", FORMS["sqlite3 -json"] + '[{"n":\nx', ['[{"n":', "x"]),
    ],
)
def test_a_later_line_that_cannot_be_read_is_a_row_without_fields(form, later, unread):
    rows = last_rows(FORMS[form], later)

    assert [row for row in rows if row not in TOTALS] == unread
    assert len(rows) == len(TOTALS) + len(unread)


@pytest.fixture
def table(tmp_path):
    return Table(tmp_path / "dump", AppFormats(inputs={"in": InputFormat()}), SAMPLE_RUN)


def test_a_single_line_is_refused_at_the_end_of_the_control(table):
    table.take_dump(b"{ n: 1 }\n")

    with pytest.raises(UsageError, match="not JSON"):
        table.keep()


@pytest.mark.parametrize("control", [b"", b'{"n": 1}\n'])
def test_no_dump_is_refused_after_the_control(table, tmp_path, control):
    table.take_dump(control)
    table.keep()

    table.take_dump(b"{ n: 1 }\n{ n: 2 }\n")
    table.keep()

    assert pq.read_table(tmp_path / "dump")["value"].to_pylist()[-2:] == [b"{ n: 1 }", b"{ n: 2 }"]


PIECES = [
    *'\t\n\r ,;|"\\{}[]:-a1\ufeff\x0c²',
    "\n",
    "\n",
    "NULL",
    "(1 row)",
    '{"a":1}',
    "1e999",
    "inf",
]


@given(st.lists(st.lists(st.sampled_from(PIECES)).map("".join), min_size=2, max_size=2))
def test_any_dump_is_read_or_refused_and_a_later_one_is_never_refused(dumps):
    reader = DumpReader()
    with suppress(UsageError):
        reader.read(dumps[0].encode())
    with suppress(UsageError):
        reader.settle()

    rows = reader.read(dumps[1].encode())

    assert all(isinstance(json.loads(text), dict) for text, row in rows if isinstance(row, dict))
