"""A shared local Spark session, and the frames of a synthetic history."""

from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any

import pytest
from pyspark.sql import SparkSession

from harness.core.contract import Contract
from harness.journals.final_read import FinalReadRange
from tests.spark.ops import TOPIC, Op, end, rows_of
from verifiers.facts.history.recorded import ANY_PARTITION, History
from verifiers.facts.history.transactions import aborted_reads, committed_reads
from verifiers.run_folder.folder import RunInput
from verifiers.run_folder.schema import ENDS_SCHEMA, HISTORY_SCHEMAS
from verifiers.run_folder.shared_job import JobRun
from verifiers.spark.session import open_session

SLOWEST_FIRST = (
    "test_stories.py",
    "test_self_test.py",
    "test_several.py",
    "test_verify.py",
    "test_op_reference.py",
    "test_op_plots.py",
    "test_op_metrics.py",
    "test_run_reference.py",
    "test_op_histories.py",
    "test_worse_runs.py",
)
"""Workers take files in this order, the others after: no long one is left to the end."""


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Mark all that lies in this folder, and put the slowest files first."""
    here = Path(__file__).parent
    for item in items:
        if here in item.path.parents:
            item.add_marker(pytest.mark.spark)
    ranks = {here / name: rank for rank, name in enumerate(SLOWEST_FIRST)}
    items.sort(key=lambda item: ranks.get(item.path, len(ranks)))


@pytest.fixture(scope="session")
def spark() -> Iterator[SparkSession]:
    """The session that `verify` finds as well."""
    session = open_session("local[2]")
    # Compiling a plan takes longer than running it on eight rows.
    session.conf.set("spark.sql.codegen.wholeStage", "false")
    session.conf.set("spark.sql.codegen.factoryMode", "NO_CODEGEN")
    # As for any short history that is judged.
    session.conf.set("spark.sql.adaptive.enabled", "false")
    session.conf.set("spark.sql.constraintPropagation.enabled", "false")
    session.conf.set("spark.sql.shuffle.partitions", "1")
    yield session
    session.stop()


@pytest.fixture(scope="session")
def gate_sample(tmp_path_factory):
    """The runs of test_worse_runs.py, which join the job of test_stories.py if there is one.

    Planning a job takes longer than verifying them.
    """
    # Imported here, since building the stories would slow down every other Spark test's start.
    from tests.spark.worse_plans import gate_plan
    from tests.spark.worse_runs import Sample

    return Sample.written(gate_plan(), tmp_path_factory.mktemp("worse"), seed=0)


def member_at(path: Path, *, high: int) -> JobRun:
    """Return a run of one partition that is verified alone."""
    read = FinalReadRange(topic=TOPIC, partition=0, low=0, high=high, reached=high, complete=True)
    return JobRun(run=RunInput(path=path, contract=Contract(), ends=(read,), origin_ns=0))


def to_history(
    spark: SparkSession,
    ops: Sequence[Op],
    *,
    ends: Sequence[dict[str, Any]] | None = None,
    subscribed: frozenset[int] = frozenset(),
    uncommitted: frozenset[int] = frozenset(),
) -> History:
    """Return the frames of some ops; every partition finally read to its end unless told."""
    recorded = {}
    for dataset, rows in rows_of(ops).items():
        schema = HISTORY_SCHEMAS[dataset]
        data = [tuple(row[name] for name in schema.names) for row in rows]
        recorded[dataset] = spark.createDataFrame(data, schema)
    given = [end(partition=p) for p in (0, 1)] if ends is None else ends
    names = ("topic", "partition", "low", "reached", "complete")
    reached = [tuple(e[name] for name in names) for e in given]
    reached.append((TOPIC, ANY_PARTITION, 0, 0, bool(given) and all(e["complete"] for e in given)))
    return History(
        sends=recorded["send"],
        txns=recorded["txn"],
        polls=committed_reads(recorded["poll"], recorded["send"], recorded["final"], uncommitted),
        final=recorded["final"],
        events=recorded["event"],
        ends=spark.createDataFrame(reached, ENDS_SCHEMA),
        aborted_reads=aborted_reads(recorded["poll"], recorded["send"], uncommitted),
        subscribed=subscribed,
        notified=subscribed,
    )
