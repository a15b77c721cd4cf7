"""Clients under test other than the default: each built-in adapter, Java's, and custom ones."""

import re
import shlex
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from harness.core.clients.adapters import ADAPTERS
from harness.core.version import DEFAULT_KAFKA
from harness.journals.reasons import ReasonCode
from tests.experiments.report_checks import (
    acknowledges_more_than,
    confirms,
    lacks_only_a_fault,
    reads_more_than,
)
from tests.experiments.row import Experiment, nothing_new, valid
from tests.suites.verdicts import kinds_ruled

CLIENTS = Path(__file__).resolve().parents[2] / "examples" / "clients"
REFERENCE = shlex.join([sys.executable, str(CLIENTS / "reference.py")])

WORKLOADS = {
    "send_poll": {"duration_s": 8, "workload": {"partitions": 3, "rate_per_s": 300}},
    # Long enough for members to join, leave and be killed.
    "consumer_group": {"duration_s": 30, "workload": {"partitions": 3}},
    "transactional": {"duration_s": 15, "workload": {"partitions": 3, "timeout_s": 15}},
}
# With one transactor no aborted transactions overlap, so KafkaJS filters them correctly.
WORKLOAD_CHANGES = {("kafkajs", "transactional"): {"producers": 1, "transformers": 0}}

LEADER_FAULTS = (
    "--brokers 3 --topic-partitions 3 --rate 300 --duration 30s --seed 1 --patterns alone "
    "--faults broker_kill,partition --targets leader_of --hold 5s-6s"
)
FAULTS = "--faults broker_kill,partition --duration 20s --seed 5"
JAVA = f"--client java:{DEFAULT_KAFKA}"
# Few transactions are decided while brokers are away, and fewer on a busy machine.
FEWEST_RECORDS = {"send_poll": 300, "transactional": 100, "consumer_group": 300}


def undisturbed(name, workload_name, *, workload=None, **changes):
    """Return the arguments of an adapter's run without faults."""
    settings = WORKLOADS[workload_name]
    return {
        "scenario": "undisturbed",
        "seed": 1,
        "cluster": {"brokers": 3},
        "client": name,
        "workload_name": workload_name,
        "duration_s": settings["duration_s"],
        "workload": settings["workload"] | (workload or {}),
        **changes,
    }


def passes(name, workload_name, *checks, **changes):
    """Return a row in which only the absence of faults keeps an adapter from being VALID."""

    def permits_only_what_needs_no_fault(outcome):
        # Only read_uncommitted consumers and killed members may see anything.
        expected = {"G1a", "consume-repeat"}
        if workload_name == "consumer_group":
            # A member that gets a partition back skips what another member has processed.
            expected.add("poll-skip")
        assert {anomaly for anomaly, _ in kinds_ruled(outcome.report, "permitted")} <= expected

    def records_the_version(outcome):
        assert outcome.run_dir.meta()["client_versions"] == {name: ADAPTERS[name].version}

    return Experiment(
        arguments=undisturbed(name, workload_name, **changes),
        expects=lacks_only_a_fault,
        checks=[
            permits_only_what_needs_no_fault,
            acknowledges_more_than(100),
            reads_more_than(100),
            records_the_version,
            *checks,
        ],
    )


def records_the_contract_of(defaults):
    def check(outcome):
        contract = outcome.run_dir.meta()["contract"]
        assert (contract["acks"], contract["idempotence"]) == (defaults.acks, defaults.idempotence)

    return check


def violates_only_isolation(outcome):
    """`test_findings.py` shows without the adapter that the library returns aborted records."""
    report = outcome.report
    forbidden = kinds_ruled(report, "forbidden")
    assert ("G1a", "read_committed") in forbidden
    # The consumers that do not receive those records may seem to skip them.
    matches = {(each.id, each.anomaly, each.kind) for each in report.known_defects}
    assert matches == {("finding-26", *each) for each in forbidden}
    doubts = {each.code for each in report.reason_details} - {ReasonCode.FORBIDDEN_ANOMALY}
    assert doubts == {ReasonCode.NO_FAULT}, report.reasons


