"""The share_group workload on real brokers."""

import pytest

from harness.core.verdict import Verdict
from harness.journals.run_dir import RunDir
from harness.journals.verdict import read_verdict
from harness.run import scenario_run
from verifiers.self_test.runner import self_test

pytestmark = [pytest.mark.docker, pytest.mark.nightly]

SMALL = {"workload_name": "share_group", "cluster": {"brokers": 3}}


def test_without_faults_only_the_fault_is_missing_and_the_self_test_passes(run_scenario):
    workload = {"stall_s": 3, "churn_s": 3}
    path = run_scenario(
        "undisturbed", seed=2, workload=workload, duration_s=15, **SMALL
    ).run_dir.path

    report = read_verdict(RunDir(path))
    assert [reason.code for reason in report.reason_details] == ["no-fault"]
    assert report.adequacy["share-redelivered"]["figures"]["redeliveries"] > 0
    outcome = self_test(path)
    assert outcome.passed, outcome.to_json()
    own = [one for one in outcome.injections if one.name.startswith("share-")]
    assert {one.outcome for one in own} == {"found"}


def test_kills_and_partitions_of_leader_and_share_coordinator_break_no_promise(run_scenario):
    result = run_scenario(
        workload={"transactions": True, "stall_s": 5},
        faults=("broker_kill", "partition"),
        targets=("share_coordinator_of", "leader_of"),
        duration_s=47,
        **SMALL,
    )

    assert result.verdict is Verdict.VALID, result.report.reasons
    assert {fault.name for fault in result.report.faults} == {"broker_kill", "partition"}


def test_a_group_whose_settings_change_unnoticed_is_invalid(run_scenario, monkeypatch):
    configure = scenario_run.configure_share_group
    weaker = {
        "share.isolation.level": "read_uncommitted",
        "share.record.lock.duration.ms": "1000",
        "share.delivery.count.limit": "10",
    }

    def configure_then_weaken(workload, context):
        limits = configure(workload, context)
        context.cluster.admin.alter_group_config(workload.group, weaker)
        return limits

    monkeypatch.setattr(scenario_run, "configure_share_group", configure_then_weaken)
    workload = {"transactions": True, "stall_s": 2, "churn_s": 0}

    result = run_scenario("undisturbed", seed=2, workload=workload, duration_s=15, **SMALL)

    found = result.report.anomalies
    assert result.verdict is Verdict.INVALID
    assert found["G1a"].forbidden
    assert "locked" in found["share-double-lock"].forbidden_kinds
    assert "out-of-range" in found["share-delivery-count"].forbidden_kinds
