"""The errors that the harness raises deliberately, and their exit codes.

KafkaChaosError            70   any other harness error
├── UsageError              2   invalid input; nothing was started
├── HistoryUnreadable       3   a recorded history is corrupt
├── EnvironmentBroken       4   the machine lacks something that a run needs
│   └── ClusterBroken       4   the cluster did not start or did not apply its configuration
├── NotInjected             4   a fault cannot be injected, and has changed nothing
├── WaitTimeout             4   a wait timed out
├── PreconditionUnmet       3   an experiment's precondition was not observed
└── HealFailed              5   a fault could not be healed and may still be active
"""

import errno
from typing import ClassVar


class KafkaChaosError(Exception):
    """An error whose message states what happened, where, and what to do."""

    exit_code: ClassVar[int] = 70


class UsageError(KafkaChaosError):
    """The input is invalid. Raised before anything is started."""

    exit_code = 2


class HistoryUnreadable(KafkaChaosError):
    """A recorded history, or a part of it, cannot be read; its verdict is UNKNOWN."""

    exit_code = 3


class EnvironmentBroken(KafkaChaosError):
    """The machine lacks something, such as a container engine, an image, Java or a free port."""

    exit_code = 4


class ClusterBroken(EnvironmentBroken):
    """The cluster did not start, failed outside any fault, or ignored its configuration."""


class NoSpace(EnvironmentBroken):
    """A disk that the command writes to is full, or nearly so."""


class SparkEnded(EnvironmentBroken):
    """The JVM of a local Spark session exited. The process cannot start another."""


class NotInjected(KafkaChaosError):
    """A fault's `inject` failed before it changed anything. The fault is skipped, not healed."""

    exit_code = 4


class WaitTimeout(KafkaChaosError):
    """A wait timed out. The message shows the last observed state."""

    exit_code = 4


class PreconditionUnmet(KafkaChaosError):
    """A precondition of a scripted experiment was not observed; its outcome is UNKNOWN."""

    exit_code = 3


class HealFailed(KafkaChaosError):
    """A fault could not be healed. `kafka-chaos heal` retries it."""

    exit_code = 5


def is_disk_full(error: BaseException | None) -> bool:
    """Return whether an error, or one that led to it, is a write to a full disk or quota."""
    if isinstance(error, OSError) and error.errno in (errno.ENOSPC, errno.EDQUOT):
        return True
    return error is not None and is_disk_full(error.__cause__ or error.__context__)
