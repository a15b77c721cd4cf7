"""Records of cluster metadata, from a broker or from ZooKeeper."""

from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass
from typing import Protocol

from harness.core.view import PartitionState

Scope = Callable[[], Collection[str]]
"""Returns the only topics that a client asks about, on a cluster that has other people's too."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Watermark:
    """A high watermark that held at some time between `asked_ns` and `answered_ns` (monotonic).

    `leader_epoch` is that of the responding leader; None before Kafka 2.1.
    """

    asked_ns: int
    answered_ns: int
    offset: int
    leader_epoch: int | None


@dataclass(frozen=True, slots=True, kw_only=True)
class ReplicaEnd:
    """A replica's log end offset, read from its broker's files.

    `high_watermark` comes from the checkpoint, written every five seconds; None if there is none.
    """

    node_id: int
    topic: str
    partition: int
    log_end: int
    high_watermark: int | None


@dataclass(frozen=True, slots=True, kw_only=True)
class Shortfall:
    """The unregistered brokers, and the partitions that lack a leader or a full ISR.

    If the metadata request failed, `answered` is false and the other fields are empty.
    """

    answered: bool
    unregistered: tuple[int, ...]
    partitions: Mapping[tuple[str, int], PartitionState]

    @property
    def is_whole(self) -> bool:
        """Whether every broker is registered and every ISR is full."""
        return self.answered and not self.unregistered and not self.partitions


class MetadataSource(Protocol):
    """The brokers or ZooKeeper. Results are empty if there is no response."""

    def broker_ids(self, *, timeout_s: float = 3.0) -> set[int]:
        """Return the ids of the registered brokers."""

    def partitions(
        self, topic: str | None = None, *, timeout_s: float = 3.0
    ) -> dict[tuple[str, int], PartitionState]:
        """Return the partition states of one topic or all topics."""
