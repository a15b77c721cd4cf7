"""The workloads compacted and retention on real clusters, and their controls."""

import json
import shutil

import pytest

from harness.core.verdict import Verdict
from tests.suites.verdicts import assert_nothing_new
from verifiers.catalogue.tiered_defects import TIERED_DEFECTS
from verifiers.verdict.job import verify

pytestmark = [pytest.mark.docker, pytest.mark.nightly]

SMALL = {"cluster": {"brokers": 3}, "seed": 1}
WORKLOADS = {
    "compacted": ("compacted", {}),
    "retention": ("retention", {}),
    "tiered": ("retention", {"tiered": True}),
}
TIERED = {defect.id for defect in TIERED_DEFECTS}
each_workload = pytest.mark.parametrize(("name", "fields"), WORKLOADS.values(), ids=WORKLOADS)


def verdict_of(result):
    return json.loads((result.run_dir.path / "verdict.json").read_text())


def forbidden_kinds(verdict):
    return {
        kind for anomaly in verdict["anomalies"].values() for kind in anomaly["forbidden_kinds"]
    }


@each_workload
def test_without_faults_only_the_faults_are_missing(run_scenario, name, fields):
    workload = {"partitions": 3, **fields}

    result = run_scenario(
        "undisturbed", workload_name=name, workload=workload, duration_s=20, **SMALL
    )

    if fields.get("tiered"):
        # Kafka can miscount the size of a remote log without any fault.
        assert_nothing_new(result.run_dir.path, defects=TIERED, reasons=["no-fault"])
    else:
        assert [reason.code for reason in result.report.reason_details] == ["no-fault"]
    assert verdict_of(result)["adequacy"]["records-removed"]["state"] == "held"


@each_workload
def test_kills_and_partitions_break_nothing(run_scenario, name, fields):
    result = run_scenario(
        "mixed",
        workload_name=name,
        workload={"partitions": 3, **fields},
        duration_s=40,
        faults=("broker_kill", "partition"),
        hold_s=(8, 10),
        **SMALL,
    )

    assert {fault.name for fault in result.report.faults} == {"broker_kill", "partition"}
    if fields.get("tiered"):
        # A deposed leader fails the fetches of remote segments that its successor has deleted.
        assert_nothing_new(
            result.run_dir.path, defects=TIERED, undecided={("unexplained-answer", "server")}
        )
    else:
        assert result.verdict is Verdict.VALID, verdict_of(result)["reasons"]


def test_a_follower_that_is_down_for_longer_than_tombstones_live_keeps_deleted_keys(run_scenario):
    result = run_scenario("missed_tombstones", seed=1)

    verdict = verdict_of(result)
    assert result.verdict is Verdict.INVALID
    assert forbidden_kinds(verdict) == {"after-outage"}
    examples = verdict["anomalies"]["deleted-key-returned"]["examples"]
    assert {example["detail"]["brokers"] for example in examples} == {"1"}
    assert_nothing_new(result.run_dir.path, defects={"finding-16"})


@pytest.mark.parametrize(
    ("name", "config", "anomaly"),
    [
        ("compacted", {}, "lost-last-value"),
        ("retention", {"retention.ms": 60_000, "retention.bytes": -1}, "lost-write"),
    ],
    ids=["compacted", "retention"],
)
def test_a_loss_under_acks_1_is_found_and_is_invalid_under_acks_all(
    run_scenario, tmp_path, name, config, anomaly
):
    # Retention must act, but leave the lost offsets in the log.
    fields = {"rate_per_s": 100} | ({"delete_s": 3600} if name == "retention" else {})
    result = run_scenario(
        "leader_cut_and_kill", workload_name=name, workload=fields, topic_config=config, seed=1
    )

    assert verdict_of(result)["anomalies"][anomaly]["permitted"]
    copy = shutil.copytree(result.run_dir.path, tmp_path / "run")
    run = json.loads((copy / "run.json").read_text())
    (copy / "run.json").write_text(
        json.dumps(run | {"contract": run["contract"] | {"acks": "all"}})
    )
    report = verify(copy)
    assert report.verdict is Verdict.INVALID
    assert report.anomalies[anomaly].forbidden


def test_a_shorter_retention_than_the_run_states_is_invalid(run_scenario):
    result = run_scenario(
        "undisturbed", workload_name="retention", workload={"partitions": 3}, duration_s=20, **SMALL
    )
    path = result.run_dir.path / "run.json"
    run = json.loads(path.read_text())
    run["topics"][0]["config"] |= {"retention.ms": "20000", "retention.bytes": "2000000"}
    path.write_text(json.dumps(run))

    report = verify(result.run_dir.path)

    assert report.verdict is Verdict.INVALID
    assert report.anomalies["unjustified-deletion"].forbidden
