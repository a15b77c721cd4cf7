"""The protocol of the admin client that operations use."""

import threading
from collections.abc import Mapping, Sequence
from random import Random
from typing import Protocol

from harness.core.changes import Change, FeatureLevels, Reading, Voter
from harness.core.view import Partition, PartitionState
from harness.journals.operations import ChangeJournal


class LeaderMover(Protocol):
    """A connection to one broker, whose requests time out after two seconds."""

    def partitions(self) -> Mapping[Partition, PartitionState] | None:
        """Return the broker's view of every partition; None if it does not respond."""

    def apply(self, changes: Sequence[Change]) -> None:
        """Request changes of one kind, `replicas` or `leader`, or raise ClusterBroken."""

    def close(self) -> None: ...


class OperationsClient(Protocol):
    """The admin client of operations.

    Methods raise UsageError if a request is certainly rejected, and ClusterBroken if it failed or
    timed out. Every request is idempotent.
    """

    @property
    def journal(self) -> ChangeJournal:
        """The run's operations.jsonl."""

    @property
    def assignment_lock(self) -> "threading.Lock":
        """Held by the one operation that may change replica assignments."""

    def topics(self) -> tuple[str, ...]:
        """Return the topics that operations work on: those that the run created."""

    def partitions(self) -> Mapping[Partition, PartitionState]:
        """Return the partitions of all topics; empty if no broker responds."""

    def broker_ids(self) -> set[int]:
        """Return the ids of the registered, unfenced brokers; empty if no broker responds."""

    def min_isr(self, topic: str) -> int | None:
        """Return a topic's effective min.insync.replicas; None if no broker responds."""

    def is_replicated(self, *, with_added_topics: bool = False) -> bool:
        """Return whether all brokers are registered and no partition is short of replicas.

        Unlike a full ISR, this does not wait for the extra replicas of a reassignment. The topics
        that operations have created count only if `with_added_topics` is set.
        """

    def reassigning(self) -> frozenset[Partition]:
        """Return the partitions that the controller lists as being reassigned (KIP-455)."""

    def features(self) -> Mapping[str, FeatureLevels]:
        """Return the features that a broker reports (KIP-584)."""

    def update_features(self, levels: Mapping[str, int]) -> None:
        """Raise finalized feature levels."""

    def voters(self) -> Sequence[Voter]:
        """Return the voters of a dynamic quorum; empty if no controller responds."""

    def with_records(self, partitions: Sequence[Partition]) -> list[Partition]:
        """Return the partitions whose leader reports a high watermark above 0."""

    def leader_mover(self, node_id: int) -> LeaderMover:
        """Return a client that sends every request to one broker."""

    def fill(self, topic: str, *, records: int) -> bool:
        """Write records to a topic; return whether all were acknowledged at their first attempt."""

    def act_as_tenant(
        self, name: str, random: Random, *, for_s: float, pause_s: float
    ) -> Mapping[str, int]:
        """Use the coordinators, with groups and transactional ids that begin with `name`.

        Returns the number of successful requests by API. It raises no error.
        """

    def apply(self, changes: Sequence[Change]) -> None:
        """Request the changes, and return once Kafka has acknowledged them."""

    def read(self, changes: Sequence[Change]) -> Sequence[Reading | None]:
        """Return the current value of each change's subject; None where there was no response."""

    def undo_command(self, changes: Sequence[Change]) -> tuple[Sequence[str], Mapping[str, str]]:
        """Return a command and its environment that apply the changes without the harness."""
