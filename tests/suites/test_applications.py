"""The examples that start their own runs, and programs whose run or client ends early."""

import os
import shlex
import subprocess
import sys

import psutil
import pytest

from faults.support.broker_errors import broker_errors
from harness.core.proxy_rule import GatewayRule
from harness.core.wait import wait_until
from harness.processes.supervisor import descendants
from kafka_chaos import TopicSpec
from tests.suites.commands import BILLING, CLI, EXAMPLES, TOPICS, execute, require, verdict_of
from tests.suites.console import console_of
from tests.suites.leftovers import left_behind

pytestmark = [pytest.mark.docker, pytest.mark.nightly, pytest.mark.program]


def seed_for(forbidden):
    """A correct program gets a new seed each time. Not every plan of faults shows a bug."""
    return ["--seed", "1"] if forbidden else []


@pytest.mark.usefixtures("maven")
@pytest.mark.parametrize(
    ("setting", "forbidden"), [("exactly_once_v2", []), ("at_least_once", ["app-duplicate"])]
)
def test_kafka_streams(tmp_path, setting, forbidden):
    program = EXAMPLES / "streams" / "run.py"

    done = execute(sys.executable, program, setting, *seed_for(forbidden), "--store", tmp_path)

    # A repeated input continues the counts if its first update had reached the changelog.
    report = verdict_of(done, tmp_path, *forbidden, possible=["wrong-count"])
    assert report.checkers["wrong-count"] == "ran"


@pytest.mark.usefixtures("maven")
@pytest.mark.parametrize(
    ("words", "forbidden"),
    [
        ("at-least-once", []),
        ("exactly-once", ["app-duplicate"]),
        ("exactly-once --exactly-once-source", []),
    ],
)
def test_kafka_connect_with_debezium(tmp_path, words, forbidden):
    require("curl", "curl")
    require("pg_lsclusters", "postgresql")
    program = EXAMPLES / "connect" / "run.py"

    done = execute(
        sys.executable, program, *words.split(), *seed_for(forbidden), "--store", tmp_path
    )

    verdict_of(done, tmp_path, *forbidden)


def test_a_program_without_output_ends_the_run_with_its_log(tmp_path):
    done = execute(
        *CLI,
        "run",
        "--app",
        "echo 'No [b]config[/b]'; sleep 600",
        *TOPICS,
        "--store",
        tmp_path,
        "--app-ready-within",
        "5s",
    )

    assert done.returncode == 2
    for text in (
        "No consumer group joined",
        "Nothing was written to 'invoices'",
        "No [b]config[/b]",
    ):
        assert text in console_of(done)
    assert left_behind((tmp_path / "latest").resolve()) == []


def test_no_process_of_the_program_outlives_a_killed_harness(tmp_path):
    program = f"setsid sleep 600 & touch {tmp_path}/started; exec {BILLING}"
    words = [*CLI, "run", "--app", program, *TOPICS, "--store", tmp_path / "runs"]
    with subprocess.Popen(words, stderr=subprocess.DEVNULL) as harness:
        wait_until((tmp_path / "started").is_file, timeout_s=600, what="the program")
        processes = list(descendants(harness.pid))
        harness.kill()

    try:
        wait_until(
            lambda: not any(map(psutil.pid_exists, processes)), timeout_s=120, what="their end"
        )
    finally:
        execute(*CLI, "clean")


def test_billing_exits_if_librdkafka_gives_up_fetching_its_offsets(kafka_cluster):
    kafka_cluster.create_topic(TopicSpec(name="orders", partitions=1, replication_factor=1))
    entrance = kafka_cluster.open_entrance()
    cells = [
        e.cell() for e in broker_errors() if (e.api, e.name) == ("OffsetFetch", "NOT_COORDINATOR")
    ]
    GatewayRule(entrance).arm({"effect": "sweep", "ms": 0, "cells": cells})
    variables = os.environ | {"KAFKA_BOOTSTRAP_SERVERS": entrance.access.bootstrap}

    billing = subprocess.run(
        shlex.split(BILLING), env=variables, capture_output=True, text=True, timeout=60, check=False
    )

    assert "The consumer cannot continue" in billing.stderr
