"""The first command of the README, shortened."""

import pytest

from harness.journals.run_dir import RunDir
from harness.journals.verdict import read_verdict
from tests.suites.commands import CLI, execute
from tests.suites.console import console_of
from tests.suites.leftovers import left_behind
from tests.suites.verdicts import AFTER_LEADER_CHANGE, assert_nothing_new

pytestmark = pytest.mark.docker


def test_the_default_run_injects_its_faults_and_is_valid(tmp_path):
    done = execute(*CLI, "run", "--duration", "24s", "--seed", "7", "--store", tmp_path)

    folder = (tmp_path / "latest").resolve()
    assert (folder / "verdict.json").is_file(), done.stderr
    verdict = assert_nothing_new(folder, defects=AFTER_LEADER_CHANGE)
    assert done.returncode == verdict.exit_code
    assert verdict.name in console_of(done)
    report = read_verdict(RunDir(folder))
    assert len(report.faults) >= 2
    assert all(fault.proven for fault in report.faults)
    assert report.counts.acked > 1_000
    assert (folder / "report.html").is_file()
    assert left_behind(folder) == []
