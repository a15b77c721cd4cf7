"""What the faults on loop devices share: their requirement, write probes and repair."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any, ClassVar

from faults.support.checks import restarted
from harness.core.cluster import Broker, Cluster
from harness.core.deployment.spec import ClusterSpec
from harness.core.errors import UsageError
from harness.core.evidence import EvidenceLabel, EvidenceLabels, per_broker
from harness.core.fault import Evidence, FaultTraits
from harness.core.support.registry import registered_name

DEFAULT_DISK_MIB = 2048
WRITTEN = "written"
WRITES = EvidenceLabel("write probe", per_broker("test writes on broker {}: {}"))

_WRITE_TIMEOUT_MS = 20_000


class OnLoopDisks:
    """A fault that needs each node's data on file systems of its own."""

    __slots__ = ()

    def adapt_cluster(self, cluster: ClusterSpec) -> ClusterSpec:
        return with_disks(cluster)

    def unmet_requirement(self, cluster: ClusterSpec) -> str | None:
        return why_no_disks(registered_name(self), cluster)


def with_disks(cluster: ClusterSpec) -> ClusterSpec:
    return replace(cluster, disk_mib=cluster.disk_mib or DEFAULT_DISK_MIB)


def why_no_disks(name: str, cluster: ClusterSpec) -> str | None:
    if cluster.is_ours:
        return None
    return f"{name} needs a built-in cluster, whose data can be put on loop devices."


def require_disks(cluster: Cluster) -> None:
    """Raise UsageError if a program started the cluster itself, without disks."""
    if not cluster.spec.disk_mib:
        raise UsageError(
            f"A disk fault needs loop devices: start the cluster with disk_mib={DEFAULT_DISK_MIB}."
        )


def try_writes(
    cluster: Cluster,
    broker: Broker,
    folders: Sequence[str] = (),
    *,
    timeout_ms: int = _WRITE_TIMEOUT_MS,
) -> str:
    """Write to the disks of `folders`, or to all, and return the distinct results."""
    response = cluster.ask_agent(broker, "disk_probe", folders=folders, timeout_ms=timeout_ms)
    return " and ".join(sorted(set(response["writes"].values())))


def repaired(cluster: Cluster, victims: Sequence[Broker]) -> Evidence:
    """Remount any disk that the lease left unusable, restart the victims, and check both."""
    require_disks(cluster)
    for broker in victims:
        cluster.ask_agent(broker, "disk_repair")
    writes = {broker.node_id: try_writes(cluster, broker) for broker in victims}
    restart = restarted(cluster, victims)
    return replace(
        restart,
        observed=restart.observed and set(writes.values()) == {WRITTEN},
        details={**restart.details, "writes": writes},
    )


@dataclass(frozen=True, slots=True)
class LogDirFailure(OnLoopDisks):
    """Makes writes to one log directory fail, with the agent's `command`, as `write_result`."""

    command: ClassVar[str]
    write_result: ClassVar[str]
    traits: ClassVar[FaultTraits] = FaultTraits(
        fails_disk=True,
        ends_lead_by="disk failure",
        proof="a test write to the disk must fail with the expected error, and later succeed",
    )
    evidence_labels: ClassVar[EvidenceLabels] = {
        "log_dir": EvidenceLabel("", per_broker("broker {} has the fault in {}")),
        "writes": WRITES,
        "exited": EvidenceLabel("process table", "brokers that had exited: {}"),
    }

    log_dir: int | None = None

    def __post_init__(self) -> None:
        if self.log_dir is not None and self.log_dir < 1:
            raise UsageError(f"log_dir={self.log_dir} is invalid: the first log directory is 1.")

    def unmet_requirement(self, cluster: ClusterSpec) -> str | None:
        name = registered_name(self)
        if cluster.is_ours and (self.log_dir or 1) > cluster.log_dirs:
            return f"{name}(log_dir={self.log_dir}) needs --log-dirs {self.log_dir} or more."
        return why_no_disks(name, cluster)

    def inject(self, cluster: Cluster, victims: Sequence[Broker]) -> Evidence:
        require_disks(cluster)
        folders = {broker: self._folder(cluster, broker) for broker in victims}
        for broker, folder in folders.items():
            cluster.ask_agent(broker, self.command, folder=folder)
        writes = {b.node_id: try_writes(cluster, b, [folder]) for b, folder in folders.items()}
        return Evidence(
            "inject",
            observed=set(writes.values()) == {self.write_result},
            details={"log_dir": {b.node_id: f for b, f in folders.items()}, "writes": writes},
        )

    def heal(self, cluster: Cluster, victims: Sequence[Broker]) -> Evidence:
        exited = [broker.node_id for broker in victims if cluster.process_of(broker) is None]
        healed = repaired(cluster, victims)
        return replace(healed, details={**healed.details, "exited": exited})

    def _folder(self, cluster: Cluster, broker: Broker) -> str:
        folders = cluster.layout_of(broker).log_dirs
        if self.log_dir is None:
            return max(folders, key=lambda folder: _bytes_in(cluster, broker, folder))
        if self.log_dir > len(folders):
            raise UsageError(f"Node {broker.node_id} has no log directory {self.log_dir}.")
        return folders[self.log_dir - 1]


def _bytes_in(cluster: Cluster, broker: Broker, folder: str) -> int:
    logs: Sequence[Mapping[str, Any]]
    logs = cluster.ask_agent(broker, "log_sizes", log_dirs=[folder])["logs"]
    return sum(int(log["bytes"]) for log in logs)
