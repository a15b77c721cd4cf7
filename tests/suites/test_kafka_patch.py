"""A --kafka-patch that does not fit. Runs with patches are in tests/experiments/releases.py."""

import pytest

from harness.core.errors import UsageError
from harness.core.version import DEFAULT_KAFKA
from tests.patches.build import build_patch
from tests.patches.edits import Edit
from tests.suites.commands import CLI, execute
from tests.suites.console import console_of

pytestmark = [pytest.mark.docker, pytest.mark.nightly]


def test_a_patch_for_another_version_starts_nothing(tmp_path):
    edit = Edit(
        owner="org.apache.kafka.raft.LeaderState",
        method="epoch",
        kind="before",
        subject="",
        code="",
        matches=1,
    )
    build_patch(DEFAULT_KAFKA, [edit], jar := tmp_path / "raft.jar")
    flags = ("--kafka", "0.10.2.2", "--kafka-patch", str(jar), "--store", str(tmp_path / "runs"))

    done = execute(*CLI, "run", *flags)

    assert done.returncode == UsageError.exit_code
    assert "replaces no class of Kafka 0.10.2.2" in console_of(done)
    assert not list(tmp_path.glob("runs/*/run.json"))
