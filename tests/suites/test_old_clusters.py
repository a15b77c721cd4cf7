"""Whole runs in which a young cluster acts like an old one, and brokers are killed meanwhile."""

import re

import pytest

from harness.journals.commits import PROBED_COMMITS
from tests.suites.verdicts import AFTER_LEADER_CHANGE, assert_nothing_new

pytestmark = [pytest.mark.docker, pytest.mark.nightly]


def proven_faults(result):
    assert all(fault.proven for fault in result.report.faults)
    return {fault.name for fault in result.report.faults}


@pytest.mark.parametrize(
    "faults",
    [
        ("interrupted_restart", "topic_recreate", "log_dir_move"),
        ("voter_change(how=replace)", "config_change(min.insync.replicas)", "broker_kill"),
    ],
    ids=["logs", "quorum"],
)
def test_maintenance_of_logs_and_of_the_quorum_loses_nothing(run_scenario, faults):
    result = run_scenario("mixed", seed=1, faults=faults, hold_s=(2, 3), duration_s=40)

    assert_nothing_new(result.run_dir.path, defects=AFTER_LEADER_CHANGE)
    assert proven_faults(result) >= {fault.partition("(")[0] for fault in faults}


def test_a_group_with_latest_skips_only_before_its_first_commit(run_scenario):
    result = run_scenario(
        "mixed",
        seed=1,
        workload_name="consumer_group",
        workload={"group_reset": "latest", "partitions": 2},
        faults=("add_partitions", "age_coordinators", "broker_kill"),
        hold_s=(2, 3),
        duration_s=40,
    )

    defects = (*AFTER_LEADER_CHANGE, "finding-40", "finding-41")
    assert_nothing_new(result.run_dir.path, defects=defects)
    assert proven_faults(result) >= {"add_partitions", "age_coordinators"}
    read_back = {each.group for each in PROBED_COMMITS.read(result.run_dir.path) if each.fetched}
    assert len(read_back) == 4
    assert "latest" in result.report.anomalies["consume-skip"].permits
    logs = "".join(log.read_text() for log in result.run_dir.path.glob("cluster/*/*.log"))
    assert "Beginning cleaning of log __consumer_offsets" in logs


def test_a_new_coordinator_completes_the_transaction_of_the_last_epoch(run_scenario):
    result = run_scenario(
        "mixed",
        seed=1,
        workload_name="transactional",
        client="java",
        workload={"epochs_left": 60, "rate_per_s": 10, "producers": 1},
        faults=("crash_at(last_epoch_prepared)",),
        targets=("all",),
        hold_s=(35, 35),
        duration_s=39,
    )

    assert_nothing_new(result.run_dir.path, defects=AFTER_LEADER_CHANGE)
    assert proven_faults(result) == {"crash_at"}
    logs = "".join(log.read_text() for log in result.run_dir.path.glob("cluster/*/*.log"))
    assert re.search(r"Sending txn markers .*nextProducerId=\d+, producerEpoch=32767", logs)
