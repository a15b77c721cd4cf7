"""Static, frozen and mixed members of a consumer group on real brokers."""

import pytest

from harness.core.verdict import Verdict
from harness.core.version import DEFAULT_KAFKA
from harness.journals.run_dir import RunDir
from harness.journals.verdict import read_verdict
from tests.suites.verdicts import AFTER_LEADER_CHANGE, assert_nothing_new
from verifiers.self_test.runner import self_test

pytestmark = [pytest.mark.docker, pytest.mark.nightly]

SMALL = {"workload_name": "consumer_group", "cluster": {"brokers": 3}, "seed": 1}
MEMBERS = {"static_members": True, "freeze_members": True}
CHECKERS = {"double-owner", "revoked-delivery", "fenced-commit", "static-reassignment"}


def test_without_faults_a_mixed_group_keeps_its_promises_and_the_self_test_passes(run_scenario):
    workload = {**MEMBERS, "mixed_protocols": True}
    path = run_scenario("undisturbed", workload=workload, duration_s=30, **SMALL).run_dir.path

    report = read_verdict(RunDir(path))
    assert [reason.code for reason in report.reason_details] == ["no-fault"]
    outcome = self_test(path)
    assert outcome.passed, outcome.to_json()
    assert {one.outcome for one in outcome.injections if one.name in CHECKERS} == {"found"}


def test_javas_kip_848_consumer_survives_the_loss_of_its_coordinator(run_scenario):
    result = run_scenario(
        client=f"java:{DEFAULT_KAFKA}",
        workload={**MEMBERS, "assignor": "consumer", "subscribers": 2},
        faults=("broker_kill", "partition"),
        targets=("coordinator_of",),
        duration_s=40,
        **SMALL,
    )

    assert result.verdict is Verdict.VALID, result.report.reasons
    assert result.report.situations["group-coordinator-lost"]["count"]


@pytest.mark.parametrize("assignor", ["range", "consumer"])
def test_javas_own_commits_skip_records_only_by_the_known_defect(run_scenario, assignor):
    result = run_scenario(
        client="java",
        workload={"commits": "auto-polled", "assignor": assignor, "subscribers": 2},
        faults=("broker_kill",),
        duration_s=30,
        **SMALL,
    )

    assert_nothing_new(result.run_dir.path, defects=(*AFTER_LEADER_CHANGE, "finding-38"))
    assert result.report.checkers["revoked-delivery"] == "ran"
    assert result.report.checkers["double-owner"] == "skipped"
