"""Real programs on a real cluster, each with a variant that passes and one that fails."""

import os
import shlex
import subprocess
import sys
from pathlib import Path

import psutil
import pytest
import yaml
from junitparser import JUnitXml

from faults.support.broker_errors import broker_errors
from harness.core.proxy_rule import GatewayRule
from harness.core.verdict import Verdict
from harness.core.wait import wait_until
from harness.processes.supervisor import descendants
from kafka_chaos import TopicSpec
from tests.bench.checklist import PROGRAMS
from tests.suites.commands import BILLING, CLI, EXAMPLES, TOPICS, execute, require, verdict_of
from tests.suites.console import console_of
from tests.suites.leftovers import left_behind
from tests.suites.verdicts import kinds_ruled
from verifiers.self_test.injection import INJECTIONS
from verifiers.self_test.runner import self_test

pytestmark = pytest.mark.docker

SINK = shlex.join([sys.executable, str(Path(__file__).with_name("programs") / "sqlite_sink.py")])
ZOMBIE = shlex.join([sys.executable, str(Path(__file__).with_name("programs") / "zombie.py")])
SHORT = ("--faults", "app_kill", "--duration", "12s", "--app-stuck-after", "20s", "--seed", "1")
SEEDS = ("1", "2", "3")


@pytest.mark.nightly
def test_the_checklist_names_the_failed_case_and_its_fix(tmp_path):
    cases = "kill-before-produce,kill-after-end-txn,request-failed"

    done = execute(
        *CLI,
        "run",
        "--app",
        f"{BILLING} --auto-commit",
        *TOPICS,
        "--app-cases",
        cases,
        "--app-stuck-after",
        "20s",
        "--app-lanes",
        "2",
        "--store",
        tmp_path,
    )

    report = verdict_of(done, tmp_path, "app-missing")
    # The first has passed in a lane, and the second has failed there before it failed alone.
    results = report.app["cases"]
    assert [(c["name"], c["state"], "lane" in c, bool(c["faults"])) for c in results] == [
        ("request-failed", "passed", True, False),
        ("kill-before-produce", "failed", True, True),
        ("kill-after-end-txn", "not applicable", False, False),
    ]
    checked = report.adequacy["invariants-checked"]["figures"]
    assert checked["unsafe-high-watermark"] > 0, "the replicas were not sampled"
    console = console_of(done)
    for text in (
        "Cases: 1 failed, 1 passed.",
        "Set enable.auto.commit=false",
        "session timeout 6 s",
        "--app-cases kill-before-produce",
        "kill-before-produce has probably failed (unconfirmed)",
    ):
        assert text in console
    (suite,) = JUnitXml.fromfile(str(tmp_path / "latest" / "junit.xml"))
    assert [[r.type for r in case.result] for case in suite] == [
        [],
        ["failed"],
        ["not applicable"],
    ]
    summary = (tmp_path / "latest" / "summary.md").read_text().splitlines()
    failed = next(n for n, line in enumerate(summary) if line.startswith("- Case kill-before"))
    labels = [line.partition(":")[0] for line in summary[failed + 1 : failed + 4]]
    assert labels == ["  - likely cause", "  - usual fix", "  - this case alone"]
    assert summary[failed + 3].endswith(" --app-cases kill-before-produce`")
    assert "billing.py --auto-commit" in (tmp_path / "latest" / "report.html").read_text()


SHORT_CASES = ("--app-cases", "kill-after-commit,response-lost,sigterm", "--app-lanes", "2")


@pytest.mark.nightly
def test_copies_that_collide_blame_no_case(tmp_path):
    locked = f"flock -n {tmp_path}/lock-$APP_INSTANCE {BILLING}"

    done = execute(*CLI, "run", "--app", locked, *TOPICS, *SHORT_CASES, "--store", tmp_path)

    report = verdict_of(done, tmp_path)
    assert "its copies collide on a port or a folder" in console_of(done)
    assert [(c["state"], "lane" in c) for c in report.app["cases"]] == [("passed", False)] * 3


