"""A run folder is parsed once, and a damaged one is named without affecting other folders."""

import json
import re

import pytest
from typer.testing import CliRunner

from harness.core.errors import HistoryUnreadable
from harness.core.verdict import Verdict
from harness.journals.run_dir import RunDir
from harness.journals.verdict import read_verdict
from kafka_chaos.campaigns.nightly.run_log import NightLog
from kafka_chaos.campaigns.shared import single_run
from kafka_chaos.campaigns.shared.scenario_result import stored_result
from kafka_chaos.cli.main import app
from tests.stored_runs import NAMES, unpack
from verifiers.report import write_report
from verifiers.run_folder.first_layout import is_first_layout
from verifiers.run_folder.folder import read_run


@pytest.mark.parametrize("name", NAMES)
def test_the_parsed_faults_are_those_of_the_stored_verdict(tmp_path, name):
    folder = unpack(name, tmp_path)
    keys = ("id", "name", "victims", "injected_at_s", "healed_at_s", "proven", "evidence")

    def values(faults):
        return [[getattr(fault, key) for key in keys] for fault in faults]

    run = read_run(folder)

    assert values(run.faults) == values(read_verdict(RunDir(folder)).faults) != []
    assert is_first_layout(run.info) is name.startswith("e9631b5")


@pytest.mark.parametrize(
    "changes",
    [{"topics": 5}, {"phases": [{"name": "start"}]}, {"cluster": {"brokers": "many"}}],
)
def test_an_invalid_key_stops_the_verifier_but_not_the_report(tmp_path, changes):
    folder = unpack("85ad0a0-invalid", tmp_path)
    RunDir(folder).update(**changes)
    (key,) = changes

    with pytest.raises(HistoryUnreadable, match=rf"run\.json does not say what was run \({key}"):
        read_run(folder)
    write_report(folder)

    assert re.search(rf"run\.json: .?{key}.? is invalid", (folder / "report.html").read_text())


def test_an_invalid_fault_event_stops_the_verifier_but_not_the_report(tmp_path):
    folder = unpack("85ad0a0-invalid", tmp_path)
    journal = folder / "faults.jsonl"
    event = {"id": "9", "event": "decided", "time_ns": 1, "victims": 3}
    journal.write_text(f"{json.dumps(event)}\n{journal.read_text()}")

    with pytest.raises(HistoryUnreadable, match=r"faults\.jsonl, line 1 .*victims"):
        read_run(folder)

    assert "INVALID" in write_report(folder)[0]


def test_index_opens_the_stored_runs(tmp_path):
    folders = [unpack(name, tmp_path) for name in NAMES]
    for night, folder in enumerate(folders, start=1):
        log = NightLog(tmp_path, f"2026120{night}T000000")
        log.add([stored_result(RunDir.open(folder))])
        log.close()

    result = CliRunner().invoke(app, ["index", "--store", str(tmp_path)])

    assert result.exit_code == 0, result.output
    page = (tmp_path / "index.html").read_text()
    assert all(f"2026120{night}T000000" in page for night in range(1, len(NAMES) + 1))
    assert "lost-write" in page
    assert f"{folders[2].name}/report.html" in page


def test_an_unwritable_result_does_not_abort_the_batch(tmp_path, monkeypatch):
    runs = [RunDir.open(unpack(name, tmp_path)) for name in NAMES[:3]]
    verdicts = [read_verdict(run) for run in runs]
    monkeypatch.setattr(single_run, "verify_all", lambda *_, **__: verdicts)
    for run, name in ((runs[0], "verdict.json"), (runs[2], "report.html")):
        (run.path / name).unlink()
        (run.path / name).mkdir()

    no_verdict, complete, no_report = single_run.verify_and_report_all(runs)

    assert isinstance(no_verdict, HistoryUnreadable)
    assert str(runs[0].path) in str(no_verdict)
    assert complete.verdict is Verdict.VALID
    assert no_report.verdict is Verdict.INVALID
    assert "report" in no_report.summary[-1]
    assert str(runs[2].path) in no_report.summary[-1]
