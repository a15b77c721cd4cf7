"""The example pipeline on a real cluster. tests/experiments/program_pipelines.py has more runs."""

import pytest

from tests.suites.commands import CLI, EXAMPLES, execute, verdict_of
from tests.suites.console import console_of
from tests.suites.pipelines import assert_only_named, example_with_bug

pytestmark = [pytest.mark.docker, pytest.mark.program]

FLAGS = (
    "--app-cases kill-with-backlog --app-stage bookkeeping --app-stuck-after 10s "
    "--brokers 1 --replication-factor 1 --min-isr 1"
)


@pytest.mark.core
def test_only_the_stage_with_a_bug_is_named(tmp_path, monkeypatch):
    monkeypatch.chdir(EXAMPLES.parent)
    (file := tmp_path / "scenario.yaml").write_text(example_with_bug("bookkeeping"))

    done = execute(*CLI, "run", file, *FLAGS.split(), "--store", tmp_path)

    report = verdict_of(done, tmp_path, "app-missing", possible=["app-stuck"])
    assert_only_named("bookkeeping", report, console_of(done))
