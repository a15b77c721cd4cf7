"""The chart of hits, and the hit that the report names next to an anomaly."""

import pytest

from harness.core.hit import Hit, hit_details
from harness.journals.verdict import ViolationExample
from tests.unit import report_fixture as fixture
from verifiers.report import write_report
from verifiers.report.hits import hits_chart, preceding_hit
from verifiers.report.record_reading import read_record
from verifiers.report.svg import TimeAxis

AXIS = TimeAxis(from_s=0.0, to_s=56.0)


def held(at_s, client, node=2):
    what = f"held EndTxn request of {client}"
    return Hit(node=node, at_ns=fixture.ns(at_s), what=what, details={"client_id": client})


def run_with(folder, *hits):
    """Return a run in which process 17 lost a record at 18.3 s."""
    events = fixture.fault_events("1", "request_hold", [1, 2], 6, 20, details=hit_details(hits))
    fixture.write_lines(fixture.invalid(folder) / "faults.jsonl", events)
    return folder


@pytest.mark.parametrize(
    ("hits", "named"),
    [
        ([held(17, "transactor-17"), held(18, "transactor-3")], "transactor-17"),
        ([held(17, "transactor-2"), held(18, "transactor-3")], "transactor-3"),
        ([held(19, "transactor-17")], None),
        ([held(-15, "transactor-17")], None),
    ],
)
def test_an_anomaly_names_the_last_hit_before_it_preferring_its_client(tmp_path, hits, named):
    console = "\n".join(write_report(run_with(tmp_path, *hits)))

    phrase = f"after the held EndTxn request of {named} on node 2" if named else "after the held"
    assert (phrase in console) is bool(named)
    assert (phrase in (tmp_path / "report.html").read_text()) is bool(named)


def test_a_send_that_stalled_names_the_hit_at_its_start(tmp_path):
    record = read_record(run_with(tmp_path, held(7, "a")))
    example = ViolationExample(time_ns=fixture.ns(67), detail={"invoke_ns": str(fixture.ns(6))})

    assert preceding_hit(record, example).endswith("after the held EndTxn request of a on node 2")


def test_each_hit_is_a_mark_in_the_row_of_its_node(tmp_path):
    record = read_record(run_with(tmp_path, held(7, "<b>"), held(8, "a"), held(9, "b", node=1)))

    chart = hits_chart(record, AXIS).markup(AXIS)

    assert (chart.count('"hit b1"'), chart.count('"hit b2"')) == (1, 2)
    assert "held EndTxn request of &lt;b&gt; on node 2" in chart


def test_thousands_of_hits_keep_the_chart_small(tmp_path):
    record = read_record(run_with(tmp_path, *(held(6 + n / 400, "a") for n in range(5000))))

    assert len(hits_chart(record, AXIS).markup(AXIS)) < 100_000


def test_a_run_without_hits_has_no_chart(tmp_path):
    assert hits_chart(read_record(fixture.valid(tmp_path)), AXIS) is None
