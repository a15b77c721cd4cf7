"""Make a log directory return I/O errors."""

from dataclasses import dataclass
from typing import ClassVar

from faults.support.loop_disks import LogDirFailure
from harness.core.fault import fault


@fault("disk_error")
@dataclass(frozen=True, slots=True)
class DiskError(LogDirFailure):
    """Make one log directory return I/O errors; heal by remounting it and restarting the broker.

    Models a failed disk or controller. With `--log-dirs 2` the broker keeps serving its other
    directory (KIP-112, KIP-858); with one it exits.

    Evidence: a test write fails with EIO. After healing, it succeeds and a new process responds.

    Limits: the disk is flushed first, so it loses nothing. Healing always kills the broker, because
    Kafka brings a directory online only at startup.

    Attributes:
        log_dir: the number of the log directory, from 1; by default the one with the most data.
    """

    command: ClassVar[str] = "disk_fail"
    write_result: ClassVar[str] = "I/O error"
