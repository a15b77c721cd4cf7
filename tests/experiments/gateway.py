"""Faults of single requests, which the gateway injects."""

from harness.core.hit import recorded_hits
from harness.journals.faults import read_faults
from tests.experiments.row import Experiment, valid
from tests.suites.verdicts import kinds_ruled
from verifiers.facts.timeline.late_requests import delivered_late

LATE_END_TXN = {
    "seed": 1,
    "workload_name": "transactional",
    "duration_s": 45,
    # One long fault, because a short one may hit nothing while the clients start new JVMs.
    "steps": ({"at_s": 1, "fault": "request_hold(EndTxn)", "target": "receivers", "hold_s": 40},),
}
LATE_COMMITS = {
    "seed": 1,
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
ON_REQUEST = {
    "scenario": "search",
    "seed": 2,
    "duration_s": 30,
    "workload_name": "consumer_group",
    "cluster": {"controllers": 3},
    "faults": ("request_hold(api=OffsetCommit)", "partition"),
    "patterns": ("on_request",),
}
ERROR_SWEEP = {
    "seed": 1,
    "duration_s": 48,
    "workload_name": "transactional",
    "faults": ("error_sweep",),
    "hold_s": (40, 40),
}
DROPPED_RESPONSES = "--faults 'response_drop(api=Produce)' --duration 30s --seed 1"


def late_requests(outcome, api):
    """Return the requests that reached a broker after their sender had given up on them."""
    hits = (hit for fault in read_faults(outcome.run_dir.path) for hit in delivered_late(fault))
    return [hit for hit in hits if hit.details["api"] == api]


def reads_aborted_records(outcome):
    matched = {(m.anomaly, m.kind) for m in outcome.report.known_defects if m.id == "KAFKA-17754"}
    assert ("G1a", "read_committed") in matched, outcome.report.reasons
    assert "after the held EndTxn request" in (outcome.run_dir.path / "report.html").read_text()


def fences_the_late_request(outcome):
    assert late_requests(outcome, "EndTxn")
    # Not even a permitted failure: the old request must be fenced, and not the next transaction.
    assert kinds_ruled(outcome.report, "permitted") <= {("G1a", "read_uncommitted")}


def has_duplicates(outcome):
    assert "duplicate" in outcome.report.anomalies


def has_no_duplicates(outcome):
    assert "duplicate" not in outcome.report.anomalies


def permits_late_commits(outcome):
    assert late_requests(outcome, "OffsetCommit")
    moved_back = {("lost-commit", "late"), ("consume-repeat", "late")}
    assert moved_back & kinds_ruled(outcome.report, "permitted"), outcome.report.anomalies


def has_a_step_after_a_hit(outcome):
    (follower,) = (line for line in outcome.run_dir.lines("faults.jsonl") if "after" in line)
    assert follower["after"]["came_ns"] is not None


def partitions_the_receiver_while_the_request_is_held(outcome):
    held, partition, *_ = read_faults(outcome.run_dir.path)
    (hit,) = recorded_hits(held.details("heal"))
    assert partition.victims == {hit.node}
    assert hit.details["hit_ns"] < partition.decided_ns < held.healed_ns
    assert partition.was_observed("inject")


def has_no_metadata_divergence(outcome):
    report, name = outcome.report, "metadata-divergence"
    assert report.checkers[name] == "ran" or name in report.ruled_out
    assert name not in report.anomalies


def stops_only_after_fatal_errors(outcome):
    cells = outcome.report.error_table
    assert {"Produce", "Fetch", "EndTxn"} <= {c.api for c in cells if c.outcome == "went on"}
    assert "fatal" in {cell.kind for cell in cells if cell.outcome == "stopped"}
    assert set(outcome.report.anomalies["client-gave-up"].kinds) == {"injected"}


EXPERIMENTS = {
    "dropped responses duplicate records without idempotence": Experiment(
        flags=f"{DROPPED_RESPONSES} --idempotence off",
        expects=valid,
        checks=[has_duplicates],
        is_core=True,
    ),
    "dropped responses duplicate nothing with idempotence": Experiment(
        flags=f"{DROPPED_RESPONSES} --idempotence on", expects=valid, checks=[has_no_duplicates]
    ),
    "late commits are permitted, and a step follows a hit": Experiment(
        arguments=LATE_COMMITS,
        expects=valid,
        checks=[permits_late_commits, has_a_step_after_a_hit],
    ),
    "a held EndTxn is harmless under transaction version 2": Experiment(
        arguments={**LATE_END_TXN, "client": "java:4.3.1"},
        expects=valid,
        checks=[fences_the_late_request],
    ),
    "transactions survive every error, and stop only after fatal ones": Experiment(
        arguments=ERROR_SWEEP, expects=valid, checks=[stops_only_after_fatal_errors]
    ),
    "a held EndTxn breaks transactions with librdkafka": Experiment(
        arguments=LATE_END_TXN, expects=reads_aborted_records
    ),
    "on_request partitions the broker that received the request": Experiment(
        arguments=ON_REQUEST,
        expects=partitions_the_receiver_while_the_request_is_held,
        checks=[has_no_metadata_divergence],
    ),
}
