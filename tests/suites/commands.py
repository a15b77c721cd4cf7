"""Runs the command line and the examples as a user would, and installs the tools that they need."""

import os
import shlex
import shutil
import subprocess
import sys
from pathlib import Path

from harness.core.verdict import Verdict
from harness.journals.run_dir import RunDir
from harness.journals.verdict import read_verdict
from harness.provision import apt
from tests.suites.verdicts import assert_forbids

EXAMPLES = Path(__file__).resolve().parents[2] / "examples"
PROGRAMS = Path(__file__).with_name("programs")
CLI = [sys.executable, "-m", "kafka_chaos.cli.main"]
BILLING = shlex.join([sys.executable, str(EXAMPLES / "billing" / "billing.py")])
TOPICS = ("--app-input", "orders", "--app-output", "invoices")


def execute(*words, **variables):
    environment = {**os.environ, "CI": "1", **variables}
    return subprocess.run(
        words, capture_output=True, text=True, timeout=1800, check=False, env=environment
    )


def verdict_of(done, store, *forbidden, possible=()):
    """Return a run's verdict, which must forbid these anomalies and at most the `possible` ones."""
    assert (store / "latest" / "verdict.json").is_file(), done.stderr
    report = read_verdict(RunDir((store / "latest").resolve()))
    assert_forbids(report, forbidden, possible)
    assert report.verdict is (Verdict.INVALID if forbidden else Verdict.VALID), report.reasons
    assert done.returncode == report.verdict.exit_code
    return report


def states(report):
    """Return the state of each case of the checklist, by name."""
    return {case["name"]: case["state"] for case in report.app["cases"]}


def require(program, package):
    if shutil.which(program) is None:
        apt.update_lists(say=print)
        apt.install([package], say=print)


def require_maven():
    require("mvn", "maven")
    require("javac", "default-jdk-headless")
