"""Clients lower their CPU priority, so that they do not starve the brokers."""

import os
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

PROGRAM = """
from harness.host.niceness import lower_priority
lower_priority(10)
print(open("/proc/self/autogroup").read().split()[-1])
"""


@pytest.mark.skipif(not Path("/proc/self/autogroup").exists(), reason="needs Linux's autogroups")
def test_unprivileged_clients_that_start_together_all_lower_their_priority():
    unprivileged = ["setpriv", "--bounding-set=-sys_admin"] if os.geteuid() == 0 else []

    def niceness(_):
        words = [*unprivileged, sys.executable, "-c", PROGRAM]
        return int(subprocess.check_output(words, start_new_session=True, timeout=60))

    with ThreadPoolExecutor(4) as pool:
        assert list(pool.map(niceness, range(4))) == [10] * 4
