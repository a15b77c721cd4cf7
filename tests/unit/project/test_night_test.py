"""`make night-test`: its order, its budget and its file of results."""

import math
import shutil
import signal
import subprocess
import sys
from dataclasses import replace

import pytest

from harness.core.wait import wait_until
from tests.night.results import FAILED, PASSED, RESULTS, ROOT, SKIPPED, Result, read_results, record
from tests.night.schedule import Candidate, next_batch


def order_of(entries, budget_s=math.inf):
    """Return the batches of tests, each given as (file::name, is_core, result, commit, ended)."""
    waiting = [Candidate(test=e[0], is_core=e[1], needs_engine=True) for e in entries]
    results = {
        test: Result(test=test, result=result, commit=commit, ended=ended, seconds="10")
        for test, _, result, commit, ended in entries
    }
    batches = []
    while batch := next_batch(waiting, results, left_s=budget_s, is_current="now".__eq__):
        batches.append([each.test for each in batch])
        waiting = [each for each in waiting if each not in batch]
        budget_s -= 10 * len(batch)
    return batches


ENTRIES = [
    ("a::recent", False, PASSED, "old", "5"),
    ("a::core that has passed here", True, PASSED, "now", "6"),
    ("b::waiting", False, PASSED, "old", "2"),
    ("a::oldest", False, PASSED, "old", "1"),
    ("a::core", True, PASSED, "old", "4"),
    ("b::failed", False, FAILED, "now", "7"),
]


def test_failures_come_first_and_then_the_core_and_a_file_shares_a_process():
    assert order_of(ENTRIES) == [
        ["b::failed"],
        ["a::core"],
        ["a::oldest", "a::recent", "a::core that has passed here"],
        ["b::waiting"],
    ]


def test_a_budget_goes_to_those_that_have_waited_longest_whatever_their_file():
    assert order_of(ENTRIES, 45) == [["b::failed"], ["a::core"], ["a::oldest"], ["b::waiting"]]


def test_a_skip_does_not_replace_a_result(tmp_path):
    failed = Result(test='a::b["\t]', result=FAILED, commit="1", reason="why")
    record(tmp_path / "results", failed)

    record(tmp_path / "results", replace(failed, result=SKIPPED))

    assert read_results(tmp_path / "results") == {failed.test: failed}


def test_the_committed_results_name_files_that_exist():
    files = {test.partition("::")[0] for test in read_results(RESULTS)}

    assert files
    assert [file for file in files if not (ROOT / file).is_file()] == []


TESTS = """
import os, pathlib, time, pytest
pytestmark = pytest.mark.nightly
def test_right(): pass
def test_wrong(): assert False, "in /some/folder/file"
def test_slow():
    if marker := os.environ.get("MARKER"):
        pathlib.Path(marker).touch()
        time.sleep(60)
"""
IDS = {name: f"tests/suites/test_a.py::test_{name}" for name in ("right", "wrong", "slow")}


class TestInAProject:
    """The real command, in a repository with three tests."""

    @pytest.fixture
    def project(self, tmp_path, monkeypatch):
        monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
        monkeypatch.setenv("PYTHONPATH", str(ROOT))
        self.folder = tmp_path / "project"
        for each in (ROOT / "tests").iterdir():
            (self.folder / "tests" / each.stem).mkdir(parents=True, exist_ok=True)
        for name in ("__main__", "plugin", "results", "schedule"):
            shutil.copy(RESULTS.with_name(f"{name}.py"), self.folder / "tests" / "night")
        (self.folder / "tests" / "suites" / "test_a.py").write_text(TESTS)
        (self.folder / ".gitignore").write_text("__pycache__\n")
        (self.folder / "pyproject.toml").write_text(
            '[project]\nversion = "1"\n[tool.pytest.ini_options]\nmarkers = ["nightly"]\n'
        )
        self.git("init", "--initial-branch=main")
        self.commit()

    def git(self, *words):
        identity = ("-c", "user.name=test", "-c", "user.email=test@example.org")
        subprocess.run(["git", *identity, *words], cwd=self.folder, check=True)

    def commit(self):
        self.git("add", "--all")
        self.git("commit", "--allow-empty", "--message=change")

    def start(self, *words):
        command = [sys.executable, "-m", "tests.night", *words]
        return subprocess.Popen(command, cwd=self.folder, stdout=subprocess.PIPE, text=True)

    def results(self):
        return read_results(self.folder / RESULTS.relative_to(ROOT))

    def test_a_stopped_pass_keeps_the_results_so_far(self, project, tmp_path, monkeypatch):
        monkeypatch.setenv("MARKER", str(tmp_path / "started"))
        night = self.start()
        wait_until((tmp_path / "started").exists, timeout_s=120, what="the slow test")

        night.send_signal(signal.SIGTERM)
        printed, _ = night.communicate()

        assert night.returncode == 1
        assert printed.endswith(
            "1 of the 3 tests outside the gate have passed since the last release.\n"
        )
        results = {name: self.results()[test] for name, test in IDS.items()}
        assert [each.result for each in results.values()] == [PASSED, FAILED, "not run"]
        assert results["wrong"].reason == "AssertionError: in file"

    @pytest.mark.parametrize("difference", ["file", "branch"])
    def test_only_a_commit_on_main_is_recorded(self, project, difference):
        if difference == "file":
            (self.folder / "tests" / "suites" / "test_a.py").write_text(TESTS + "\n")
        else:
            self.git("switch", "--create", "other")
            self.commit()

        night = self.start("--subject", "right")
        printed, _ = night.communicate()

        assert (night.returncode, self.results()) == (0, {})
        assert "This time: 1 passed, 0 failed" in printed