@pytest.mark.nightly
def test_a_case_that_fails_only_in_a_lane_is_unknown(tmp_path):
    flawed = f'{BILLING} $([ "$APP_LANE" = 0 ] || echo --auto-commit)'

    done = execute(
        *CLI,
        "run",
        "--app",
        flawed,
        *TOPICS,
        "--app-lanes",
        "2",
        "--app-stuck-after",
        "20s",
        "--app-cases",
        "kill-before-produce,response-lost,sigterm",
        "--store",
        tmp_path,
    )

    assert done.returncode == Verdict.UNKNOWN.exit_code, done.stderr
    assert "but passed alone" in console_of(done)


@pytest.mark.nightly
def test_lanes_with_queries_send_inputs_during_short_faults(tmp_path):
    done = execute(
        *CLI,
        "run",
        "--app",
        BILLING,
        *TOPICS,
        "--app-lanes",
        "2",
        "--app-cases",
        "kill-before-produce,response-lost,sigterm",
        "--app-expect",
        "SELECT DISTINCT id FROM orders",
        "--app-actual",
        "SELECT DISTINCT `order`.id AS id FROM invoices",
        "--store",
        tmp_path,
    )

    assert all("lane" in case for case in verdict_of(done, tmp_path).app["cases"])


@pytest.mark.nightly
def test_a_run_with_lanes_needs_their_evidence(tmp_path):
    done = execute(*CLI, "run", "--app", BILLING, *TOPICS, *SHORT_CASES, "--store", tmp_path)
    lane = verdict_of(done, tmp_path).app["cases"][0]["lane"]
    assert execute(*CLI, "archive", tmp_path / "latest", tmp_path / "kept").returncode == 0
    (copy,) = (tmp_path / "kept").iterdir()
    assert execute(*CLI, "verify", copy).returncode == 0

    (copy / "lanes" / str(lane) / "faults.jsonl").write_text("")

    assert "has changed since the run was sealed" in console_of(execute(*CLI, "verify", copy))


@pytest.mark.nightly
@pytest.mark.usefixtures("maven")
@pytest.mark.parametrize("program", PROGRAMS.values(), ids=PROGRAMS)
def test_a_bug_fails_its_case_alone(tmp_path, program):
    words = program.arguments("wrong", is_alone=True)

    done = execute(*CLI, "run", *words, "--store", tmp_path)

    assert done.returncode == 1, done.stderr
    assert f"Case {program.case} failed" in done.stderr
    assert "usual fix:" in done.stderr


@pytest.mark.nightly
def test_an_instance_that_writes_after_its_freeze_fails_that_case(tmp_path):
    done = execute(
        *CLI,
        "run",
        "--app",
        ZOMBIE,
        *TOPICS,
        "--guarantee",
        "exactly-once",
        "--app-cases",
        "frozen",
        "--store",
        tmp_path,
    )

    report = verdict_of(done, tmp_path, "app-duplicate")
    assert [(case["name"], case["state"]) for case in report.app["cases"]] == [("frozen", "failed")]
    assert "The frozen instance and its successor both wrote" in console_of(done)


@pytest.mark.nightly
def test_auto_commit_loses_orders_and_the_verdict_says_how(tmp_path):
    done = execute(
        *CLI, "run", "--app", f"{BILLING} --auto-commit", *TOPICS, *SHORT, "--store", tmp_path
    )

    report = verdict_of(done, tmp_path, "app-missing")
    assert kinds_ruled(report, "forbidden") == {("app-missing", "skipped")}
    console = console_of(done)
    assert "orders never reached 'invoices'." in console
    assert "Group billing had committed past" in console
    assert "killed at" in console


@pytest.mark.nightly
@pytest.mark.parametrize("seed", SEEDS)
@pytest.mark.parametrize(("flag", "forbidden"), [("", []), ("--auto-commit", ["app-missing"])])
def test_the_python_service(tmp_path, seed, flag, forbidden):
    done = execute(
        *CLI, "run", "--app", f"{BILLING} {flag}", *TOPICS, "--seed", seed, "--store", tmp_path
    )

    verdict_of(done, tmp_path, *forbidden)


