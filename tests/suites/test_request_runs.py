"""Whole runs with request faults, and their verdicts."""

import pytest

import kafka_chaos
from harness.core.verdict import Verdict
from harness.journals.faults import read_faults
from tests.suites.verdicts import kinds_ruled
from verifiers.facts.timeline.late_requests import delivered_late

pytestmark = [pytest.mark.docker, pytest.mark.nightly]

LATE_END_TXN = {
    "workload_name": "transactional",
    "duration_s": 45,
    # One long fault, because a short one may hit nothing while the clients start new JVMs.
    "steps": ({"at_s": 1, "fault": "request_hold(EndTxn)", "target": "receivers", "hold_s": 40},),
}
LATE_COMMITS = {
    "workload_name": "consumer_group",
    # A late commit shows only if the next owner fetches it: a member must be killed with one held.
    "workload": {"churn_s": 2},
    "duration_s": 60,
    "max_at_once": 2,
    "steps": (
        {
            "at_s": 1,
            "fault": "request_hold(OffsetCommit, every=2, ms=3000)",
            "target": "receivers",
            "hold_s": 56,
        },
        {
            "at_s": 1,
            "after": {"event": "hit"},
            "fault": "response_delay(Fetch, ms=50)",
            "target": "receivers",
            "hold_s": 2,
        },
    ),
}


def late_requests(result, api):
    """Return the requests that reached a broker after their sender had given up on them."""
    hits = (hit for fault in read_faults(result.run_dir.path) for hit in delivered_late(fault))
    return [hit for hit in hits if hit.details["api"] == api]


def test_a_held_end_txn_breaks_transactions_with_librdkafka(tmp_path):
    result = kafka_chaos.run(seed=1, store=tmp_path, **LATE_END_TXN)

    matched = {(m.anomaly, m.kind) for m in result.report.known_defects if m.id == "KAFKA-17754"}
    assert ("G1a", "read_committed") in matched, result.report.reasons
    assert "after the held EndTxn request" in (result.run_dir.path / "report.html").read_text()


def test_a_held_end_txn_is_harmless_under_transaction_version_2(tmp_path):
    result = kafka_chaos.run(seed=1, store=tmp_path, client="java:4.3.1", **LATE_END_TXN)

    assert result.verdict is Verdict.VALID, result.report.reasons
    assert late_requests(result, "EndTxn")
    # Not even a permitted failure: the old request must be fenced, and not the next transaction.
    assert kinds_ruled(result.report, "permitted") <= {("G1a", "read_uncommitted")}


@pytest.mark.parametrize("idempotence", [False, True])
def test_dropped_responses_duplicate_records_only_without_idempotence(tmp_path, idempotence):
    result = kafka_chaos.run(
        seed=1,
        store=tmp_path,
        faults=("response_drop(api=Produce)",),
        duration_s=30,
        contract={"idempotence": idempotence},
    )

    assert result.verdict is Verdict.VALID, result.report.reasons
    assert ("duplicate" in result.report.anomalies) is not idempotence


def test_late_commits_are_permitted_and_a_step_follows_a_hit(tmp_path):
    result = kafka_chaos.run(seed=1, store=tmp_path, **LATE_COMMITS)

    assert result.verdict is Verdict.VALID, result.report.reasons
    assert late_requests(result, "OffsetCommit")
    moved_back = {("lost-commit", "late"), ("consume-repeat", "late")}
    assert moved_back & kinds_ruled(result.report, "permitted"), result.report.anomalies
    (follower,) = (line for line in result.run_dir.lines("faults.jsonl") if "after" in line)
    assert follower["after"]["came_ns"] is not None
