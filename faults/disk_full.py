"""Fill the file system of a log directory."""

from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from typing import ClassVar

from faults.support.checks import kill_details, killed
from faults.support.loop_disks import LogDirFailure, require_disks
from harness.core.cluster import Broker, Cluster
from harness.core.fault import Evidence, fault
from harness.core.wait import wait_until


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
        restart: also kill the broker, and start it once while the disk is full, as a service
            manager would. Its log recovery then has no space.
    """

    command: ClassVar[str] = "disk_fill"
    write_result: ClassVar[str] = "no space"

    restart: bool = field(default=False, kw_only=True)

    def inject(self, cluster: Cluster, victims: Sequence[Broker]) -> Evidence:
        if not self.restart:
            return LogDirFailure.inject(self, cluster, victims)
        require_disks(cluster)
        before = killed(cluster, victims)
        filled = LogDirFailure.inject(self, cluster, victims)
        for broker in victims:
            _start(cluster, broker)
        return replace(
            filled,
            observed=filled.observed and all(before.values()),
            details={**filled.details, "process_before": kill_details(before)["process_before"]},
        )


def _start(cluster: Cluster, broker: Broker) -> None:
    def is_started() -> bool:
        # The supervisor ignores a start while the old JVM is dying.
        if cluster.process_of(broker) is None:
            cluster.start(broker)
            return False
        return True

    wait_until(is_started, timeout_s=10, what=f"broker {broker.node_id} to start", interval_s=0.2)
