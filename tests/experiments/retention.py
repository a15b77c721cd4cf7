"""The workloads compacted and retention, and their controls."""

import json
import shutil

from harness.core.verdict import Verdict
from harness.journals.reasons import ReasonCode
from tests.experiments.report_checks import injects, lacks_only_a_fault
from tests.experiments.row import Experiment, nothing_new, valid
from verifiers.catalogue.tiered_defects import TIERED_DEFECTS
from verifiers.verdict.job import verify

SMALL = {"cluster": {"brokers": 3}, "seed": 1}
COMPACTED = {**SMALL, "workload_name": "compacted", "workload": {"partitions": 3}}
RETENTION = {**SMALL, "workload_name": "retention", "workload": {"partitions": 3}}
TIERED = {**RETENTION, "workload": {"partitions": 3, "tiered": True}}
OF_TIERED_STORAGE = {defect.id for defect in TIERED_DEFECTS}

NO_FAULTS = {"scenario": "undisturbed", "duration_s": 20}
FAULTS = {"faults": ("broker_kill", "partition"), "hold_s": (8, 10), "duration_s": 40}
ACKS_1_LOSS = {"scenario": "leader_cut_and_kill", "seed": 1}

injects_kills_and_partitions = injects(*FAULTS["faults"])


def removes_records(outcome):
    assert outcome.report.adequacy["records-removed"]["state"] == "held"


def assert_forbidden_with(outcome, run_json, anomaly):
    """Verify a copy of the run that has another run.json."""
    copy = shutil.copytree(outcome.run_dir.path, outcome.folder / "changed")
    (copy / "run.json").write_text(json.dumps(run_json))
    report = verify(copy)
    assert report.verdict is Verdict.INVALID
    assert report.anomalies[anomaly].forbidden


def is_invalid_with_a_longer_stated_retention(outcome):
    run_json = outcome.run_dir.meta()
    run_json["topics"][0]["config"] |= {"retention.ms": "20000", "retention.bytes": "2000000"}
    assert_forbidden_with(outcome, run_json, "unjustified-deletion")


def permits_only_under_acks_1(anomaly):
    def check(outcome):
        assert outcome.report.anomalies[anomaly].permitted
        run_json = outcome.run_dir.meta()
        run_json["contract"]["acks"] = "all"
        assert_forbidden_with(outcome, run_json, anomaly)

    return check


def returns_deleted_keys_after_the_outage(outcome):
    report = outcome.report
    assert report.verdict is Verdict.INVALID
    forbidden = {kind for finding in report.anomalies.values() for kind in finding.forbidden_kinds}
    assert forbidden == {"after-outage"}
    examples = report.anomalies["deleted-key-returned"].examples
    assert {example.detail["brokers"] for example in examples} == {"1"}


EXPERIMENTS = {
    "compacted logs lose only replaced records without faults": Experiment(
        arguments=COMPACTED | NO_FAULTS, expects=lacks_only_a_fault, checks=[removes_records]
    ),
    "compacted logs survive kills and partitions": Experiment(
        arguments=COMPACTED | FAULTS,
        expects=valid,
        checks=[injects_kills_and_partitions],
        is_core=True,
    ),
    "expiring logs lose only expired records without faults": Experiment(
        arguments=RETENTION | NO_FAULTS,
        expects=lacks_only_a_fault,
        checks=[removes_records, is_invalid_with_a_longer_stated_retention],
    ),
    "expiring logs survive kills and partitions": Experiment(
        arguments=RETENTION | FAULTS,
        expects=valid,
        checks=[injects_kills_and_partitions],
        is_core=True,
    ),
    "tiered logs lose only expired records without faults": Experiment(
        arguments=TIERED | NO_FAULTS,
        # Kafka can miscount the size of a remote log without any fault.
        expects=nothing_new(defects=OF_TIERED_STORAGE, reasons=[ReasonCode.NO_FAULT]),
        checks=[removes_records],
    ),
    "tiered logs survive kills and partitions": Experiment(
        arguments=TIERED | FAULTS,
        # A deposed leader fails the fetches of remote segments that its successor has deleted.
        expects=nothing_new(
            defects=OF_TIERED_STORAGE, undecided={("unexplained-answer", "server")}
        ),
        checks=[injects_kills_and_partitions],
    ),
    "a loss under acks=1 is found in a compacted log": Experiment(
        arguments={**ACKS_1_LOSS, "workload_name": "compacted", "workload": {"rate_per_s": 100}},
        expects=permits_only_under_acks_1("lost-last-value"),
    ),
    "a loss under acks=1 is found in an expiring log": Experiment(
        arguments={
            **ACKS_1_LOSS,
            "workload_name": "retention",
            # Retention must act, but leave the lost offsets in the log.
            "workload": {"rate_per_s": 100, "delete_s": 3600},
            "topic_config": {"retention.ms": 60_000, "retention.bytes": -1},
        },
        expects=permits_only_under_acks_1("lost-write"),
    ),
    "a follower that is down for longer than tombstones live keeps deleted keys": Experiment(
        arguments={"scenario": "missed_tombstones", "seed": 1},
        expects=nothing_new(defects={"finding-16"}),
        checks=[returns_deleted_keys_after_the_outage],
        is_alone=True,
    ),
}
