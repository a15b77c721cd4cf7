"""Programs whose verdict depends on several outputs, on batches or on how they are started."""

import shlex
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from harness.journals.faults import read_faults
from harness.journals.run_dir import RunDir
from harness.journals.verdict import read_verdict
from kafka_chaos.scenarios.checklist import case_steps
from tests.bench.checklist import PROGRAMS
from tests.suites.commands import BILLING, CLI, TOPICS, execute, verdict_of
from tests.suites.console import console_of
from tests.suites.verdicts import kinds_ruled

pytestmark = [pytest.mark.docker, pytest.mark.nightly]

ORDERS = shlex.join([sys.executable, str(Path(__file__).with_name("programs") / "orders.py")])
FRAGILE_RELAY = (sys.executable, str(Path(__file__).with_name("programs") / "fragile_relay.py"))
KILLS = ("--faults", "app_kill", "--duration", "12s", "--seed", "1")
CASES = ("--app-cases", "kill-before-first-commit,kill-before-produce,sigterm")
IMPATIENT = ("--app-stuck-after", "20s")
DUMP = ("--app-dump", f"{ORDERS} dump")


def run(store, command, *words):
    done = execute(*CLI, "run", "--app", command, *TOPICS, *KILLS, "--store", store, *words)
    return done, console_of(done)


def checklist(store, command, *words):
    done = execute(*CLI, "run", "--app", command, *TOPICS, "--store", store, *words)
    return done, console_of(done)


def states(report):
    return [case["state"] for case in report.app["cases"]]


def test_a_loss_without_a_fault_ends_the_run_and_gets_no_advice_of_a_case(tmp_path):
    done, console = checklist(tmp_path, f"{ORDERS} filtering", *CASES)

    report = verdict_of(done, tmp_path, "app-missing")
    assert states(report) == ["not reached", "not tried", "not tried"]
    assert "This happens without any fault" in console
    assert "auto.offset.reset" not in console


def test_the_run_asks_which_outputs_are_required_if_one_gets_nothing(tmp_path):
    words = ("--app-output", "audit", "--app-cases", "sigterm", "--app-stuck-after", "10s")

    done, console = checklist(tmp_path, BILLING, *words)

    assert done.returncode == 2, console
    assert "0 reached 'audit'. Give --app-require invoices,audit" in console


def test_inputs_from_before_the_first_output_are_required_once_the_program_has_begun(tmp_path):
    done, console = checklist(
        tmp_path,
        f"{ORDERS} marks_before_sending",
        *CASES,
        "--app-instances",
        "1",
        "--fail-fast",
        "--app-stuck-after",
        "10s",
    )

    assert states(verdict_of(done, tmp_path, "app-missing")) == ["failed", "not tried", "not tried"]
    assert "auto.offset.reset" not in console


def test_a_liveness_probe_permits_a_hang_and_the_result_shows_it(tmp_path):
    words = PROGRAMS["waits_for_failed_send"].arguments("wrong", is_alone=True)

    done = execute(*CLI, "run", *words, "--app-liveness", "5s", "--store", tmp_path)

    assert ("app-stuck", "probed") in kinds_ruled(verdict_of(done, tmp_path), "permitted")
    assert "most recent call first" in (tmp_path / "latest/app/hang-1.stacks").read_text()


@pytest.mark.parametrize("rejoins", [False, True])
def test_an_instance_that_stays_out_of_its_group_has_hung_although_the_other_works(
    tmp_path, rejoins
):
    program = [*FRAGILE_RELAY, "lost its partitions", *["rejoins"] * rejoins]
    done = execute(
        *CLI,
        "run",
        "--app",
        shlex.join(program),
        "--app-input",
        "events",
        "--app-output",
        "copies",
        "--app-cases",
        "rebalance-in-outage",
        "--app-stuck-after",
        "15s",
        "--store",
        tmp_path,
    )

    report = verdict_of(done, tmp_path, *["app-stuck"] * (not rejoins))
    assert states(report) == ["passed" if rejoins else "failed"]
    assert ("An instance left its group" in console_of(done)) is not rejoins


@pytest.mark.parametrize(
    ("stops_at", "cases", "expected"),
    [
        ("no such error", "connections-reset,kafka-unreachable", ["passed", "passed"]),
        # librdkafka logs this after a reset, but not after an orderly close.
        ("POLLHUP", "connections-reset", ["failed"]),
        ("_ALL_BROKERS_DOWN", "kafka-unreachable", ["failed"]),
    ],
)
def test_a_program_that_stops_when_it_loses_its_connections_has_hung(
    tmp_path, stops_at, cases, expected
):
    done = execute(
        *CLI,
        "run",
        "--app",
        shlex.join([*FRAGILE_RELAY, stops_at]),
        "--app-input",
        "events",
        "--app-output",
        "copies",
        "--app-cases",
        cases,
        "--app-stuck-after",
        "20s",
        "--store",
        tmp_path,
    )

    assert states(verdict_of(done, tmp_path, *["app-stuck"] * ("failed" in expected))) == expected


def test_the_mix_fills_a_duration_after_the_cases(tmp_path):
    others = ",".join(name for name in case_steps() if name != "sigterm")
    done = execute(
        *CLI,
        "run",
        *PROGRAMS["recreates_table"].arguments("right"),
        "--app-instances",
        "1",
        "--duration",
        "70s",
        "--skip",
        others,
        "--seed",
        "1",
        "--store",
        tmp_path,
    )

    report = verdict_of(done, tmp_path)
    of_cases = {fault for case in report.app["cases"] for fault in case["faults"]}
    assert of_cases
    assert {fault.id for fault in report.faults} > of_cases
    assert report.timing_s["faults"] >= 70


def test_after_an_interrupt_the_result_names_the_case_to_repeat(tmp_path):
    words = ["--app", f"{BILLING} --auto-commit", *TOPICS, "--store", tmp_path]
    words += ["--app-cases", "kill-before-produce,frozen"]
    with subprocess.Popen([*CLI, "run", *words], stderr=subprocess.PIPE, text=True) as harness:
        assert any("(unconfirmed)" in line for line in harness.stderr)
        harness.send_signal(signal.SIGINT)
        console = " ".join(harness.stderr.read().split())

    assert "Case kill-before-produce is unconfirmed" in console
    assert "--app-cases kill-before-produce" in console
    assert "lower --rate" not in console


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
    assert not read_faults((tmp_path / "latest").resolve(strict=True))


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
