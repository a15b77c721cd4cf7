"""Whole runs in which operations and faults overlap."""

import json

import pytest

from tests.suites.verdicts import assert_nothing_new

pytestmark = [pytest.mark.docker, pytest.mark.nightly]

RUNS = {
    "zookeeper": {
        "cluster": {"kafka": "2.8.2", "brokers": 4},
        "faults": ("reassign(how=cancel)", "reassign", "add_partitions", "config_change"),
    },
    "acks-1": {
        "cluster": {"brokers": 4},
        "contract": {"acks": "1"},
        "faults": ("reassign(throttle_kib=1)", "leader_election", "add_partitions"),
    },
}


def settings(name):
    faults = (*RUNS[name]["faults"], "broker_replace", "broker_kill")
    shared = {"workload": {"partitions": 3}, "hold_s": (4, 6), "duration_s": 40}
    return {**RUNS[name], **shared, "faults": faults}


@pytest.mark.parametrize(
    "settings",
    [
        {"cluster": {"kafka": "2.8.2"}},
        {"contract": {"acks": "1"}},
        {"workload_name": "consumer_group"},
        {"workload_name": "transactional"},
    ],
    ids=["zookeeper", "acks-1", "consumer_group", "transactional"],
)
def test_a_correct_cluster_withstands_bursts(run_scenario, settings):
    path = run_scenario("mixed", faults=("burst",), duration_s=45, **settings).run_dir.path

    assert_nothing_new(path)
    faults = json.loads((path / "verdict.json").read_text())["faults"]
    assert all(fault["proven"] for fault in faults)
    assert {"burst", "connection_reset", "partition"} <= {fault["name"] for fault in faults}
    for burst in (fault for fault in faults if fault["name"] == "burst"):
        assert burst["evidence"]["heal"]["details"]["leader_moves"] > 1


@pytest.mark.parametrize("name", RUNS)
def test_the_verifier_follows_moved_replicas_new_partitions_and_a_new_broker(run_scenario, name):
    path = run_scenario("mixed", **settings(name)).run_dir.path

    assert_nothing_new(path)
    verdict = json.loads((path / "verdict.json").read_text())
    assert all(fault["proven"] for fault in verdict["faults"])
    ruled_out = verdict["adequacy"]["checkers-ran"]["figures"]["ruled_out"]
    for name in ("operation-stuck", "operation-lost"):
        assert verdict["checkers"][name] == "ran" or name in ruled_out
    assert verdict["situations"]["fault-during-operation"]["count"]
    assert verdict["situations"]["new-replica-in-sync"]["count"]
    ends = json.loads((path / "history" / "ends.json").read_text())
    assert any(end["partition"] == 3 and end["complete"] and end["high"] for end in ends)
