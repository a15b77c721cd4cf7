"""A pytest plugin that records results: `pytest -p tests.night.plugin`.

It also has the options with which `python -m tests.night` lists and selects tests.
"""

import json
import time
from collections import defaultdict
from dataclasses import asdict
from datetime import UTC, datetime
from pathlib import Path

import pytest

from tests.night.results import (
    FAILED,
    PASSED,
    RESULTS,
    SKIPPED,
    Result,
    commit_on_main,
    is_checked_out,
    record,
)
from tests.night.schedule import Candidate

_LONGEST_REASON = 160


def pytest_addoption(parser):
    group = parser.getgroup("night")
    group.addoption("--results", type=Path, default=RESULTS, help="the file of last results")
    group.addoption("--outcomes", type=Path, help="a second file, written for any checkout")
    group.addoption("--list-into", type=Path, help="write the selected tests as JSON")
    group.addoption("--batch", type=Path, help="JSON: run only these ids, each by its latest start")


def pytest_configure(config):
    if not config.option.collectonly:
        config.pluginmanager.register(Recorder(config.option.results, config.option.outcomes))
    if config.option.batch:
        config.pluginmanager.register(Batch(json.loads(config.option.batch.read_text())))


def pytest_collection_finish(session):
    if path := session.config.option.list_into:
        candidates = [
            Candidate(
                test=item.nodeid,
                is_core=bool(item.get_closest_marker("core")),
                needs_engine=bool(item.get_closest_marker("docker")),
            )
            for item in session.items
        ]
        path.write_text(json.dumps([asdict(each) for each in candidates]))


class Batch:
    """Runs the given tests, until one would start after its time on the monotonic clock."""

    def __init__(self, latest_start_s):
        self._latest_start_s = latest_start_s

    def pytest_collection_modifyitems(self, items):
        items[:] = [item for item in items if item.nodeid in self._latest_start_s]

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_protocol(self, item, nextitem):
        result = yield
        if nextitem and time.monotonic() > self._latest_start_s[nextitem.nodeid]:
            item.session.shouldstop = "the next test does not fit into the budget"
        return result


class Recorder:
    """Writes each result as soon as its test has ended. An interrupted test has none."""

    def __init__(self, results, outcomes):
        self._results, self._outcomes = results, outcomes
        self._commit = commit_on_main()
        self._reports = defaultdict(list)

    def pytest_report_header(self):
        if self._commit is None:
            return "Results are not recorded, because the files are not those of a commit on main."
        return f"Results are recorded for {self._commit}."

    def pytest_runtest_logreport(self, report):
        self._reports[report.nodeid].append(report)

    def pytest_runtest_logfinish(self, nodeid):
        reports = self._reports.pop(nodeid)
        failed = [each for each in reports if each.failed]
        skipped = [each for each in reports if each.skipped]
        # The report of a subtest has a context, and its time is also in that of its test.
        seconds = sum(each.duration for each in reports if not hasattr(each, "context"))
        result = Result(
            result=FAILED if failed else SKIPPED if skipped else PASSED,
            commit=self._commit or "",
            ended=datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%S"),
            seconds=f"{seconds:.1f}",
            test=nodeid,
            reason=next(map(_reason, [*failed, *skipped]), ""),
        )
        if self._outcomes:
            record(self._outcomes, result)
        if self._commit and is_checked_out(self._commit):
            record(self._results, result)


def _reason(report):
    """Return the first line of the message, without the folders of this machine's paths."""
    if isinstance(report.longrepr, tuple):
        message = report.longrepr[2]
    else:
        crash = getattr(report.longrepr, "reprcrash", None)
        message = crash.message if crash else report.longreprtext
    words = message.strip().partition("\n")[0].split()
    return " ".join(word.rpartition("/")[2] for word in words)[:_LONGEST_REASON]
