"""Hypothesis profiles, the selection of tiers, and fixtures for all tests."""

import gc
import re
import sys
import threading
import time
from collections.abc import Iterator
from functools import cache
from pathlib import Path

import pytest
from hypothesis import HealthCheck, settings

from kafka_chaos.pytest_plugin import require_engine

pytest.register_assert_rewrite("tests.experiments", "tests.suites.verdicts")

# Deadlines would only measure the machine's load. The gate uses the same examples for every
# change, and the nightly tier uses new ones.
settings.register_profile(
    "gate",
    deadline=None,
    derandomize=True,
    max_examples=40,
    suppress_health_check=[HealthCheck.too_slow],
)
settings.register_profile(
    "night", parent=settings.get_profile("gate"), derandomize=False, max_examples=1000
)
settings.load_profile("gate")

# The agent and the brokers' supervisor run only in Linux containers.
collect_ignore = [] if sys.platform == "linux" else ["unit/compose"]


_TESTS = Path(__file__).parent
_OUTSIDE_THE_GATE = [_TESTS / name for name in ("bench", "guest", "hosts", "kubernetes")]


def pytest_itemcollected(item: pytest.Item) -> None:
    """Mark the core, and the folders that have no test of the gate, as nightly."""
    if item.get_closest_marker("core") or any(map(item.path.is_relative_to, _OUTSIDE_THE_GATE)):
        item.add_marker(pytest.mark.nightly)


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Deselect nightly tests, unless -m names that mark or -k names their file."""
    if "nightly" in (config.getoption("-m") or ""):
        return
    named = set(re.findall(r"\w+", config.getoption("-k") or ""))
    left_out = [
        item
        for item in items
        if item.get_closest_marker("nightly") and item.path.stem.removeprefix("test_") not in named
    ]
    if left_out:
        config.hook.pytest_deselected(items=left_out)
        items[:] = [item for item in items if item not in left_out]


def pytest_collection_finish() -> None:
    """Keep the collected tests out of garbage collections, each of which would take a second."""
    gc.freeze()


def pytest_runtest_setup(item: pytest.Item) -> None:
    """Skip tests that need a Docker engine where there is none; under CI, fail them."""
    if item.get_closest_marker("docker"):
        require_engine()


@pytest.fixture(scope="session", autouse=True)
def _own_state(tmp_path_factory: pytest.TempPathFactory) -> Iterator[None]:
    """Keep the record of the tests' runs out of the home folder."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("XDG_STATE_HOME", str(tmp_path_factory.mktemp("state")))
        yield


@pytest.fixture(scope="session", autouse=True)
def _commands_built_once() -> Iterator[None]:
    """Typer builds every command for each call, which takes longer than most commands do."""
    import typer.main

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(typer.main, "get_command_from_info", cache(typer.main.get_command_from_info))
        yield


@pytest.fixture
def instant_time(monkeypatch: pytest.MonkeyPatch) -> list[float]:
    """Make every wait advance a fake clock instead of blocking. Returns that clock, in seconds."""
    clock = [1000.0]
    real_wait = threading.Event.wait

    def wait(self: threading.Event, timeout: float | None = None) -> bool:
        if timeout is None:
            # It waits for another thread, as `Thread.start` does, and not for time to pass.
            return real_wait(self)
        if not self.is_set():
            # A timeout below the clock's precision would never expire.
            clock[0] += max(timeout, 1e-6)
            # A thread that waits must not keep the interpreter from the one that it waits for.
            time.sleep(0)  # noqa: TID251 (no time passes)
        return self.is_set()

    monkeypatch.setattr(threading.Event, "wait", wait)
    monkeypatch.setattr(time, "monotonic", lambda: clock[0])
    monkeypatch.setattr(time, "monotonic_ns", lambda: int(clock[0] * 1e9))
    return clock


@pytest.fixture
def own_checkers(monkeypatch: pytest.MonkeyPatch) -> None:
    """Forget the checkers and frames that a test registers."""
    from verifiers.checks.checker import CHECKERS
    from verifiers.checks.frame import FRAMES

    for registry in (CHECKERS, FRAMES):
        registry.load()
        monkeypatch.setattr(registry, "_entries", dict(registry._entries))
