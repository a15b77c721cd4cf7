"""MirrorMaker 2 between two real clusters. tests/experiments/mirror.py has the other runs."""

import pytest

from tests.suites.commands import CLI, execute, verdict_of
from tests.suites.console import console_of
from tests.suites.leftovers import left_behind

pytestmark = pytest.mark.docker

SHORT = "--brokers 1 --replication-factor 1 --min-isr 1 --faults mirror_cut --duration 12s"


@pytest.mark.core
def test_the_current_release_is_valid(tmp_path):
    done = execute(*CLI, "run", "--mirror-maker", "4.4.0", *SHORT.split(), "--store", tmp_path)

    mirror = verdict_of(done, tmp_path).mirror
    assert not mirror["is_exactly_once"]
    assert set(mirror["groups"]) == {"ahead", "current", "idle", "lagging"}
    assert mirror["groups"]["lagging"]["read_again"] > 0
    assert "the groups read again" in console_of(done)
    assert left_behind((tmp_path / "latest").resolve()) == []
