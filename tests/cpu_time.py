"""A pytest plugin that prints the CPU time of the tests by folder: `pytest -p tests.cpu_time`.

It counts pytest and the processes that it starts, such as Spark's JVM, but no container.
"""

from collections import Counter
from contextlib import suppress
from pathlib import PurePosixPath

import psutil
import pytest

_COLLECTION = "collection/imports"
_DEPTH = 4
_LEAST_S = 1.0

_seconds_by_file = Counter()


def _used_s():
    own, total_s = psutil.Process(), 0.0
    for process in (own, *own.children(recursive=True)):
        with suppress(psutil.NoSuchProcess):
            times = process.cpu_times()
            total_s += times.user + times.system + times.children_user + times.children_system
    return total_s


def _charge(file):
    _seconds_by_file[file] += _used_s() - _seconds_by_file.total()


def pytest_collection_finish():
    _charge(_COLLECTION)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_protocol(item, nextitem):
    result = yield
    if nextitem is None or nextitem.path != item.path:
        _charge(item.nodeid.partition("::")[0])
    return result


def pytest_sessionfinish(session):
    if hasattr(session.config, "workeroutput"):
        session.config.workeroutput["cpu_time"] = dict(_seconds_by_file)


@pytest.hookimpl(optionalhook=True)
def pytest_testnodedown(node):
    """Add what a worker of pytest-xdist has measured."""
    _seconds_by_file.update(getattr(node, "workeroutput", {}).get("cpu_time", {}))


def pytest_terminal_summary(terminalreporter):
    folders = {}
    for file, seconds in _seconds_by_file.items():
        path = PurePosixPath(file)
        folders.setdefault("/".join(path.parent.parts[:_DEPTH]), Counter())[path.name] = seconds
    terminalreporter.section(f"{_seconds_by_file.total():.0f} s of CPU time, by folder")
    for folder, files in sorted(folders.items(), key=lambda each: -each[1].total()):
        if files.total() >= _LEAST_S:
            largest = ", ".join(f"{name} {seconds:.0f} s" for name, seconds in files.most_common(3))
            terminalreporter.write_line(f"{files.total():5.0f} s  {folder}  ({largest})")
