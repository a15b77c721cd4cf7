"""The README's command for a program, with two cases of the checklist."""

import pytest

from tests.suites.commands import BILLING, CLI, TOPICS, execute, states, verdict_of
from tests.suites.console import console_of
from tests.suites.leftovers import left_behind

pytestmark = [pytest.mark.docker, pytest.mark.program]

FLAGS = (
    "--app-cases request-failed,kill-before-produce --app-stuck-after 10s "
    "--brokers 1 --replication-factor 1 --min-isr 1 --seed 1"
)


def test_auto_commit_fails_only_its_case_and_gets_its_fix(tmp_path):
    program = f"{BILLING} --auto-commit"

    done = execute(*CLI, "run", "--app", program, *TOPICS, *FLAGS.split(), "--store", tmp_path)

    report = verdict_of(done, tmp_path, "app-missing")
    assert states(report) == {"request-failed": "passed", "kill-before-produce": "failed"}
    assert "Set enable.auto.commit=false" in console_of(done)
    assert left_behind((tmp_path / "latest").resolve()) == []
