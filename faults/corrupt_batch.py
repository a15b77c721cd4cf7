"""Corrupt a batch or an index on a broker's disk."""

import base64
import zlib
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any, ClassVar, Literal

from faults.support.checks import killed, restarted
from faults.support.truncations import TRUNCATIONS, destroy_each
from harness.core.cluster import Broker, Cluster
from harness.core.errors import UsageError
from harness.core.evidence import EvidenceLabel, EvidenceLabels, per_broker
from harness.core.fault import Evidence, FaultTraits, fault

_INDEX_ENTRY_BYTES = 8
_MAGIC_AT = 16
_PROOF = "the file must be corrupt when it is read back, and not after healing"


@fault("corrupt_batch")
@dataclass(frozen=True, slots=True)
class CorruptBatch:
    """Kill the brokers and flip a bit in a batch, or truncate an index; heal by restarting them.

    Models a torn write or bit rot. Log recovery must truncate the log at the corrupt batch, or
    rebuild the index. The bit is in the last record of the middle batch of the active segment.

    Evidence: read back from the disk, the batch fails its checksum, or the index ends inside an
    entry. After healing, a new process responds and the corruption is gone.

    Limits: a running broker serves batches without checking them, so with `live` only a consumer
    with `check.crcs` notices, and only if it reads that offset while the fault is active. With
    `file=segment`, injection fails if every matching active segment is empty.

    Attributes:
        file: `segment` or `index`.
        live: flip the bit while the broker runs, and flip it back to heal; only for `segment`.
        topic: by default any that is not internal. The largest active segment is chosen.
        partition: only this partition of `topic`.
    """

    evidence_labels: ClassVar[EvidenceLabels] = {
        "place": EvidenceLabel("", per_broker("on broker {} {}")),
        "corrupt_log": EvidenceLabel("", per_broker("the corrupt log of broker {} is {}")),
        "corrupt": EvidenceLabel(
            "the file read back",
            per_broker("the file of broker {} is {}", {"yes": "corrupt", "no": "not corrupt"}),
        ),
        "cut": TRUNCATIONS,
    }

    file: Literal["segment", "index"] = "segment"
    live: bool = False
    topic: str | None = None
    partition: int | None = None

    def __post_init__(self) -> None:
        if self.file not in ("segment", "index"):
            raise UsageError(f"file={self.file!r} is invalid: choose segment or index.")
        if self.live and self.file == "index":
            raise UsageError("A running broker has its indexes in memory: live needs file=segment.")
        if self.partition is not None and self.topic is None:
            raise UsageError("A partition needs its topic.")

    @property
    def traits(self) -> FaultTraits:
        if self.live:
            return FaultTraits(damages_data=True, proof=_PROOF)
        return FaultTraits(
            stops_process=True,
            destroys_data=self.file == "segment",
            damages_data=True,
            ends_lead_by="crash",
            proof=_PROOF,
        )

    def inject(self, cluster: Cluster, victims: Sequence[Broker]) -> Evidence:
        log_dirs = {broker: cluster.writable_log_dirs(broker) for broker in victims}
        if not self.live:
            killed(cluster, victims)

        def change(broker: Broker) -> Mapping[str, Any]:
            return cluster.ask_agent(
                broker,
                "flip_bit" if self.file == "segment" else "truncate_index",
                log_dirs=log_dirs[broker],
                topic=self.topic,
                partition=self.partition,
                live=self.live,
            )

        places, failure = destroy_each(victims, change)
        cluster.fault_state["places"] = places
        corrupt = self._read_back(cluster, victims)
        details: dict[str, Any] = {
            "place": {node: self._describe(place) for node, place in places.items()},
            "corrupt_log": {node: place["log"] for node, place in places.items()},
            "corrupt": corrupt,
            **failure,
        }
        if self.traits.destroys_data:
            details["cut"] = {node: _truncation(place) for node, place in places.items()}
        return Evidence("inject", not failure and all(corrupt.values()), details)

    def heal(self, cluster: Cluster, victims: Sequence[Broker]) -> Evidence:
        if self.live:
            for broker in victims:
                cluster.ask_agent(broker, "restore_bit")
        healed = Evidence("heal", observed=True) if self.live else restarted(cluster, victims)
        corrupt = self._read_back(cluster, victims)
        return replace(
            healed,
            observed=healed.observed and not any(corrupt.values()),
            details={**healed.details, "corrupt": corrupt},
        )

    def _describe(self, place: Mapping[str, Any]) -> str:
        part = "the index" if self.file == "index" else f"the batch at offset {place['offset']}"
        return f"{part} of {place['log']}"

    def _read_back(self, cluster: Cluster, victims: Sequence[Broker]) -> dict[int, bool]:
        """Return whether each changed file is corrupt, by node id."""
        places = cluster.fault_state.get("places", {})
        return {
            broker.node_id: self._is_corrupt(cluster, broker, places[broker.node_id])
            for broker in victims
            if broker.node_id in places
        }

    def _is_corrupt(self, cluster: Cluster, broker: Broker, place: Mapping[str, Any]) -> bool:
        if self.file == "index":
            size = cluster.ask_agent(broker, "read", path=place["path"], limit=1)["size"]
            return bool(size % _INDEX_ENTRY_BYTES)
        response = cluster.ask_agent(
            broker, "read", path=place["path"], offset=place["position"], limit=place["size"]
        )
        return fails_checksum(base64.b64decode(response["base64"]))


def fails_checksum(batch: bytes) -> bool:
    """Return whether the bytes are exactly one batch, in any format, with a wrong checksum."""
    import crc32c

    if len(batch) <= _MAGIC_AT or int.from_bytes(batch[8:12]) != len(batch) - 12:
        return False
    if batch[_MAGIC_AT] < 2:
        return zlib.crc32(batch[_MAGIC_AT:]) != int.from_bytes(batch[12:_MAGIC_AT])
    return bool(crc32c.crc32c(batch[21:]) != int.from_bytes(batch[17:21]))


def _truncation(place: Mapping[str, Any]) -> dict[str, dict[str, int]]:
    """Return what log recovery will remove, in the form of `power_loss`'s evidence."""
    ends = {"end_before": place["log_end"], "end_after": place["offset"]}
    return {place["log"]: {**ends, "bytes": place["tail_bytes"]}}
