"""Broker logs in a time zone other than UTC, as a user's Compose file can set with TZ."""

import json
from datetime import UTC, datetime, timedelta
from types import SimpleNamespace

import pytest

from harness.journals.samples import ClockSample
from tests.unit.event_story import S, Story
from verifiers.facts.replicas.isr_changes import isr_changes_in
from verifiers.facts.replicas.truncations import read_truncations
from verifiers.facts.timeline.clock import BrokerClock
from verifiers.facts.timeline.elections import read_elections
from verifiers.facts.timeline.processes import _errors_before, _worst
from verifiers.report.log_lines import around

TRUNCATED = "INFO [Log partition=orders-0, dir=/d] Truncating to offset 7"

zones = pytest.mark.parametrize("hours", [0, 1, -8, 5.75])


def line(at_s, hours, text):
    local = datetime.fromtimestamp(at_s, UTC) + timedelta(hours=hours)
    return f"[{local:%Y-%m-%d %H:%M:%S},000] {text}\n"


def write_log(run, hours, text):
    """Write the log of a broker that started at 1 s and logged `text` at 20 s."""
    path = run / "cluster" / "broker-1" / "server.log"
    path.parent.mkdir(parents=True)
    path.write_text(line(1, hours, "INFO Kafka startTimeMs: 996") + line(20, hours, text))
    return path


@zones
def test_truncations(tmp_path, hours):
    (cut,) = read_truncations(write_log(tmp_path, hours, TRUNCATED), 1)

    assert cut.at_ms == 20_000


@zones
def test_isr_changes(tmp_path, hours):
    log = write_log(tmp_path, hours, "INFO [Partition t-0 broker=1] Shrinking ISR from 1,2 to 1")

    assert [change.at_ms for change in isr_changes_in(log.read_text())] == [20_000]


@zones
def test_lines_that_show_situations(tmp_path, hours):
    write_log(tmp_path, hours, "INFO Recovering unflushed segment 0")

    ((at_ns, _),) = Story(path=tmp_path).events().broker_lines["recovered"]

    assert at_ns / S == pytest.approx(20, abs=0.1)


@zones
def test_controller_elections(tmp_path, hours):
    write_log(tmp_path, hours, "INFO [Controller id=1] Epoch incremented to 2")

    (row,) = read_elections(tmp_path / "cluster", Story(path=tmp_path).events().timeline)

    assert row["at_utc"] == "1970-01-01 00:00:20.000"


@zones
def test_the_last_error_of_a_broker_that_exited(tmp_path, hours):
    log = write_log(tmp_path, hours, "FATAL No space left on device")
    clock = BrokerClock(readings=((20 * S, 0, 0),))

    said = _worst(_errors_before(log, clock, 21 * S, 22 * S, since_ns=0))

    assert "No space left on device" in said


@zones
def test_report_lines_around_a_fault(tmp_path, hours):
    write_log(tmp_path, hours, TRUNCATED)
    samples = [ClockSample(host_ns=0, asked_ns=0, answered_ns=0)]
    fault = SimpleNamespace(
        result=SimpleNamespace(id="1"), decided_s=19.0, injected_s=None, healed_s=None
    )

    (shown,) = around(tmp_path, samples, 0, [fault], [("orders", 0)])["1"]

    assert shown.at_s == 20


@zones
def test_a_log_without_a_start_time_is_compared_with_the_clock_samples(tmp_path, hours):
    log = write_log(tmp_path, hours, "")
    log.write_text(line(20, hours, TRUNCATED) + line(50, hours, "INFO The last line"))
    (tmp_path / "run.json").write_text(json.dumps({"cluster": {"compose": "compose.yaml"}}))
    samples = [
        {"sample": "clock", "host_ns": at_s * S, "asked_ns": 0, "answered_ns": 0}
        for at_s in (10, 140)
    ]
    (tmp_path / "samples.jsonl").write_text("".join(json.dumps(s) + "\n" for s in samples))

    assert read_truncations(log, 1)[0].at_ms == 20_000


def test_a_log_that_ends_long_before_the_run_is_still_utc(tmp_path):
    log = write_log(tmp_path, 0, "")
    log.write_text(line(20, 0, TRUNCATED))
    (tmp_path / "run.json").write_text(json.dumps({"cluster": {"compose": "compose.yaml"}}))
    samples = [
        {"sample": "clock", "host_ns": at_s * S, "asked_ns": 0, "answered_ns": 0}
        for at_s in (10, 3620)
    ]
    (tmp_path / "samples.jsonl").write_text("".join(json.dumps(s) + "\n" for s in samples))

    assert read_truncations(log, 1)[0].at_ms == 20_000
