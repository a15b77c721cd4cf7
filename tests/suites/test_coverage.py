"""--coverage in a search."""

import json

import pytest

from harness.core.version import DEFAULT_KAFKA
from tests.suites.commands import CLI, execute
from tests.suites.console import console_of

pytestmark = [pytest.mark.docker, pytest.mark.nightly]


def test_a_search_merges_its_runs(tmp_path):
    done = execute(
        *CLI,
        "search",
        "--budget",
        "3m",
        "--duration",
        "10s",
        "--seed",
        "1",
        "--coverage",
        "--store",
        tmp_path,
    )

    (folder,) = tmp_path.glob("*-search-1")
    first = (folder / "coverage.json").read_text()
    (build,) = json.loads(first)["builds"]
    assert (build["kafka"], build["runs"] > 1, build["patch"]) == (DEFAULT_KAFKA, True, None)
    assert f"methods entered in Kafka {DEFAULT_KAFKA}" in console_of(done)
    assert execute(*CLI, "report", folder, "--coverage").returncode == 0
    assert (folder / "coverage.json").read_text() == first