def records_the_client(name):
    def check(outcome):
        assert name in outcome.run_dir.meta()["client_versions"]

    return check


def records_javas_version(outcome):
    assert outcome.run_dir.meta()["client_versions"]["java"] == DEFAULT_KAFKA


def checks_flushes(outcome):
    assert outcome.report.checkers["early-flush"] == "ran"


def members_leave_explicitly(outcome):
    moves = outcome.run_dir.lines("members.jsonl")
    leavers = [line["process"] for line in moves if line.get("move") == "leave"]
    logs = "".join(log.read_text() for log in outcome.run_dir.path.glob("cluster/*/server.log"))
    assert leavers
    # A member that is killed at the end sends nothing, and is removed when its session expires.
    for process in leavers:
        assert re.search(rf"Member member-{process}-\S+ has left group through explicit", logs)


def build_go_client(folder):
    if shutil.which("go") is None:
        pytest.skip("there is no Go to build the client with")
    command = ["go", "build", "-C", CLIENTS / "go", "-o", folder / "franz-go-client"]
    subprocess.run(command, check=True, timeout=600)


EXPERIMENTS = {
    **{
        f"{name} passes {workload}": passes(
            name, workload, workload=WORKLOAD_CHANGES.get((name, workload))
        )
        for workload in WORKLOADS
        for name in ADAPTERS
    },
    **{
        f"{name} records the contract of its defaults": passes(
            name,
            "send_poll",
            records_the_contract_of(adapter.defaults),
            workload={"client_defaults": True},
        )
        for name, adapter in ADAPTERS.items()
    },
    "kafkajs violates only isolation if transactions overlap and poll": Experiment(
        arguments=undisturbed("kafkajs", "transactional"), expects=violates_only_isolation
    ),
    **{
        f"{name} keeps its contract while leaders fail": Experiment(
            flags=f"--client {name} {LEADER_FAULTS}",
            expects=nothing_new(),
            checks=[confirms("broker_kill", "partition")],
            is_core=name == "kafka-python",
        )
        for name in ADAPTERS
    },
    **{
        f"{name} passes with the assignor {assignor}": passes(
            name, "consumer_group", workload={"assignor": assignor}
        )
        for name, adapter in ADAPTERS.items()
        for assignor in list(adapter.assignors)[1:]
    },
    **{
        f"Java runs {workload} under faults": Experiment(
            flags=f"{JAVA} --workload {workload} --rate 300 {FAULTS}",
            expects=valid,
            checks=[records_javas_version, acknowledges_more_than(fewest), reads_more_than(fewest)],
        )
        for workload, fewest in FEWEST_RECORDS.items()
    },
    "a flush in Java waits for split batches": Experiment(
        flags="--client java --producers 1 --consumers 1 --rate 300 --flush-every 100 "
        f"--split-batches on {FAULTS}",
        expects=valid,
        checks=[checks_flushes],
    ),
    "a custom client is verified": Experiment(
        flags=f"--client-cmd {shlex.quote(REFERENCE)} --rate 300 {FAULTS}",
        expects=valid,
        checks=[records_the_client("reference"), acknowledges_more_than(1000)],
    ),
    **{
        f"a custom client in Go runs {workload}": Experiment(
            flags=f"--client-cmd ./franz-go-client --workload {workload} --rate 300 {FAULTS}",
            prepare=build_go_client,
            expects=valid,
            checks=[records_the_client("franz-go"), acknowledges_more_than(300)],
        )
        for workload in ("send_poll", "consumer_group")
    },
    # Alone, because the logs of a shared cluster name the members of earlier runs too.
    "a Java member leaves its group cleanly": Experiment(
        flags=f"{JAVA} --workload consumer_group {FAULTS}",
        expects=valid,
        checks=[members_leave_explicitly],
        is_alone=True,
    ),
    **{
        f"{name} passes with TLS and SASL": passes(
            name, "send_poll", cluster={"brokers": 3, "security": "sasl_ssl"}
        )
        for name in ADAPTERS
    },
}
