"""Runs of a program that end early, with a usage error or an interrupt."""

import shlex
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from harness.journals.faults import read_faults
from tests.suites.commands import BILLING, CLI, TOPICS, execute
from tests.suites.console import console_of

pytestmark = [pytest.mark.docker, pytest.mark.nightly, pytest.mark.program]

ORDERS = shlex.join([sys.executable, str(Path(__file__).with_name("programs") / "orders.py")])
KILLS = ("--faults", "app_kill", "--duration", "12s", "--seed", "1")


def run(store, command, *words):
    done = execute(*CLI, "run", "--app", command, *TOPICS, *KILLS, "--store", store, *words)
    return done, console_of(done)


def checklist(store, command, *words):
    done = execute(*CLI, "run", "--app", command, *TOPICS, "--store", store, *words)
    return done, console_of(done)


def test_the_run_asks_which_outputs_are_required_if_one_gets_nothing(tmp_path):
    words = ("--app-output", "audit", "--app-cases", "sigterm", "--app-stuck-after", "10s")

    done, console = checklist(tmp_path, BILLING, *words)

    assert done.returncode == 2, console
    assert "0 reached 'audit'. Give --app-require invoices,audit" in console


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
