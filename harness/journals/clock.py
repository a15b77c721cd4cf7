"""Identifies the monotonic clock that a history's times were read from."""

import platform
from functools import cache
from pathlib import Path

_BOOT_ID = Path("/proc/sys/kernel/random/boot_id")


@cache
def clock_name() -> str:
    """Return the kernel's boot id, or the host name if the kernel has none.

    Two processes can compare their monotonic times only if this name is the same.

    Source: proc(5), /proc/sys/kernel/random/boot_id; clock_gettime(2), CLOCK_MONOTONIC.
    """
    try:
        return _BOOT_ID.read_text(encoding="ascii").strip()
    except OSError:
        return platform.node()
