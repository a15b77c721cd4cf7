"""Nightly campaigns on real clusters: their control, and their end by a signal."""

import json
import os
import signal
import subprocess
import sys
from pathlib import Path

import pyarrow.compute as pc
import pyarrow.dataset as ds
import pytest

from tests.suites.recorded import lost_records

pytestmark = [pytest.mark.docker, pytest.mark.nightly]


def test_a_night_begins_with_the_control_and_finds_every_lost_record(tmp_path: Path) -> None:
    night = subprocess.run(
        [
            sys.executable,
            "-m",
            "kafka_chaos.cli.main",
            "nightly",
            "--budget",
            "1s",
            "--json",
            "--keep",
            "all",
            "--store",
            str(tmp_path),
        ],
        capture_output=True,
        text=True,
        timeout=1500,
        check=False,
        env={**os.environ, "CI": "1"},
    )

    assert night.returncode == 3, night.stderr  # the control alone is UNKNOWN
    document = json.loads(night.stdout)
    (run,) = document["runs"]
    assert (run["scenario"], run["verdict"]) == ("leader_cut_and_kill", "VALID")
    lost = set(lost_records(tmp_path / run["run"]))
    assert len(lost) > 100
    assert run["anomalies"]["lost-write"] == len(lost)
    found = ds.dataset(tmp_path / run["run"] / "anomalies").to_table()
    named = found.filter(pc.equal(found["anomaly"], "lost-write"))["value"].to_pylist()
    assert set(named) == lost
    (folder,) = tmp_path.glob("*-nightly-*")
    assert {path.name for path in folder.iterdir()} >= {"summary.json", "summary.md", "junit.xml"}


def test_sigterm_during_the_first_run_of_the_matrix_gives_a_stopped_night(tmp_path: Path) -> None:
    (tmp_path / "night.yaml").write_text("faults: broker_kill\nduration: 5m\n")
    store = tmp_path / "runs"
    with subprocess.Popen(
        [
            sys.executable,
            "-m",
            "kafka_chaos.cli.main",
            "nightly",
            str(tmp_path / "night.yaml"),
            "--budget",
            "1h",
            "--store",
            str(store),
        ],
        stderr=subprocess.PIPE,
        text=True,
        env={**os.environ, "CI": "1"},
    ) as night:
        try:
            for awaited in ("run 2: ", "injecting faults"):
                assert any(awaited in line for line in night.stderr), awaited
        finally:
            night.send_signal(signal.SIGTERM)
            console = night.stderr.read()

    assert night.returncode == 130, console
    (folder,) = store.glob("*-nightly-*")
    document = json.loads((folder / "summary.json").read_text())
    assert (document["verdict"], document["state"]) == ("UNKNOWN", "stopped")
    control, stopped = document["runs"]
    assert (control["stopped"], stopped["stopped"]) == (False, True)
    verdict = json.loads((store / stopped["run"] / "verdict.json").read_text())
    assert verdict["verdict"] == "UNKNOWN"
    assert verdict["counts"]["acked"] > 0
    for path in (folder / "summary.md", folder / "junit.xml", store / "index.html"):
        assert "The campaign was stopped" in path.read_text()
