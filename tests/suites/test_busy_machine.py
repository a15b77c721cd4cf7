"""A real run whose harness and clients are frozen for longer than its availability limit."""

import json
import signal
import subprocess
import sys
import threading

import pytest

from harness.core.verdict import Verdict
from harness.core.wait import pause, wait_until
from harness.journals.machine import MACHINE
from harness.processes.supervisor import signal_descendants
from verifiers.verdict.job import verify_all

pytestmark = [pytest.mark.docker, pytest.mark.nightly]

RUN = (
    "run undisturbed --brokers 1 --replication-factor 1 --min-isr 1 --rate 200 --duration 35s "
    "--available-within 10s --json"
)


def test_a_gap_is_undecided_only_because_the_stall_was_recorded(tmp_path):
    latest = tmp_path / "latest"

    def is_under_load():
        file = latest / "run.json"
        phases = json.loads(file.read_text()).get("phases", ()) if file.exists() else ()
        return any(phase["name"] == "faults" for phase in phases)

    command = [sys.executable, "-m", "kafka_chaos", *RUN.split(), "--store", str(tmp_path)]
    with subprocess.Popen(command, stdout=subprocess.PIPE) as harness:
        wait_until(is_under_load, timeout_s=300, what="the load")
        try:
            harness.send_signal(signal.SIGSTOP)
            signal_descendants(harness.pid, signal.SIGSTOP)
            pause(15, threading.Event())
        finally:
            signal_descendants(harness.pid, signal.SIGCONT)
            harness.send_signal(signal.SIGCONT)
        result = json.loads(harness.communicate(timeout=600)[0])

    assert (result["verdict"], result["liveness"]["verdict"]) == ("UNKNOWN", "UNKNOWN")
    assert any("allows: the machine stalled for" in reason for reason in result["reasons"])

    (latest / MACHINE.name).unlink()
    (control,) = verify_all([latest.resolve()])
    assert control.verdict is Verdict.INVALID
    assert control.anomalies["unavailable"].forbidden
