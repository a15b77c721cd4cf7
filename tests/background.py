"""Runs a part of the gate at a low CPU priority: `python -m tests.background NICENESS COMMAND…`.

`nice` is not enough. Linux divides the CPU among sessions first, so a command in make's session
would take as much as all brokers together. This gives it a session, and passes signals on to it.
"""

import os
import signal
import subprocess
import sys
from functools import partial

from harness.host.niceness import lower_priority


def main(niceness, *command):
    child = subprocess.Popen(
        command, start_new_session=True, preexec_fn=partial(lower_priority, int(niceness))
    )
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, lambda received, _: os.killpg(child.pid, received))
    return child.wait()


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
