"""Whole runs: what must hold holds, what must be lost is lost and found, to the last record."""

import json
import os
import signal
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

import pyarrow.compute as pc
import pyarrow.dataset as ds
import pytest

from kafka_chaos.campaigns.shared.single_run import RunResult
from tests.suites.recorded import lost_records
from tests.suites.verdicts import assert_nothing_new

pytestmark = [pytest.mark.docker, pytest.mark.nightly]

RunScenario = Callable[..., RunResult]


def torn_transactions(run_dir: Path) -> set[tuple[int, int]]:
    """Which transactions are there in part only, or although aborted: sets, no Spark."""
    final = ds.dataset(run_dir / "history" / "final").to_table(columns=["value"])
    there = set(final["value"].to_pylist())
    found: dict[tuple[int, int], set[bool]] = {}
    kinds: dict[tuple[int, int], str] = {}
    for row in ds.dataset(run_dir / "history" / "txn").to_table().to_pylist():
        kinds[row["process"], row["txn"]] = row["type"]
    for row in ds.dataset(run_dir / "history" / "send").to_table().to_pylist():
        if row["txn"] is None:
            continue
        key = (row["process"], row["txn"])
        # What the client refused is no part of a transaction that was committed without it.
        if row["type"] == kinds[key]:
            found.setdefault(key, set()).add(row["value"] in there)
    allowed = {"ok": ({True},), "fail": ({False},), "info": ({True}, {False})}
    return {key for key, parts in found.items() if parts not in allowed[kinds[key]]}


def summary(outcome: RunResult) -> str:
    report = json.loads((outcome.run_dir.path / "verdict.json").read_text())
    told = {name: report[name] for name in ("verdict", "reasons", "anomalies", "faults")}
    return json.dumps(told, indent=2)[:20_000]


def test_acks_all_survives_every_fault(run_scenario: RunScenario) -> None:
    outcome = run_scenario("mixed", duration_s=48)  # a slot for each fault

    verdict = json.loads((outcome.run_dir.path / "verdict.json").read_text())
    assert outcome.verdict is assert_nothing_new(outcome.run_dir.path)
    assert {fault["name"] for fault in verdict["faults"] if fault["proven"]} == {
        "broker_kill",
        "broker_pause",
        "gc_pause",
        "partition",
    }
    assert verdict["counts"]["acked"] > 10_000
    assert lost_records(outcome.run_dir.path) == {}


def test_acks_all_survives_the_faults_that_lose_records_with_acks_1(
    run_scenario: RunScenario,
) -> None:
    outcome = run_scenario("leader_cut_and_kill", contract={"acks": "all"})

    assert outcome.verdict is assert_nothing_new(outcome.run_dir.path)
    assert lost_records(outcome.run_dir.path) == {}


def test_transactions_are_whole_and_zombies_fenced(run_scenario: RunScenario) -> None:
    outcome = run_scenario(
        "mixed",
        workload_name="transactional",
        # Of the few transactions of a slow machine one at least has to be taken over; and a client
        # that waits for a coordinator that was replaced gives up sooner than after a minute.
        workload={"takeover_share": 0.3, "timeout_s": 20},
        faults=("broker_kill", "partition"),
        duration_s=32,
    )

    path = outcome.run_dir.path
    # A coordinator that was replaced may know another state of a transaction than its client.
    assert_nothing_new(path, undecided={("client-gave-up", "own"), ("client-gave-up", "state")})
    # Whatever a known defect has broken, the verifier has found all of it.
    found = ds.dataset(path / "anomalies").to_table().to_pylist()
    broken = [row for row in found if row["kind"] != "read_uncommitted"]
    lost = {row["value"] for row in broken if row["anomaly"] == "lost-write"}
    assert set(lost_records(path)) == lost, summary(outcome)
    values = {row["value"] for row in broken}
    sends = ds.dataset(path / "history" / "send").to_table().to_pylist()
    reported = {(send["process"], send["txn"]) for send in sends if send["value"] in values}
    assert torn_transactions(path) <= reported, summary(outcome)
    events = ds.dataset(path / "history" / "event").to_table().to_pylist()
    taken = {(row["process"], row["op"]) for row in events if row["f"] == "takeover"}
    fenced = {(row["process"], row["op"]) for row in events if row["f"] == "fenced"}
    assert taken
    assert fenced == taken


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
