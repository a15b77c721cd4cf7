"""The process that compares results during a run, with large records and with too little memory."""

from contextlib import closing

import pytest

from harness.core.app.model import AppSpec
from harness.core.app.queries import Queries
from harness.journals.comparison import Request
from harness.run.app.comparer import Comparer
from tests.spark.result_runs import write_tables

pytestmark = pytest.mark.nightly


def compared(folder, expect, outputs):
    queries = Queries(expect=expect, actual="SELECT n FROM invoices")
    spec = AppSpec(input="orders", outputs=("invoices",), partitions=1, queries=queries)
    tables = {"orders": [{"n": n} for n in range(1_000)], "invoices": outputs}
    (cuts,) = write_tables(folder, spec, tables)
    with closing(Comparer()) as comparer:
        return comparer.compare(Request(folder=str(folder), spec=spec, compared=cuts))


def test_one_missing_output_among_large_ones_is_found(tmp_path):
    outputs = ({"n": n, "pdf": "x" * 900_000} for n in range(1, 1_000))

    response = compared(tmp_path, "SELECT n FROM orders", outputs)

    assert (response.error, response.count, response.expected) == ("", 1, 1_000)


def test_a_query_that_exhausts_the_heap_is_the_users_error(tmp_path):
    query = "SELECT size(collect_list(repeat(string(n), 2000000))) AS n FROM orders"

    assert "memory" in compared(tmp_path, query, [{"n": 1}]).error
