"""The cases on request in which the input is idle, or the endpoint refuses with a chosen status."""

import shlex
import sys
from pathlib import Path

import pytest

from tests.suites.commands import CLI, execute, verdict_of

pytestmark = [pytest.mark.docker, pytest.mark.nightly]

NOTIFIER = [sys.executable, str(Path(__file__).with_name("programs") / "notifier.py")]
CASES = ("idle-input", "idle-after-marker", "endpoint-refuses")


@pytest.mark.parametrize(
    ("variant", "state", "anomalies"),
    [("right", "passed", ()), ("wrong", "failed", ("app-stuck", "app-missing"))],
)
def test_each_case_fails_only_for_the_program_with_its_bug(tmp_path, variant, state, anomalies):
    done = execute(
        *CLI,
        "run",
        "--app",
        shlex.join([*NOTIFIER, variant]),
        "--app-instances",
        "1",
        "--app-input",
        "orders",
        "--app-endpoint",
        "auto",
        "--app-endpoint-status",
        "401",
        "--app-cases",
        ",".join(CASES),
        "--app-outage",
        "25s",
        "--app-stuck-after",
        "15s",
        "--rate",
        "100",
        "--store",
        tmp_path,
    )

    report = verdict_of(done, tmp_path, *anomalies)
    assert {case["name"]: case["state"] for case in report.app["cases"]} == dict.fromkeys(
        CASES, state
    )
    assert all(fault.proven for fault in report.faults)
