"""The changes that operations request from Kafka."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Literal

from harness.core.view import Partition

Kind = Literal[
    "replicas",
    "cancelled",
    "leader",
    "partitions",
    "topic_config",
    "broker_config",
    "feature",
    "broker",
    "topic",
    "log_dir",
    "voter",
]
Value = tuple[int, ...] | str | None
Subject = tuple[str, str, int | None, int | None, str]
"""What a change applies to. A later change of the same subject replaces it."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Change:
    """One piece of cluster state, and the value that it must have once the change is complete.

    Each kind, with the fields that identify it, and its value:

    - replicas (topic, partition): the assignment, preferred leader first
    - cancelled (topic, partition): the sorted replicas from before the reassignment to cancel
    - leader (topic, partition): the preferred leader
    - partitions (topic): the partition count
    - topic_config (topic, name): the dynamic value; None deletes it
    - broker_config (broker, name): the same
    - feature (name): the finalized level
    - broker (broker): its id while it is registered; empty once it has left the cluster
    - topic (topic): its partition count, and perhaps its record count; empty once deleted
    - log_dir (topic, partition, broker): the directory of that replica
    - voter (broker, name (its directory id)): its `host:port`; None once it has been removed
    """

    kind: Kind
    value: Value
    topic: str = ""
    partition: int | None = None
    broker: int | None = None
    name: str = ""

    @classmethod
    def read(cls, document: Mapping[str, Any]) -> "Change":
        return cls(**{**document, "value": read_value(document["value"])})

    @property
    def subject(self) -> Subject:
        kind = "replicas" if self.kind == "cancelled" else self.kind
        return (kind, self.topic, self.partition, self.broker, self.name)

    @property
    def is_durable(self) -> bool:
        """Whether only another request may change the value.

        Leadership also moves by itself, and a replica that is created again may get any directory.
        """
        return self.kind not in ("leader", "log_dir")

    @property
    def numbers(self) -> tuple[int, ...]:
        """The value of the kinds whose value is not text."""
        return self.value if isinstance(self.value, tuple) else ()

    @property
    def topic_partition(self) -> Partition:
        return (self.topic, self.partition or 0)

    @property
    def what(self) -> str:
        """The subject for display, such as "replicas of orders-0"."""
        partition = f"{self.topic}-{self.partition}"
        return {
            "replicas": f"replicas of {partition}",
            "cancelled": f"replicas of {partition}",
            "leader": f"leader of {partition}",
            "partitions": f"partition count of {self.topic}",
            "topic_config": f"{self.name} of topic {self.topic}",
            "broker_config": f"{self.name} of broker {self.broker}",
            "feature": f"level of {self.name}",
            "broker": f"registration of broker {self.broker}",
            "topic": f"size of topic {self.topic}",
            "log_dir": f"directory of {partition} on broker {self.broker}",
            "voter": f"address of voter {self.broker} with directory {self.name}",
        }[self.kind]

    def is_met_by(self, value: Value) -> bool:
        # Kafka does not restore the order of the replicas when it cancels a reassignment.
        if self.kind == "cancelled" and isinstance(value, tuple):
            return tuple(sorted(value)) == self.value
        return value == self.value


def read_value(stored: object) -> Value:
    """Return a value from JSON; raises ValueError or TypeError for anything else."""
    if stored is None or isinstance(stored, str):
        return stored
    if not isinstance(stored, list | tuple):
        raise TypeError(f"{stored!r} is not the value of a change")
    return tuple(map(int, stored))


def format_value(value: Value) -> str:
    """Return a value for display, such as "1,2,3"."""
    if isinstance(value, tuple):
        return ",".join(map(str, value)) or "none"
    return "not set" if value is None else value


@dataclass(frozen=True, slots=True, kw_only=True)
class Reading:
    """The current value of a change's subject.

    Attributes:
        is_copying: a replica that the change requires is outside the ISR.
        is_pending: a reassignment or a move between directories is in progress, or a new topic
            lacks a leader or a full ISR.
    """

    value: Value
    is_copying: bool = False
    is_pending: bool = False

    def completes(self, change: Change) -> bool:
        return change.is_met_by(self.value) and not self.is_pending


@dataclass(frozen=True, slots=True, kw_only=True)
class Voter:
    """A member of a dynamic quorum (KIP-853). `address` is the `host:port` of its listener."""

    node_id: int
    directory_id: str
    address: str

    def change(self, *, is_voter: bool) -> Change:
        value = self.address if is_voter else None
        return Change(kind="voter", broker=self.node_id, name=self.directory_id, value=value)


@dataclass(frozen=True, slots=True, kw_only=True)
class FeatureLevels:
    """A feature's finalized level (0 if it is off), and the highest that one broker supports."""

    finalized: int
    max_supported: int
