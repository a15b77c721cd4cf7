"""Failures that patched brokers report about themselves, and a disk fault that explains one."""

import json
import subprocess
from pathlib import Path

import pytest

from harness.journals.run_dir import RunDir
from harness.journals.verdict import read_verdict
from tests.patches.build import build_patch
from tests.patches.edits import read_edits
from tests.suites.test_upgrade import RUN
from tests.suites.verdicts import assert_nothing_new, kinds_ruled

pytestmark = [pytest.mark.docker, pytest.mark.nightly]

PATCHES = Path(__file__).parents[1] / "patches" / "failures"


def verdict_of(folder, step, *flags, patch=None):
    if patch:
        edits = read_edits(PATCHES / patch)
        build_patch(edits.kafka, edits.edits, jar := folder / "patch.jar")
        flags += ("--kafka", edits.kafka, "--kafka-patch", str(jar))
    scenario = folder / "scenario.yaml"
    scenario.write_text(json.dumps({"brokers": 3, "duration": "20s", "steps": [step]}))
    command = [*RUN, str(scenario), "--store", str(folder / "runs"), *flags]
    done = subprocess.run(command, capture_output=True, text=True, timeout=900, check=False)
    assert (folder / "runs/latest/verdict.json").is_file(), done.stderr
    return read_verdict(RunDir(folder / "runs/latest"))


def test_failures_are_found_although_a_kill_has_ended_some_of_them(tmp_path):
    kill = {"at": "10s", "fault": "broker_kill", "target": "id(1)", "hold": "3s"}
    flags = ("--broker-config", "offsets.topic.num.partitions=10")

    report = verdict_of(tmp_path, kill, *flags, "--workload", "consumer_group", patch="nodes.toml")

    assert kinds_ruled(report, "forbidden") >= {
        ("deadlock", "cycle"),
        ("deadlock", "blocked"),
        ("dead-thread", "stopped"),
        ("log-dir-offline", "failed"),
        ("coordinator-load-failed", "group"),
    }
    nodes = {each.kind: each.detail["node"] for each in report.anomalies["deadlock"].examples}
    assert nodes == {"cycle": "1", "blocked": "2"}
    (directory,) = report.anomalies["log-dir-offline"].examples
    assert directory.detail["exception"] == "java.io.IOException: seeded"
    assert "java.io.IOException" in [each.exception for each in report.broker_exceptions]


def test_voters_that_reject_every_vote_are_leaderless(tmp_path):
    pause = {"at": "3s", "fault": "broker_pause", "target": "controller", "hold": "6s"}

    report = verdict_of(tmp_path, pause, "--duration", "85s", patch="votes.toml")

    (interval,) = report.anomalies["quorum-leaderless"].examples
    assert (interval.detail["voters"], interval.detail["was_elected"]) == ("1,2,3", "true")


def test_a_failed_disk_explains_its_offline_directory(tmp_path):
    error = {"at": "3s", "fault": "disk_error", "target": "leader_of", "hold": "8s"}

    report = verdict_of(tmp_path, error, "--log-dirs", "2")

    assert_nothing_new(tmp_path / "runs/latest")
    (directory,) = report.anomalies["log-dir-offline"].examples
    assert directory.cause_code == "disk-failure"
