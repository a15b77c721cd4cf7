"""Fill the file system of a log directory."""

from dataclasses import dataclass
from typing import ClassVar

from faults.support.loop_disks import LogDirFailure
from harness.core.fault import fault


@fault("disk_full")
@dataclass(frozen=True, slots=True)
class DiskFull(LogDirFailure):
    """Fill the disk of one log directory; heal by freeing the space and restarting the broker.

    Kafka takes the directory offline at its next write, and exits if it has no other one.

    Evidence: a test write fails with ENOSPC. After healing, it succeeds and a new process responds.

    Limits: healing always kills the broker, because Kafka brings a directory online only at
    startup. A KRaft broker's metadata log is on another disk.

    Attributes:
        log_dir: the number of the log directory, from 1; by default the one with the most data.
    """

    command: ClassVar[str] = "disk_fill"
    write_result: ClassVar[str] = "no space"
