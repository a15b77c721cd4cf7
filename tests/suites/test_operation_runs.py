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
