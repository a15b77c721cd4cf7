"""The control of the share_group workload. Its other runs are in tests/experiments/groups.py."""

import pytest

from harness.core.verdict import Verdict
from harness.run import scenario_run

pytestmark = [pytest.mark.docker, pytest.mark.nightly]

SMALL = {"workload_name": "share_group", "cluster": {"brokers": 3}}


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
