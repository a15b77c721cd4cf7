"""Waits for a starting cluster for as long as its nodes make progress."""

import math
import os
import re
import time
from collections.abc import Callable, Iterable

from harness.core.errors import WaitTimeout
from harness.core.wait import wait_until

QUIET_S = 120.0
"""A start fails after this long without progress, or longer on a machine that is overloaded."""
_READ_EVERY_S = 15.0
_BUSY_PER_CORE = 10.0
"""The limit suffices up to this load. Beyond it, a JVM may take longer even for its first line."""
_VARYING = re.compile(rb"\S*\d\S*|[\w+/-]{22}")
"""Times, counts, addresses and ids."""


def await_start(
    condition: Callable[[], object],
    what: str,
    last_lines: Callable[[], Iterable[bytes]],
    clock_s: Callable[[], float] = lambda: time.monotonic(),
    load: Callable[[], float] = lambda: os.getloadavg()[0],
) -> None:
    """Progress is a new kind of line in a node's log, because one that retries repeats its lines.

    Raises WaitTimeout, which names the load.
    """
    cores, seen = os.cpu_count() or 1, set[tuple[int, bytes]]()
    begin_s = read_s = clock_s()
    quiet_s = 0.0

    def is_ready() -> bool:
        nonlocal read_s, quiet_s
        if condition():
            return True
        if (elapsed_s := clock_s() - read_s) >= _READ_EVERY_S:
            known, read_s = len(seen), read_s + elapsed_s
            for node, text in enumerate(last_lines()):
                seen.update((node, _VARYING.sub(b"", line)) for line in text.splitlines())
            elapsed_s /= max(1.0, load() / cores / _BUSY_PER_CORE)
            quiet_s = 0.0 if len(seen) > known else quiet_s + elapsed_s
        if quiet_s >= QUIET_S:
            raise WaitTimeout(
                f"Waited {read_s - begin_s:.0f} s for {what}, and the nodes' logs show no more "
                f"progress. The machine's load average is {load():.1f} on {cores} cores."
            )
        return False

    wait_until(is_ready, timeout_s=math.inf, what=what)
