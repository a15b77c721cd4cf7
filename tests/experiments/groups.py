"""The workloads consumer_group and share_group."""

from harness.core.version import DEFAULT_KAFKA
from harness.journals.commits import PROBED_COMMITS
from tests.experiments.report_checks import (
    confirms_every_fault,
    injects,
    injects_among_others,
    lacks_only_a_fault,
    node_logs,
    reaches,
)
from tests.experiments.row import Experiment, nothing_new, valid
from tests.suites.verdicts import AFTER_LEADER_CHANGE
from verifiers.self_test.runner import self_test

CONSUMER_GROUP = {"workload_name": "consumer_group", "cluster": {"brokers": 3}, "seed": 1}
SHARE_GROUP = {"workload_name": "share_group", "cluster": {"brokers": 3}}
MEMBERS = {"static_members": True, "freeze_members": True}
MEMBERSHIP_CHECKERS = {"double-owner", "revoked-delivery", "fenced-commit", "static-reassignment"}


def passed_injections(outcome):
    """Run the self-test, which must pass, and return its injections."""
    result = self_test(outcome.run_dir.path)
    assert result.passed, result.to_json()
    return result.injections


def finds_injected_membership_anomalies(outcome):
    injections = passed_injections(outcome)
    assert {each.outcome for each in injections if each.name in MEMBERSHIP_CHECKERS} == {"found"}


def finds_injected_share_anomalies(outcome):
    injections = passed_injections(outcome)
    assert {each.outcome for each in injections if each.name.startswith("share-")} == {"found"}


def redelivers_records(outcome):
    assert outcome.report.adequacy["share-redelivered"]["figures"]["redeliveries"] > 0


def checks_revocations_but_not_owners(outcome):
    assert outcome.report.checkers["revoked-delivery"] == "ran"
    assert outcome.report.checkers["double-owner"] == "skipped"


def reads_back_old_commits(outcome):
    commits = PROBED_COMMITS.read(outcome.run_dir.path)
    assert len({each.group for each in commits if each.fetched}) == 4
    assert "Beginning cleaning of log __consumer_offsets" in node_logs(outcome)


def permits_skips_because_of_latest(outcome):
    assert "latest" in outcome.report.anomalies["consume-skip"].permits


def records_the_offsets_topic_of_old_brokers(outcome):
    # Before 0.11 brokers allow unclean election by default, whatever the data topic sets.
    assert outcome.run_dir.meta()["internal_topics"] == {
        "__consumer_offsets": {"replication_factor": 3, "min_isr": 1, "unclean_election": True}
    }


EXPERIMENTS = {
    "a mixed group keeps its promises without faults, and the self-test passes": Experiment(
        arguments={
            **CONSUMER_GROUP,
            "scenario": "undisturbed",
            "workload": {**MEMBERS, "mixed_protocols": True},
            "duration_s": 30,
        },
        expects=lacks_only_a_fault,
        checks=[finds_injected_membership_anomalies],
    ),
    "Java's KIP-848 consumer survives the loss of its coordinator": Experiment(
        arguments={
            **CONSUMER_GROUP,
            "client": f"java:{DEFAULT_KAFKA}",
            "workload": {**MEMBERS, "assignor": "consumer", "subscribers": 2},
            "faults": ("broker_kill", "partition"),
            "targets": ("coordinator_of",),
            "duration_s": 40,
        },
        expects=valid,
        checks=[reaches("group-coordinator-lost")],
        is_core=True,
    ),
    **{
        f"Java's own commits skip records only by the known defect, with {assignor}": Experiment(
            arguments={
                **CONSUMER_GROUP,
                "client": "java",
                "workload": {"commits": "auto-polled", "assignor": assignor, "subscribers": 2},
                "faults": ("broker_kill",),
                "duration_s": 30,
            },
            expects=nothing_new(defects=(*AFTER_LEADER_CHANGE, "finding-38")),
            checks=[checks_revocations_but_not_owners],
        )
        for assignor in ("consumer", "range")
    },
    "a group with latest skips only before its first commit": Experiment(
        arguments={
            "seed": 1,
            "workload_name": "consumer_group",
            "workload": {"group_reset": "latest", "partitions": 2},
            "faults": ("add_partitions", "age_coordinators", "broker_kill"),
            "hold_s": (2, 3),
            "duration_s": 40,
        },
        expects=nothing_new(defects=(*AFTER_LEADER_CHANGE, "finding-40", "finding-41")),
        checks=[
            confirms_every_fault,
            injects_among_others("add_partitions", "age_coordinators"),
            reads_back_old_commits,
            permits_skips_because_of_latest,
        ],
        is_alone=True,
    ),
    "the loss of a coordinator is seen in ZooKeeper mode": Experiment(
        arguments={
            "seed": 3,
            "cluster": {"kafka": "0.10.2.2"},
            "workload_name": "consumer_group",
            "faults": ("broker_kill",),
            "targets": ("leader_of(__consumer_offsets)",),
            "duration_s": 34,
        },
        expects=reaches("group-coordinator-lost"),
        checks=[records_the_offsets_topic_of_old_brokers],
    ),
    "a share group keeps its promises without faults, and the self-test passes": Experiment(
        arguments={
            **SHARE_GROUP,
            "scenario": "undisturbed",
            "seed": 2,
            "workload": {"stall_s": 3, "churn_s": 3},
            "duration_s": 15,
        },
        expects=lacks_only_a_fault,
        checks=[redelivers_records, finds_injected_share_anomalies],
    ),
    "a share group survives the loss of its leader and its coordinator": Experiment(
        arguments={
            **SHARE_GROUP,
            "workload": {"transactions": True, "stall_s": 5},
            "faults": ("broker_kill", "partition"),
            "targets": ("share_coordinator_of", "leader_of"),
            "duration_s": 47,
        },
        expects=valid,
        checks=[injects("broker_kill", "partition")],
        is_core=True,
    ),
}
