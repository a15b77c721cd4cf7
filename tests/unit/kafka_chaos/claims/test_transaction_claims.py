"""The expectations of the claims about transactions, on synthetic run folders."""

import pyarrow as pa
import pyarrow.parquet as pq
import pytest

from harness.journals.claim import Outcome
from kafka_chaos.claims.txn_atomic_read_committed import only_the_control_reads_aborted
from kafka_chaos.lab.claim import CLAIMS
from kafka_chaos.lab.transactions import reads_committed
from tests.unit.lab_fixture import anomaly, batch, recorded_run

CONFIRMED, REFUTED, UNKNOWN = Outcome.CONFIRMED, Outcome.REFUTED, Outcome.UNKNOWN


def aborted(name, first):
    return batch(name, first, 0, fail=[[first, 2]])


def run_that_read(folder, values, **more):
    run = recorded_run(folder, checkers=["G1a"], **more)
    (folder / "history" / "final").mkdir()
    table = pa.table({"value": pa.array(values, pa.int64())})
    pq.write_table(table, folder / "history" / "final" / "0.parquet")
    return run


@pytest.mark.parametrize(
    ("read", "complete", "outcome"),
    [([0, 1], True, CONFIRMED), ([0], True, REFUTED), ([0], False, UNKNOWN)],
)
def test_a_committed_transaction_must_be_read_in_full(tmp_path, read, complete, outcome):
    run = run_that_read(tmp_path, read, lines=[batch("x", 0, 2)], complete=complete)

    assert reads_committed("x")(run).outcome is outcome
    assert reads_committed("x", "not run")(run).outcome is UNKNOWN


@pytest.mark.parametrize(
    ("read", "outcome"),
    [([0, 1, 10], CONFIRMED), ([0, 1], REFUTED), ([0, 1, 10, 20], REFUTED)],
    ids=["librdkafka only", "neither", "both"],
)
def test_the_late_end_txn_must_show_with_librdkafka_and_not_with_java(tmp_path, read, outcome):
    lines = [
        batch("committed by Java", 0, 2),
        aborted("aborted by librdkafka", 10),
        aborted("aborted by Java", 20),
    ]
    run = run_that_read(
        tmp_path, read, lines=lines, anomalies=[anomaly("G1a", v) for v in read[2:]]
    )

    assert CLAIMS["kafka17754-delayed-endtxn"]().expectation("4.4.0").test(run).outcome is outcome


@pytest.mark.parametrize(
    ("kinds", "outcome"),
    [
        (["read_uncommitted"], CONFIRMED),
        (["read_uncommitted", "read_committed"], REFUTED),
        ([], UNKNOWN),
    ],
)
def test_the_control_must_read_aborted_records(tmp_path, kinds, outcome):
    rows = [anomaly("G1a", 1) | {"kind": kind} for kind in kinds]
    run = recorded_run(tmp_path, lines=[], anomalies=rows)

    assert only_the_control_reads_aborted()(run).outcome is outcome
