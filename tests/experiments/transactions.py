"""The workload transactional."""

import re

import pyarrow.dataset as ds

from tests.experiments.report_checks import confirms, confirms_every_fault, node_logs
from tests.experiments.row import Experiment, nothing_new
from tests.suites.recorded import lost_records, rows_of
from tests.suites.verdicts import AFTER_LEADER_CHANGE


def torn_transactions(path):
    """Return the transactions that are visible only in part, or although they were aborted."""
    final = {row["value"] for row in rows_of(path, "final")}
    outcomes = {(row["process"], row["txn"]): row["type"] for row in rows_of(path, "txn")}
    visibility = {}
    for row in rows_of(path, "send"):
        if row["txn"] is None:
            continue
        key = (row["process"], row["txn"])
        # A send that the client refused is no part of a transaction that was committed without it.
        if row["type"] == outcomes[key]:
            visibility.setdefault(key, set()).add(row["value"] in final)
    allowed = {"ok": ({True},), "fail": ({False},), "info": ({True}, {False})}
    return {key for key, parts in visibility.items() if parts not in allowed[outcomes[key]]}


def reports_all_that_a_known_defect_has_broken(outcome):
    path = outcome.run_dir.path
    violations = ds.dataset(path / "anomalies").to_table().to_pylist()
    broken = [row for row in violations if row["kind"] != "read_uncommitted"]
    lost = {row["value"] for row in broken if row["anomaly"] == "lost-write"}
    assert set(lost_records(path)) == lost, outcome.report.reasons
    values = {row["value"] for row in broken}
    sends = rows_of(path, "send")
    reported = {(send["process"], send["txn"]) for send in sends if send["value"] in values}
    assert torn_transactions(path) <= reported, outcome.report.reasons


def fences_every_zombie(outcome):
    events = rows_of(outcome.run_dir.path, "event")
    taken = {(row["process"], row["op"]) for row in events if row["f"] == "takeover"}
    fenced = {(row["process"], row["op"]) for row in events if row["f"] == "fenced"}
    assert taken
    assert fenced == taken


def writes_markers_with_the_last_epoch(outcome):
    markers = r"Sending txn markers .*nextProducerId=\d+, producerEpoch=32767"
    assert re.search(markers, node_logs(outcome))


EXPERIMENTS = {
    "they are atomic, and zombies are fenced": Experiment(
        arguments={
            "workload_name": "transactional",
            # At least one of a slow machine's few transactions must be taken over. A client that
            # waits for a replaced coordinator should fail sooner than after a minute.
            "workload": {"takeover_share": 0.3, "timeout_s": 20},
            "faults": ("broker_kill", "partition"),
            "duration_s": 32,
        },
        # A new coordinator may know another state of a transaction than its client.
        expects=nothing_new(undecided={("client-gave-up", "own"), ("client-gave-up", "state")}),
        checks=[reports_all_that_a_known_defect_has_broken, fences_every_zombie],
        is_core=True,
    ),
    "a new coordinator completes the transaction of the last epoch": Experiment(
        arguments={
            "seed": 1,
            "workload_name": "transactional",
            "client": "java",
            "workload": {"epochs_left": 60, "rate_per_s": 10, "producers": 1},
            "faults": ("crash_at(last_epoch_prepared)",),
            "targets": ("all",),
            "hold_s": (35, 35),
            "duration_s": 39,
        },
        expects=nothing_new(defects=AFTER_LEADER_CHANGE),
        checks=[confirms_every_fault, confirms("crash_at"), writes_markers_with_the_last_epoch],
        is_alone=True,
    ),
}
