"""The report's history of the record behind a violation."""

import pyarrow as pa
import pyarrow.parquet as pq
import pytest

from harness.core.op import value_of
from harness.history.seal import SCHEMAS
from tests.unit import report_fixture as fixture
from verifiers.report import write_report
from verifiers.report.record_history import record_history
from verifiers.report.record_reading import read_record


def write(folder, dataset, *rows):
    path = folder / "history" / dataset
    path.mkdir(parents=True, exist_ok=True)
    pq.write_table(pa.Table.from_pylist(list(rows), SCHEMAS[dataset]), path / "1.parquet")


@pytest.fixture
def run(tmp_path):
    """A run whose first violation has a history: its record was replaced at that offset."""
    record = read_record(fixture.invalid(tmp_path))
    example = record.report.anomalies["lost-write"].examples[0]
    place = {"topic": example.topic, "partition": example.partition, "offset": example.offset}
    read = {**place, "op": 4, "position": 0}
    write(
        tmp_path,
        "send",
        {
            **place,
            "process": 1,
            "op": 0,
            "type": "ok",
            "value": example.value,
            "invoke_ns": fixture.ns(1),
            "complete_ns": fixture.ns(2),
        },
    )
    write(
        tmp_path,
        "poll",
        {**read, "process": 200, "value": example.value, "time_ns": fixture.ns(3)},
        {**read, "process": 200, "value": 5, "time_ns": fixture.ns(3), "offset": 10**9},
    )
    write(
        tmp_path,
        "final",
        {**read, "process": 300, "value": value_of(2, 7), "time_ns": fixture.ns(9)},
    )
    event = {**place, "process": 200, "op": 4}
    write(
        tmp_path,
        "event",
        {**event, "f": "acknowledge", "detail": "accept", "time_ns": fixture.ns(4)},
        {**event, "f": "acknowledged", "detail": "ok", "offset": None, "time_ns": fixture.ns(5)},
        {**event, "f": "acknowledged", "detail": "ok", "offset": None, "time_ns": 1, "op": 3},
        {**event, "f": "committed", "time_ns": fixture.ns(6)},
    )
    return record, example


def test_the_history_has_only_that_offset_and_value_in_time_order(run):
    rows = record_history(*run)

    assert [(row.at_s, row.process, row.what.split()[0]) for row in rows] == [
        (1, 1, "sends"),
        (2, 1, "the"),
        (3, 200, "polls"),
        (4, 200, "acknowledges"),
        (5, 200, "gets"),
        (9, 300, "the"),
    ]
    assert rows[-1].what.startswith("the final read has P2:7 at ")


def test_the_report_shows_it_with_the_anomaly(run, tmp_path):
    write_report(tmp_path)

    assert "acknowledges it: accept" in (tmp_path / "report.html").read_text()


def test_a_damaged_history_is_left_out(run, tmp_path):
    (tmp_path / "history" / "poll" / "1.parquet").write_bytes(b"damaged")

    assert record_history(*run) == []
