"""A producer or an observer continues the history of one that was killed."""

import pytest

from harness.core.contract import Contract
from harness.core.wait import wait_until
from harness.history.seal import seal
from tests.clients.mock_kafka import PARTITIONS, TOPIC, mock_run
from workloads.app import App
from workloads.send_poll import SendPoll

(PRODUCER,) = SendPoll(
    partitions=PARTITIONS, producers=1, consumers=0, subscribers=0, rate_per_s=500
).clients(Contract())
OBSERVER = App(app="./relay", app_input="in", app_output=TOPIC).clients(Contract())[-1]


@pytest.fixture
def run(tmp_path):
    with mock_run(tmp_path) as made:
        yield made


def kill(run, client, spec):
    """Leave an unfinished frame behind, as a kill during a write does."""
    client.process.kill()
    client.process.wait()
    history = run.folder / "history" / "raw" / f"{spec.process}.frames"
    history.write_bytes(history.read_bytes() + history.read_bytes()[:30])


def test_a_producer_continues_after_the_values_that_it_may_have_sent(run):
    first = run.start(PRODUCER)
    first.await_total("ok", 100)
    kill(run, first, PRODUCER)

    second = run.start(PRODUCER, resumes=True)
    second.await_total("ok", 100)

    assert second.stop() == 0
    seal(run.folder)
    sends = run.rows("send")
    assert sorted(row["op"] for row in sends) == list(range(len(sends)))
    assert sum(row["type"] == "ok" for row in sends) >= 200
    assert "crash" not in {row["f"] for row in run.rows("event")}


def test_an_observer_records_each_output_once_and_reports_its_positions(run):
    producer, first = run.start(PRODUCER), run.start(OBSERVER)
    first.await_total("polled", 100)
    kill(run, first, OBSERVER)
    second = run.start(OBSERVER, resumes=True)
    second.await_total("polled", 100)
    assert producer.stop() == 0
    count = producer.progress()[-2]["ok"]

    def has_read_all():
        return sum(offset for *_, offset in second.progress()[-1]["positions"]) == count

    wait_until(has_read_all, timeout_s=120, what="the observer to reach the end")

    assert second.stop() == 0
    seal(run.folder)
    places = [(row["partition"], row["offset"]) for row in run.rows("output")]
    assert len(places) == len(set(places)) == count
