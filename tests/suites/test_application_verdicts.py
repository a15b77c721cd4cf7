"""Programs whose verdict depends on several outputs, on batches or on how they are started."""

import shlex
import subprocess
import sys
from pathlib import Path

import pytest

from harness.journals.run_dir import RunDir
from harness.journals.verdict import read_verdict
from tests.suites.test_applications import BILLING, CLI, TOPICS, execute, verdict_of
from tests.suites.verdicts import kinds_ruled

pytestmark = [pytest.mark.docker, pytest.mark.nightly]

ORDERS = shlex.join([sys.executable, str(Path(__file__).with_name("programs") / "orders.py")])
KILLS = ("--faults", "app_kill", "--duration", "12s", "--seed", "1")
IMPATIENT = ("--app-stuck-after", "20s")
DUMP = ("--app-dump", f"{ORDERS} dump")


def run(store, command, *words):
    done = execute(*CLI, "run", "--app", command, *TOPICS, *KILLS, "--store", store, *words)
    return done, " ".join(done.stderr.split())


def test_a_dual_write_is_invalid_and_the_result_counts_each_output(tmp_path):
    done, console = run(tmp_path, f"{ORDERS} dual_write", *DUMP, *IMPATIENT)

    counts = verdict_of(done, tmp_path, "app-missing").app["by_output"]
    assert "orders never reached 'invoices'." in console
    assert "Each input must reach 'invoices' and the dump" in console
    assert f"{counts['invoices']:,} in 'invoices', {counts['(dump)']:,} in the dump" in console


@pytest.mark.parametrize(
    ("program", "words"),
    [("repeated_dual_write", DUMP), ("batch_by_count", ()), ("parallel_workers", ())],
)
def test_a_correct_program_is_valid(tmp_path, program, words):
    done, _ = run(tmp_path, f"{ORDERS} {program}", *words)

    verdict_of(done, tmp_path)


def test_inputs_that_wait_in_a_retry_topic_are_not_lost(tmp_path):
    done, console = run(tmp_path, f"{ORDERS} retry_topic 300", *IMPATIENT)

    assert done.returncode == 3, console
    report = read_verdict(RunDir((tmp_path / "latest").resolve()))
    assert kinds_ruled(report, "unknown") == {("app-missing", "pending")}
    assert "orders-retry" in console
    assert "--app-stuck-after" in console


def test_inputs_that_the_retry_consumer_drops_are_lost(tmp_path):
    done, _ = run(tmp_path, f"{ORDERS} retry_topic 1 nowhere", *IMPATIENT)

    verdict_of(done, tmp_path, "app-missing")


def test_instances_that_each_process_everything_are_rejected_before_any_fault(tmp_path):
    done, console = run(tmp_path, f"{ORDERS} group_per_instance")

    assert done.returncode == 2, console
    assert "Use --app-instances 1" in console
    assert "fault 1" not in console


def test_a_script_that_only_launches_the_program_is_rejected(tmp_path):
    request = tmp_path / "brokers"
    daemon = (
        f"until [ -s {request} ]; do sleep 0.1; done; "
        f"KAFKA_BOOTSTRAP_SERVERS=$(head -1 {request}) exec {BILLING}"
    )
    with subprocess.Popen(["sh", "-c", daemon]) as program:
        try:
            done, console = run(tmp_path / "runs", f"echo {{bootstrap}} >> {request}; sleep 600")
        finally:
            program.kill()

    assert done.returncode == 2, console
    assert "only launches it" in console


def test_a_program_that_ignores_the_brokers_of_the_run_is_stopped_early(tmp_path):
    command = f"KAFKA_BOOTSTRAP_SERVERS=127.0.0.1:1 {BILLING}"

    done, console = run(tmp_path, command, "--app-ready-within", "30s")

    assert done.returncode == 2, console
    assert "did not connect to the run's brokers" in console
