"""Who owns a Docker object or a campaign, and whether that process still runs."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from harness.host import owner as owners
from harness.host.owner import is_foreign, is_owned, is_running, owner, owning

WITHOUT_PROC = Path(__file__).parents[3] / "hosts" / "without_proc"


def test_a_reused_pid_is_not_the_owner():
    pid, start, place = owner().split("@")

    assert is_running(owner())
    assert not any(map(is_running, (f"{pid}@1@{place}", f"999999999@@{place}", "")))
    assert is_foreign(f"{pid}@{start}@elsewhere")
    assert not is_foreign(owner())


@pytest.mark.skipif(sys.platform != "linux", reason="earlier releases ran only on Linux")
def test_the_owner_of_an_earlier_release_is_recognised():
    ticks = Path("/proc/self/stat").read_text().rpartition(")")[2].split()[19]

    assert is_running(f"{os.getpid()}@{ticks}")
    assert not is_running(f"{os.getpid()}@{int(ticks) + 1}")


def test_without_proc_a_process_knows_that_it_runs():
    program = "from harness.host.owner import *; print(is_running(owner()))"
    variables = {**os.environ, "PYTHONPATH": str(WITHOUT_PROC)}

    assert subprocess.check_output([sys.executable, "-c", program], env=variables) == b"True\n"


def test_another_job_sees_a_campaign_run_until_its_process_ends(tmp_path, monkeypatch):
    file = tmp_path / "owner"
    with owning(file):
        left_by_a_kill = file.read_text()
        monkeypatch.setattr(owners, "_place", lambda: "elsewhere")
        assert is_owned(file)
    assert not is_owned(file)

    file.write_text(left_by_a_kill)

    assert not is_owned(file)
