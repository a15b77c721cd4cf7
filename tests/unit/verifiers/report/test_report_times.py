"""The report gives every time in seconds since the start of the load."""

import json
import re
from dataclasses import replace
from datetime import UTC, datetime

import pytest

from tests.unit import report_fixture as fixture
from verifiers.report import recovery_times, sentences, units
from verifiers.report.page import render
from verifiers.report.record_reading import read_record

LOAD_START = datetime(2026, 11, 21, 18, 6, 0, tzinfo=UTC)


@pytest.fixture
def record(tmp_path):
    timeline = {
        "faults": {"1": {"shrink_s": 11.372, "elect_s": 0.25, "recover_s": None}},
        "controllers": [{"node": 1, "at_utc": "2026-11-21 18:06:14.227", "epoch": 2}],
    }
    anomalies = {"lost-write": fixture.lost_write(1, permitted=True)}
    run = fixture.build(
        tmp_path, verdict=fixture.verdict_document(timeline=timeline, anomalies=anomalies)
    )
    at_ns = json.loads((run / "run.json").read_text())["origin_ns"] + 5 * 10**9
    host_ns = (int(LOAD_START.timestamp()) + 5) * 10**9
    sample = {"sample": "clock", "asked_ns": at_ns, "answered_ns": at_ns, "host_ns": host_ns}
    fixture.write_lines(run / "samples.jsonl", [sample])
    return read_record(run)


def test_recovery_times_are_a_table(record):
    table = render(record).partition('<table id="recovery-times">')[2].partition("</table>")[0]
    header, row = (
        re.findall(r"<t[hd](?: [^>]*)?>([^<]*)", row.replace("\u202f", " "))
        for row in table.split("<tr>")[1:]
    )
    fault = record.faults[0]
    assert dict(zip(header, row, strict=True)) == {
        "fault": f"1: {fault.title}",
        "injected at": f"{fault.injected_s:.3f} s",
        "healed at": f"{fault.healed_s:.3f} s",
        "time to leave the ISR": "11.4 s",
        "time to a new leader": "250 ms",
        "time to full ISRs": "—",
    }


def test_broker_timestamps_are_converted(record):
    assert recovery_times.notes(record) == ["Active controller: node 1 from 14.227\u202fs."]
    example = record.report.anomalies["lost-write"].examples[0]
    detail = {"cut_at_utc": "2026-11-21 18:06:23.300,2026-11-21 18:06:24.000"}
    text = sentences.facts(record, replace(example, detail=detail))
    assert text == "truncated at: 23.300\u202fs, 24.000\u202fs"


def test_details_separate_thousands_in_offsets_but_not_in_identifiers(record):
    example = record.report.anomalies["lost-write"].examples[0]
    detail = {"acked_offset": "6252", "held_by": "", "cut_to": "6000,6001", "producer_id": "1000"}
    assert sentences.facts(record, replace(example, detail=detail)) == (
        "acked offset: 6,252; truncated to offset: 6,000, 6,001; producer id: 1000"
    )


def test_a_timestamp_that_cannot_be_converted_is_kept(record):
    assert record.broker_time("soon") == "soon"
    unsampled = replace(record, broker_origin_ns=None)
    assert unsampled.broker_time("2026-11-21 18:06:23.300") == "2026-11-21 18:06:23.300 UTC"


def test_planned_times_count_from_the_load_and_not_from_the_fault_phase(record):
    (phase,) = [phase for phase in record.phases if phase.name == "faults"]
    page = render(replace(record, plan={"steps": [{"id": "1", "at_s": 1000.0}]}))
    assert phase.from_s > 0
    assert units.instant(phase.from_s + 1000) in page


def test_thousands_are_separated_by_commas():
    assert units.count(4602) == "4,602"
    assert units.counted(1234567, "record") == "1,234,567 records"
    assert units.instant(-4602.5) == "−4,602.500\u202fs"
