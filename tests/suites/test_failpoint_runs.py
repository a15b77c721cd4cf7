"""Whole runs with failpoints, and their verdicts."""

import json
import subprocess
import sys

import pytest

import kafka_chaos
from tests.suites.verdicts import AFTER_LEADER_CHANGE, assert_nothing_new
from tests.unit.faults.test_failpoint_plans import documented

pytestmark = [pytest.mark.docker, pytest.mark.nightly]


def test_every_point_that_the_seed_chooses_is_confirmed(tmp_path):
    result = kafka_chaos.run(
        seed=1, store=tmp_path, faults=("crash_at", "pause_at"), duration_s=120
    )

    assert_nothing_new(result.run_dir.path, defects=AFTER_LEADER_CHANGE)
    assert {fault.name for fault in result.report.faults} == {"crash_at", "pause_at"}


def test_io_errors_a_power_loss_and_a_custom_point_leave_a_run_valid(tmp_path):
    (tmp_path / "points.yaml").write_text(documented("points.yaml"))
    faults = (
        "io_error_at",
        "crash_at(leader_after_append, power_loss=on)",
        f"pause_at(before_isr_shrink, file={tmp_path}/points.yaml)",
    )

    result = kafka_chaos.run(seed=1, store=tmp_path, faults=faults, duration_s=40, hold_s=(4, 5))

    assert_nothing_new(result.run_dir.path, defects=AFTER_LEADER_CHANGE)
    assert {fault.name for fault in result.report.faults} == {"io_error_at", "crash_at", "pause_at"}


@pytest.mark.parametrize(("kafka", "loses"), [("0.10.2.2", True), ("0.11.0.3", False)])
def test_the_documented_scenario_loses_records_only_before_kip_101(tmp_path, kafka, loses):
    (tmp_path / "kip101.yaml").write_text(documented("kip101.yaml"))

    command = [sys.executable, "-m", "kafka_chaos", "run", "kip101.yaml", "--kafka", kafka]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False)

    assert done.returncode == int(loses), done.stderr
    verdict = json.loads((tmp_path / "runs/latest/verdict.json").read_text())
    assert ("lost-write" in verdict["anomalies"]) is loses


@pytest.mark.parametrize("kafka", ["3.5.1", "4.4.0"])
def test_thread_delays_continue_in_restarted_brokers(tmp_path, kafka):
    result = kafka_chaos.run(
        seed=1,
        store=tmp_path,
        cluster={"kafka": kafka},
        faults=("broker_kill", "thread_delay"),
        duration_s=40,
    )

    assert_nothing_new(result.run_dir.path, defects=AFTER_LEADER_CHANGE)
    details = result.report.faults[0].evidence["heal"]["details"]
    assert details["jvms"] > 3
    kinds = {point.rpartition(":")[2] for point in details["point_hits"]}
    assert kinds >= {"lock", "unlocked", "handoff", "write", "file"}
