"""The typed records of a run folder's files."""

import json
import re

import pytest

from harness.core.errors import HistoryUnreadable
from harness.journals.members import MEMBERS, MoveMade
from harness.journals.records import as_json
from harness.journals.samples import SAMPLES, ClockSample, WatermarkSample
from harness.journals.timeline import PolledState
from tests.documented import ROOT

CLOCK = ClockSample(asked_ns=1, answered_ns=2, host_ns=3)
STATE = {"time_ns": 1, "topic": "t", "partition": 0, "leader": None, "isr": [1], "replicas": [1]}


def test_appended_records_are_read_back_unchanged(tmp_path):
    mark = WatermarkSample(asked_ns=1, answered_ns=2, topic="t", partition=0, offset=7)

    SAMPLES.append(tmp_path, [CLOCK, mark])

    assert SAMPLES.read(tmp_path) == [CLOCK, mark]
    assert json.loads((tmp_path / "samples.jsonl").read_text().splitlines()[1]) == {
        "sample": "high-watermark",
        "asked_ns": 1,
        "answered_ns": 2,
        "topic": "t",
        "partition": 0,
        "offset": 7,
        "leader_epoch": None,
    }


def test_an_optional_key_is_written_only_with_the_key_that_it_belongs_to():
    versioned = {"version": 0, "leader_epoch": 2, "asked_ns": 1, "held_ns": None}

    assert as_json(PolledState(**STATE)) == STATE
    assert as_json(PolledState(**STATE, **versioned)) == STATE | versioned
    assert as_json(MoveMade(id="m1", time_ns=1)).keys() == {"event", "id", "time_ns"}
    assert as_json(MoveMade(id="m1", time_ns=1, exit=-9))["hand"] is None


def test_a_line_of_an_unknown_kind_is_skipped():
    assert MEMBERS.parse([{"event": "of a later release", "time_ns": 1}]) == []


@pytest.mark.parametrize("bad", ['{"sample": "clock", "host_ns": "x"}', "{}", "[1]", "{"])
def test_a_bad_line_stops_the_verifier_and_is_counted_by_the_report(tmp_path, bad):
    good = json.dumps(as_json(CLOCK))
    (tmp_path / "samples.jsonl").write_text(f"{good}\n{bad}\n{good}\n")
    problems = []

    with pytest.raises(HistoryUnreadable, match=r"samples\.jsonl, line 2 is not"):
        SAMPLES.read(tmp_path)
    assert SAMPLES.salvage(tmp_path, problems) == [CLOCK, CLOCK]
    assert problems == ["samples.jsonl: 1 unreadable line was skipped."]


def test_only_the_journals_read_a_run_folders_lines_as_objects():
    untyped = re.compile(r'\.lines\("|\.meta\(\)(\[|\.get)')
    packages = ("harness", "verifiers", "faults", "workloads", "kafka_chaos")

    readers = [
        str(file.relative_to(ROOT))
        for package in packages
        for file in (ROOT / package).rglob("*.py")
        if file.parent.name != "journals" and untyped.search(file.read_text())
    ]

    assert readers == []
