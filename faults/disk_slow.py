"""Limit the throughput or the IOPS of a node's disks."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import ClassVar

from faults.support.loop_disks import OnLoopDisks, require_disks
from harness.core.cluster import Broker, Cluster
from harness.core.errors import UsageError
from harness.core.evidence import EvidenceLabel, EvidenceLabels, per_broker
from harness.core.fault import Evidence, FaultTraits, fault

_DEFAULT_KIB_PER_S = 256
_RANGES = {"kib_per_s": (64, 16_384), "iops": (5, 500)}
_BLOCK_KIB = 4
_PROBE_TIMEOUT_MS = 2000
# The probe takes a second at the limit. The kernel allows a short burst.
_LIMITED_S, _UNLIMITED_S = 0.7, 0.5
_UNLIMITED_PROBES = 5
"""One fast probe shows that there is no limit; a slow one may be due to a busy host."""


@fault("disk_slow")
@dataclass(frozen=True, slots=True)
class DiskSlow(OnLoopDisks):
    """Limit the throughput or the IOPS of each of the brokers' disks; heal by lifting the limit.

    Models a throttled cloud volume whose page cache is full: while the limit is active, every write
    waits for the device.

    Evidence: test writes that need one second at the limit take at least 0.7 s, but less than 0.5 s
    before the fault and after healing.

    Limits: reads from the page cache are not limited, nor is the file system's journal. A limit
    above half of the host disk's speed cannot be confirmed.

    Attributes:
        kib_per_s: the throughput in KiB/s, 64 to 16,384; 256 if neither limit is given.
        iops: operations per second, 5 to 500, instead of `kib_per_s`.
    """

    traits: ClassVar[FaultTraits] = FaultTraits(
        slows_disk=True, proof="test writes must be as slow as the limit, and faster without it"
    )
    evidence_labels: ClassVar[EvidenceLabels] = {
        "unlimited_write_s": EvidenceLabel(
            "write probe", per_broker("without the limit, test writes on broker {} took {} s")
        ),
        "limited_write_s": EvidenceLabel(
            "write probe", per_broker("with the limit, test writes on broker {} took {} s")
        ),
    }

    kib_per_s: int | None = None
    iops: int | None = None

    def __post_init__(self) -> None:
        if self.kib_per_s is not None and self.iops is not None:
            raise UsageError("disk_slow takes kib_per_s or iops, not both.")
        for name, (low, high) in _RANGES.items():
            value = getattr(self, name)
            if value is not None and not low <= value <= high:
                raise UsageError(f"disk_slow({name}={value}) is invalid: choose {low} to {high:,}.")

    @property
    def _kib_per_s(self) -> int:
        return 0 if self.iops else self.kib_per_s or _DEFAULT_KIB_PER_S

    def inject(self, cluster: Cluster, victims: Sequence[Broker]) -> Evidence:
        require_disks(cluster)
        before = {broker.node_id: self._fastest_s(cluster, broker) for broker in victims}
        limits = {"bytes_per_s": self._kib_per_s * 1024, "iops": self.iops or 0}
        for broker in victims:
            cluster.ask_agent(broker, "disk_limit", **limits)
        limited = {broker.node_id: self._probe_s(cluster, broker) for broker in victims}
        was_fast = max(before.values()) < _UNLIMITED_S
        return Evidence(
            "inject",
            observed=was_fast and min(limited.values()) >= _LIMITED_S,
            details={"unlimited_write_s": before, "limited_write_s": limited},
            question="" if was_fast else "is the host's disk slower than the limit?",
        )

    def heal(self, cluster: Cluster, victims: Sequence[Broker]) -> Evidence:
        require_disks(cluster)
        for broker in victims:
            cluster.ask_agent(broker, "disk_unlimit")
        after = {broker.node_id: self._fastest_s(cluster, broker) for broker in victims}
        return Evidence("heal", max(after.values()) < _UNLIMITED_S, {"unlimited_write_s": after})

    def _fastest_s(self, cluster: Cluster, broker: Broker) -> float:
        seconds = []
        for _ in range(_UNLIMITED_PROBES):
            seconds.append(self._probe_s(cluster, broker))
            if seconds[-1] < _UNLIMITED_S:
                break
        return min(seconds)

    def _probe_s(self, cluster: Cluster, broker: Broker) -> float:
        blocks = self._kib_per_s // _BLOCK_KIB or 1
        response = cluster.ask_agent(
            broker,
            "disk_speed",
            writes=self.iops or 1,
            write_bytes=blocks * _BLOCK_KIB * 1024,
            timeout_ms=_PROBE_TIMEOUT_MS,
        )
        return round(float(response["seconds"]), 3)
