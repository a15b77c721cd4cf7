"""A dump that is read in bulk gives the same table as one that is read line by line."""

import json
from pathlib import Path
from tempfile import TemporaryDirectory

import pyarrow.parquet as pq
import pytest
from hypothesis import given
from hypothesis import strategies as st

from harness.app_records.dumps import DumpReader
from harness.app_records.templates import SAMPLE_RUN, id_as
from harness.core.app.formats import AppFormats, InputFormat
from harness.core.app.model import id_of, uuid_of
from harness.core.errors import UsageError
from harness.run.app.tables import Table
from tests.unit.harness.app_records.test_dumps import FORMS, PIECES, REFUSED

ID, UUID = id_of(SAMPLE_RUN, 7), uuid_of(SAMPLE_RUN, 8)
IDS = [
    ID,
    ID.upper(),
    f"{ID} {ID}",
    f"{ID} {UUID}",
    UUID,
    UUID.replace("-", ""),
    id_of("f" * 16, 7),
    id_as("number", SAMPLE_RUN, 9, 1),
]
CELLS = [
    "",
    " ",
    "1",
    "-0",
    "007",
    "2.50",
    "1e5",
    "NaN",
    "9" * 19,
    "9" * 40,
    "ann",
    "NULL",
    "\\N",
    "é",
    '"a,b"',
    '"a\nb"',
    '"',
    "a\\tb",
    "a\r",
    "\x7f",
    "true",
    *IDS,
]
VALUES = st.recursive(
    st.sampled_from([None, True, 1, -0.0, 2.5, 1e300, 2**63, "", "é\n\ud800", *IDS]),
    lambda inner: (
        st.lists(inner, max_size=2)
        | st.dictionaries(st.sampled_from(["a", "b", "$numberLong"]), inner, max_size=2)
    ),
    max_leaves=4,
)
JSON_LINES = st.dictionaries(st.sampled_from("abé"), VALUES).map(json.dumps) | st.sampled_from(
    ['{"a":1,"a":2}', '{"a": 1} x', '\t{"a": 1}', '{"a": 1}\x0c', "\x0c", "", '{"a": 01}', "[]"]
)


def table_of(dumps, record, bulk_bytes):
    with TemporaryDirectory() as folder:
        file, formats = Path(folder, "dump"), AppFormats(inputs={"in": InputFormat(record=record)})
        table, cuts = Table(file, formats, SAMPLE_RUN), []
        table.bulk_bytes = bulk_bytes
        try:
            for dump in dumps:
                table.take_dump(dump.encode())
                table.keep()
                cut = table.cut()
                cuts.append((cut.rows, cut.ends, cut.fields, bool(cut.without_fields)))
        except UsageError as error:
            return str(error)
        return cuts, pq.read_table(file).to_pylist()


def assert_same(*dumps, record="{id}"):
    assert table_of(dumps, record, 0) == table_of(dumps, record, 10**9)


@pytest.mark.parametrize("dump", [*FORMS.values(), *(each[0] for each in REFUSED.values())])
def test_each_known_form(dump):
    assert_same(dump, dump)


@pytest.mark.parametrize("form", ["psql -A", "psql --csv", "mysql", "psql -t, to_jsonb"])
def test_the_usual_forms_are_read_in_bulk(form):
    bulk = DumpReader().read_bulk(FORMS[form].encode())

    assert [json.loads(each)["n"] for each in bulk.values.to_pylist()] == [125, 40]


@given(
    st.sampled_from(",\t|"),
    st.sampled_from(["{id}", "{uuid}", "{number}"]),
    st.lists(st.lists(st.lists(st.sampled_from(CELLS), min_size=2, max_size=3)), max_size=2),
)
def test_any_cells(separator, record, dumps):
    first = [["who", "n"], ["ann", "1"], ["bob", "2"]]
    texts = (
        "".join(f"{separator.join(row)}\n" for row in [*first, *rows]) for rows in [[], *dumps]
    )

    assert_same(*texts, record=record)


@given(st.sampled_from(["{id}", "{uuid}", "{number}"]), st.lists(st.lists(JSON_LINES), max_size=2))
def test_any_json_lines(record, dumps):
    assert_same(*("\n".join(['{"a": 1}', '{"a": 2}', *own]) for own in [[], *dumps]), record=record)


@given(st.lists(st.lists(st.sampled_from(PIECES)).map("".join), min_size=1, max_size=2))
def test_any_text(dumps):
    assert_same(*dumps)
