"""Failures that patched brokers report about themselves."""

import json
from pathlib import Path

from tests.experiments.row import Experiment
from tests.experiments.stand_ins import patch_stand_in
from tests.patches.build import build_patch
from tests.patches.edits import read_edits
from tests.suites.verdicts import kinds_ruled

PATCHES = Path(__file__).parents[1] / "patches" / "failures"


def patched(edits_file, step, flags, *, expects):
    """Return a row of one step, on brokers with the edits of a file."""
    edits = read_edits(PATCHES / edits_file)
    return Experiment(
        flags=f"scenario.yaml --kafka {edits.kafka} --kafka-patch patch.jar --brokers 3 "
        f"--rate 200 --seed 1 {flags}",
        files={"scenario.yaml": json.dumps({"steps": [step]}), "patch.jar": patch_stand_in()},
        prepare=lambda folder: build_patch(edits.kafka, edits.edits, folder / "patch.jar"),
        expects=expects,
        is_alone=True,
    )


def finds_every_seeded_failure(outcome):
    report = outcome.report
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


def finds_a_leaderless_quorum(outcome):
    (interval,) = outcome.report.anomalies["quorum-leaderless"].examples
    assert (interval.detail["voters"], interval.detail["was_elected"]) == ("1,2,3", "true")


EXPERIMENTS = {
    "failures are found although a kill has ended some of them": patched(
        "nodes.toml",
        {"at": "10s", "fault": "broker_kill", "target": "id(1)", "hold": "3s"},
        "--workload consumer_group --broker-config offsets.topic.num.partitions=10 --duration 20s",
        expects=finds_every_seeded_failure,
    ),
    "voters that reject every vote are leaderless": patched(
        "votes.toml",
        {"at": "3s", "fault": "broker_pause", "target": "controller", "hold": "6s"},
        "--duration 85s",
        expects=finds_a_leaderless_quorum,
    ),
}
