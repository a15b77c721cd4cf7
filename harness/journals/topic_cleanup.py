"""How a topic's configuration lets Kafka remove records."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Literal

REMOTE_SEGMENTS = "remote"
"""In `cluster/`: the last segments of each partition in tiered storage."""

Removal = Literal["none", "retention", "compaction"]
"""The way of removing records with which a workload can be verified."""

_DAY_MS = 86_400_000


@dataclass(frozen=True, slots=True, kw_only=True)
class TopicCleanup:
    """A topic's cleanup settings. A retention of None is unlimited."""

    compacts: bool
    retention_ms: int | None
    retention_bytes: int | None
    delete_retention_ms: int
    min_compaction_lag_ms: int
    is_tiered: bool

    @classmethod
    def of(cls, config: Mapping[str, Any]) -> "TopicCleanup":
        """Read topic settings. Kafka's default retention of a week outlasts any run."""
        policy = {part.strip() for part in str(config.get("cleanup.policy", "delete")).split(",")}

        def limit(name: str) -> int | None:
            value = int(config.get(name, -1))
            return value if value >= 0 and "delete" in policy else None

        return cls(
            compacts="compact" in policy,
            retention_ms=limit("retention.ms"),
            retention_bytes=limit("retention.bytes"),
            delete_retention_ms=int(config.get("delete.retention.ms", _DAY_MS)),
            min_compaction_lag_ms=int(config.get("min.compaction.lag.ms", 0)),
            is_tiered=str(config.get("remote.storage.enable")).lower() == "true",
        )

    @property
    def has_retention(self) -> bool:
        return self.retention_ms is not None or self.retention_bytes is not None
