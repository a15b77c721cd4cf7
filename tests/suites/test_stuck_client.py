"""A consumer that hangs during a whole run."""

import subprocess

import psutil
import pytest

from harness.core.wait import wait_until
from harness.journals.clients import STUCK_CLIENTS
from tests.suites.commands import CLI

pytestmark = [pytest.mark.docker, pytest.mark.nightly]


def test_only_the_hung_consumer_is_stuck_and_the_summary_names_its_stacks(tmp_path):
    words = ("--faults", "broker_kill", "--duration", "15s", "--rate", "100", "--seed", "1")
    command = [*CLI, "run", *words, "--store", tmp_path]

    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as run:
        wait_until(lambda: list(tmp_path.glob("*/faults.jsonl")), timeout_s=600, what="the load")
        for client in psutil.Process(run.pid).children():
            if client.cmdline()[-1].endswith("process-100.json"):
                client.suspend()
        console = run.communicate(timeout=900)[0]

    assert run.returncode == 1, console
    assert [(s.process, s.task) for s in STUCK_CLIENTS.read(tmp_path / "latest")] == [(100, "poll")]
    assert "stacks: clients/process-100.stacks" in (tmp_path / "latest/summary.md").read_text()
