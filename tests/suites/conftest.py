"""What suites share, and tell at their end: which waits a busier machine would break."""

import logging

import pytest

from harness.core.version import DEFAULT_KAFKA
from tests.suites.commands import require_maven
from tests.suites.foreign_image import build_foreign_image

_close_waits: list[str] = []


class _CloseWaits(logging.Handler):
    def emit(self, record: logging.LogRecord) -> None:
        _close_waits.append(record.getMessage())


def pytest_configure(config: pytest.Config) -> None:
    waits = logging.getLogger("harness.core.wait")
    waits.setLevel(logging.INFO)
    waits.addHandler(_CloseWaits())


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter) -> None:
    if _close_waits:
        terminalreporter.section("waits that needed most of their limit")
        for line in _close_waits:
            terminalreporter.write_line(line)


@pytest.fixture(scope="module", autouse=True)
def one_cluster_at_a_time(_warm_runs):
    """Remove the cluster that `run_scenario` has kept before the next file starts its own."""
    yield
    _warm_runs.close(print)


@pytest.fixture(scope="module")
def maven() -> None:
    require_maven()


@pytest.fixture(scope="module")
def foreign_image() -> str:
    """An image as others publish them: no supervisor of ours, a user that is not root."""
    return build_foreign_image(DEFAULT_KAFKA)