@pytest.mark.nightly
@pytest.mark.usefixtures("maven")
@pytest.mark.parametrize("seed", SEEDS)
@pytest.mark.parametrize(
    ("setting", "forbidden"), [("exactly_once_v2", []), ("at_least_once", ["app-duplicate"])]
)
def test_kafka_streams(tmp_path, seed, setting, forbidden):
    program = EXAMPLES / "streams" / "run.py"

    done = execute(sys.executable, program, setting, "--seed", seed, "--store", tmp_path)

    # A repeated input continues the counts if its first update had reached the changelog.
    report = verdict_of(done, tmp_path, *forbidden, possible=["wrong-count"])
    assert report.checkers["wrong-count"] == "ran"


@pytest.mark.nightly
@pytest.mark.usefixtures("maven")
@pytest.mark.parametrize("seed", SEEDS)
@pytest.mark.parametrize(
    ("words", "forbidden"),
    [
        ("at-least-once", []),
        ("exactly-once", ["app-duplicate"]),
        ("exactly-once --exactly-once-source", []),
    ],
)
def test_kafka_connect_with_debezium(tmp_path, seed, words, forbidden):
    require("curl", "curl")
    require("pg_lsclusters", "postgresql")
    program = EXAMPLES / "connect" / "run.py"

    done = execute(sys.executable, program, *words.split(), "--seed", seed, "--store", tmp_path)

    verdict_of(done, tmp_path, *forbidden)


@pytest.mark.nightly
def test_a_sink_is_verified_by_its_dump_and_injected_anomalies_are_found(run_scenario):
    result = run_scenario(
        app=f"{SINK} store {{bootstrap}}",
        app_input="events",
        app_dump=f"{SINK} dump",
        app_record=lambda id_, key: f"{key},{id_}".encode(),
        guarantee="exactly-once",
        app_ordered=True,
        faults=("app_kill", "app_scale"),
        duration_s=25,
    )

    assert result.verdict is Verdict.VALID, result.report.reasons
    names = [name for name in INJECTIONS if name.startswith("app-")]
    outcomes = self_test(result.run_dir.path, only=names).injections
    # A wrong result can be injected only into a run with queries.
    expected = dict.fromkeys(names, "found") | {"app-result": "not planted"}
    assert {each.name: each.outcome for each in outcomes} == expected


@pytest.mark.nightly
def test_a_program_that_cannot_restart_is_stuck(tmp_path):
    once = f'mkdir "$APP_STATE_DIR/lock" && exec {BILLING}'

    done = execute(*CLI, "run", "--app", once, *TOPICS, *SHORT, "--store", tmp_path)

    verdict_of(done, tmp_path, "app-stuck")


@pytest.mark.nightly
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


@pytest.mark.nightly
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


@pytest.mark.nightly
@pytest.mark.usefixtures("maven")
def test_a_service_of_a_compose_file(tmp_path, foreign_image):
    streams = EXAMPLES / "streams"
    subprocess.run(
        ["mvn", "-q", "compile", "dependency:copy-dependencies"], cwd=streams, check=True
    )
    java = ["java", "-Xmx192m", "-cp", "/app/classes:/app/dependency/*"]
    service = {
        "image": foreign_image,
        "entrypoint": [*java, "Counts", "exactly_once_v2"],
        "init": True,
        "volumes": [f"{streams}/target:/app:ro"],
        "depends_on": ["kafka-1"],
    }
    (tmp_path / "app.yaml").write_text(yaml.safe_dump({"services": {"counts": service}}))

    done = execute(
        *CLI,
        "run",
        "--compose",
        EXAMPLES / "compose.yaml",
        "--compose",
        tmp_path / "app.yaml",
        "--app-service",
        "counts",
        "--app-input",
        "orders",
        "--app-output",
        "counts",
        "--guarantee",
        "exactly-once",
        "--faults",
        "app_kill,app_pause,app_wipe,app_scale",
        "--duration",
        "40s",
        "--seed",
        "1",
        "--store",
        tmp_path,
        KAFKA_IMAGE=foreign_image,
    )

    report = verdict_of(done, tmp_path)
    assert len({fault.name for fault in report.faults}) == 4
    # Followers fetch on the same listener, with read_uncommitted.
    assert list(report.app["settings"]["isolation"]) == ["read_committed"]
    assert (tmp_path / "latest" / "app" / "instance-1.log").stat().st_size
    assert left_behind((tmp_path / "latest").resolve()) == []


@pytest.mark.nightly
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
