"""Seeded bugs break each invariant on a real cluster, during the tours of a search."""

import json

import pytest

from tests.bench._seeded_bugs import SEEDED
from tests.patches import build
from tests.suites.commands import CLI, execute

pytestmark = [pytest.mark.docker, pytest.mark.nightly]


@pytest.mark.parametrize(
    ("name", "anomaly"),
    [
        ("commits-below-min-isr", "unsafe-high-watermark"),
        ("expand-before-catch-up", "incomplete-replica"),
        ("always-unclean", "unsafe-partition-change"),
        ("truncates-too-far", "committed-truncation"),
        ("cleans-uncommitted", "premature-removal"),
        ("delete-acked-early", "premature-removal"),
        ("vote-for-stale-log", "unsafe-quorum"),
        ("follower-forgets-sequences", "derived-state-divergence"),
    ],
)
def test_a_seeded_bug_breaks_its_invariant(tmp_path, name, anomaly):
    bug, jar = SEEDED[name], tmp_path / "bug.jar"
    build.main([str(bug.affected.edits), "--output", str(jar)])

    done = execute(
        *CLI,
        "search",
        "--workload",
        bug.workload,
        "--kafka",
        bug.affected.kafka,
        "--seed",
        "1",
        "--kafka-patch",
        jar,
        "--budget",
        "10m",
        "--stop-at",
        anomaly,
        "--store",
        tmp_path,
    )

    reports = [json.loads(file.read_text()) for file in tmp_path.glob("*/verdict.json")]
    assert done.returncode == 1, done.stderr
    assert any(anomaly in report["anomalies"] for report in reports)
