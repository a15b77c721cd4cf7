"""A process gives way as far as it was told, and takes its own session with it, no other."""

import os
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from harness.host.niceness import lower_priority

TOLD = "import os, sys; from harness.host.niceness import lower_priority; lower_priority(7); "
NICENESS = TOLD + "print(os.nice(0))"
AUTOGROUP = TOLD + "print(open('/proc/self/autogroup').read())"


def has_autogroups() -> bool:
    file = Path("/proc/self/autogroup")
    return file.exists() and "nice" in file.read_text()


def say(program: str, *, own_session: bool, prefix=()) -> str:
    done = subprocess.run(
        [*prefix, sys.executable, "-c", program],
        start_new_session=own_session,
        capture_output=True,
        text=True,
        timeout=120,
        check=True,
    )
    return done.stdout.strip()


def test_a_process_gets_the_requested_niceness() -> None:
    assert int(say(NICENESS, own_session=False)) == min(os.nice(0) + 7, 19)


@pytest.mark.skipif(not has_autogroups(), reason="this kernel has no autogroups")
@pytest.mark.parametrize("own_session", [True, False])
def test_a_session_gives_way_with_the_process_that_leads_it(own_session: bool) -> None:
    assert say(AUTOGROUP, own_session=own_session).endswith("nice 7") is own_session


@pytest.mark.skipif(not has_autogroups(), reason="this kernel has no autogroups")
def test_unprivileged_processes_that_start_together_all_lower_their_priority():
    unprivileged = ["setpriv", "--bounding-set=-sys_admin"] if os.geteuid() == 0 else []

    with ThreadPoolExecutor(4) as pool:
        groups = pool.map(lambda _: say(AUTOGROUP, own_session=True, prefix=unprivileged), range(4))

    assert [group.split()[-1] for group in groups] == ["7"] * 4


def test_a_kernel_without_autogroups_is_not_an_error(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(os, "nice", lambda niceness: niceness)
    monkeypatch.setattr(os, "getsid", lambda _: os.getpid())

    def missing(*_: object, **__: object) -> int:
        raise FileNotFoundError

    monkeypatch.setattr(Path, "write_text", missing)

    lower_priority(7)
