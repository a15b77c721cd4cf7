"""A column of a dump has no declared type, so later text is right or wrong by the query."""

import pytest

from harness.core.app.model import DUMP
from harness.core.app.queries import Queries
from tests.spark.result_runs import queries_on
from tests.tiers import in_gate
from verifiers.spark.session import tuned


@pytest.mark.parametrize(
    ("column", "inputs", "dumped", "is_right"),
    in_gate(
        2,
        [
            ("v", ["11", "007"], ["11", "007"], True),
            ("v", ["11", "007"], ["11", "7"], False),
            ("v", [11, None], ["11", "ERROR"], False),
            ("sum(v)", [11], ["11", "n/a"], False),
        ],
    ),
)
def test_a_column_that_had_only_digits_in_the_control(
    spark, tmp_path, column, inputs, dumped, is_right
):
    queries = Queries(expect=f"SELECT {column} FROM orders", actual=f"SELECT {column} FROM dump")
    states = [
        {"orders": [{"v": each} for each in sent], DUMP: [{"v": each} for each in stored]}
        for sent, stored in ((inputs[:1], [11]), (inputs, dumped))
    ]
    own, (control, later) = queries_on(spark, tmp_path, queries, *states)

    with tuned(own.spark, rows=1):
        assert own.compare(control).differences.isEmpty()
        assert own.compare(later, control).differences.isEmpty() == is_right
