"""Runs the tests outside the gate, the most urgent first: `make night-test`.

The exit code is 1 if a test failed, 2 for a wrong argument, and 130 after Ctrl-C or SIGTERM.
"""

import argparse
import json
import math
import os
import signal
import subprocess
import sys
import time
from collections import Counter
from functools import cache
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest

from harness.core.errors import UsageError
from harness.parsers.duration import parse_duration_s
from tests.night.results import (
    FAILED,
    PASSED,
    RESULTS,
    ROOT,
    SKIPPED,
    commit_on_main,
    is_checked_out,
    is_since_release,
    read_results,
    results_of,
    write_results,
)
from tests.night.schedule import Candidate, expected_s, next_batch

FOLDERS = ("experiments", "suites", "unit", "clients", "spark", "night", "bench", "mutants")
"""Tests that have never run start in this order."""
WITH_OWN_TARGET = ("tests/hosts/", "tests/guest/", "tests/kubernetes/")
"""They need root and change the machine, so they run only through their own `make` targets."""
PYTEST = (sys.executable, "-m", "pytest", "-p", "tests.night.plugin", "-m", "nightly")
_ENDED_NORMALLY = (pytest.ExitCode.OK, pytest.ExitCode.TESTS_FAILED, pytest.ExitCode.INTERRUPTED)


def say(line):
    sys.stdout.write(f"{line}\n")
    sys.stdout.flush()


def collect(paths, scratch, subject=""):
    listed = scratch / "listed.json"
    done = subprocess.run(
        [*PYTEST, "--collect-only", "--quiet", f"--list-into={listed}", "-k", subject, *paths],
        cwd=ROOT,
        capture_output=True,
        text=True,
        check=False,
    )
    if done.returncode not in (pytest.ExitCode.OK, pytest.ExitCode.NO_TESTS_COLLECTED):
        raise UsageError(f"The tests cannot be listed:\n{done.stdout[-3000:]}{done.stderr}")
    return [Candidate(**each) for each in json.loads(listed.read_text())]


class Night:
    """One pass, which starts one pytest process after another."""

    def __init__(self, results, scratch, budget_s):
        self._results, self._scratch = results, scratch
        self._outcomes = scratch / "outcomes.tsv"
        self._deadline_s = time.monotonic() + budget_s
        self._child = None
        self.is_stopped, self.crashed = False, []

    def stop(self, *_):
        """Let pytest remove its clusters and exit."""
        self.is_stopped = True
        if self._child is not None and self._child.returncode is None:
            os.killpg(self._child.pid, signal.SIGINT)

    def outcomes(self):
        return read_results(self._outcomes)

    def run(self, candidates):
        last = results_of((each.test for each in candidates), read_results(self._results))
        is_current = cache(is_checked_out)
        while not self.is_stopped:
            left_s = self._deadline_s - time.monotonic()
            batch = next_batch(candidates, last, left_s=left_s, is_current=is_current)
            if not batch:
                return
            self._run_batch(batch, last)
            candidates = [each for each in candidates if each not in batch]

    def _run_batch(self, batch, last):
        say(f"== {batch[0].process}: {len(batch):,} tests")
        selection = self._scratch / "batch.json"
        starts_s = {e.test: self._deadline_s - expected_s(e, last[e.test]) for e in batch}
        selection.write_text(json.dumps(starts_s))
        options = [f"--batch={selection}", f"--results={self._results}"]
        options += [f"--outcomes={self._outcomes}", *["--verbose"] * batch[0].needs_engine]
        files = dict.fromkeys(each.file for each in batch)
        # In a process group of its own, so that Ctrl-C reaches it once, through `stop`.
        self._child = subprocess.Popen(
            [*PYTEST, *options, *files], cwd=ROOT, stdin=subprocess.DEVNULL, process_group=0
        )
        code = self._child.wait()
        if code not in _ENDED_NORMALLY and not self.is_stopped:
            self.crashed.append(f"pytest exited with {code} in {batch[0].process}")


def summary(outcomes, results):
    failures = [each for each in outcomes.values() if each.result == FAILED]
    now = Counter(each.result for each in outcomes.values())
    passed = [r for r in results.values() if r.result == PASSED and is_since_release(r.commit)]
    return [
        *(f"FAILED {each.test}: {each.reason}" for each in failures),
        f"This time: {now[PASSED]:,} passed, {now[FAILED]:,} failed, {now[SKIPPED]:,} skipped.",
        f"{len(passed):,} of the {len(results):,} tests outside the gate have passed since the "
        "last release.",
    ]


def night_test(given, scratch):
    night = Night(
        given.results, scratch, parse_duration_s(given.budget) if given.budget else math.inf
    )
    folders = [f"tests/{name}" for name in FOLDERS]
    everything = collect([*folders, *WITH_OWN_TARGET], scratch)
    selected = collect(folders, scratch, given.subject) if given.subject else everything
    candidates = [each for each in selected if not each.test.startswith(WITH_OWN_TARGET)]
    if not candidates:
        raise UsageError(f"No test matches {given.subject!r}. See the files of tests/experiments.")
    tests = [each.test for each in everything]
    if commit_on_main():
        write_results(given.results, results_of(tests, read_results(given.results)))
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, night.stop)
    night.run(candidates)
    outcomes = night.outcomes()
    for line in (
        *night.crashed,
        *summary(outcomes, results_of(tests, read_results(given.results))),
    ):
        say(line)
    has_failed = night.crashed or any(each.result == FAILED for each in outcomes.values())
    return 1 if has_failed else 130 if night.is_stopped else 0


def main(arguments):
    parser = argparse.ArgumentParser(prog="python -m tests.night")
    parser.add_argument("--budget", default="", help="start no test that would end after this time")
    parser.add_argument("--subject", default="", help="selects tests, as pytest's -k does")
    parser.add_argument("--results", type=Path, default=RESULTS, help="the file of last results")
    given = parser.parse_args(arguments)
    given.results = given.results.resolve()
    with TemporaryDirectory(prefix="kafka-chaos-night-") as scratch:
        try:
            return night_test(given, Path(scratch))
        except UsageError as error:
            say(error)
            return error.exit_code
        except KeyboardInterrupt:
            return 130


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
