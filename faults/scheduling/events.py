"""The built-in events. Each compares two consecutive views of the cluster."""

from dataclasses import dataclass
from typing import ClassVar

from harness.core.coordinators import (
    OFFSETS_TOPIC,
    SHARE_TOPIC,
    TRANSACTIONS_TOPIC,
    coordinating_partition,
)
from harness.core.errors import UsageError
from harness.core.event import Need, event
from harness.core.view import PartitionState, View


@event("leader_elected")
@dataclass(frozen=True, slots=True)
class LeaderElected:
    """The partition has a new leader, or the same leader in a higher epoch."""

    topic: str
    partition: int = 0

    def happens(self, before: View, after: View) -> bool:
        return _is_elected(before, after, self.topic, self.partition)


@event("controller_elected")
@dataclass(frozen=True, slots=True)
class ControllerElected:
    """A different controller is active."""

    needs: ClassVar[frozenset[Need]] = frozenset({"controller"})

    def happens(self, before: View, after: View) -> bool:
        return after.controller not in (None, before.controller)


@event("coordinator_elected")
@dataclass(frozen=True, slots=True)
class CoordinatorElected:
    """A coordinator was elected for the consumer group."""

    topics: ClassVar[frozenset[str]] = frozenset({OFFSETS_TOPIC})

    group: str | None = None

    def happens(self, before: View, after: View) -> bool:
        return _is_coordinator_elected(before, after, OFFSETS_TOPIC, self.group)


@event("transaction_coordinator_elected")
@dataclass(frozen=True, slots=True)
class TransactionCoordinatorElected:
    """A coordinator was elected for the transactional id."""

    topics: ClassVar[frozenset[str]] = frozenset({TRANSACTIONS_TOPIC})

    transactional_id: str | None = None

    def happens(self, before: View, after: View) -> bool:
        return _is_coordinator_elected(before, after, TRANSACTIONS_TOPIC, self.transactional_id)


@event("share_coordinator_elected")
@dataclass(frozen=True, slots=True)
class ShareCoordinatorElected:
    """A share coordinator was elected, for any share partition."""

    topics: ClassVar[frozenset[str]] = frozenset({SHARE_TOPIC})

    def happens(self, before: View, after: View) -> bool:
        return any(
            _is_elected(before, after, *tp) for tp in after.partitions if tp[0] == SHARE_TOPIC
        )


@event("isr_shrank")
@dataclass(frozen=True, slots=True)
class IsrShrank:
    """A replica left the ISR; with `replicas`, at most that many remain."""

    topic: str
    partition: int = 0
    replicas: int | None = None

    def __post_init__(self) -> None:
        if self.replicas is not None and self.replicas < 1:
            raise UsageError(f"An ISR cannot shrink to {self.replicas}: choose 1 or more.")

    def happens(self, before: View, after: View) -> bool:
        old, new = _states(before, after, self.topic, self.partition)
        if old is None or new is None or set(old.isr) <= set(new.isr):
            return False
        return self.replicas is None or len(new.isr) <= self.replicas


@event("isr_grew")
@dataclass(frozen=True, slots=True)
class IsrGrew:
    """A replica rejoined the ISR."""

    topic: str
    partition: int = 0

    def happens(self, before: View, after: View) -> bool:
        old, new = _states(before, after, self.topic, self.partition)
        return old is not None and new is not None and not set(new.isr) <= set(old.isr)


@event("caught_up")
@dataclass(frozen=True, slots=True)
class CaughtUp:
    """The ISR is full again."""

    topic: str
    partition: int = 0

    def happens(self, before: View, after: View) -> bool:
        old, new = _states(before, after, self.topic, self.partition)
        return old is not None and new is not None and not _is_full(old) and _is_full(new)


@event("broker_answers")
@dataclass(frozen=True, slots=True)
class BrokerAnswers:
    """A broker responds to clients again, after a restart or a partition."""

    def happens(self, before: View, after: View) -> bool:
        return bool(after.answering - before.answering)


@event("healed")
@dataclass(frozen=True, slots=True)
class Healed:
    """One of the run's faults was healed."""

    def happens(self, before: View, after: View) -> bool:
        return after.healed > before.healed


@event("hit")
@dataclass(frozen=True, slots=True)
class FaultHit:
    """A fault hit a request, a connection or a failpoint; with `fault`, a fault of that name."""

    needs: ClassVar[frozenset[Need]] = frozenset({"hits"})

    fault: str | None = None

    def happens(self, before: View, after: View) -> bool:
        return any(
            count > before.hits.get(name, 0)
            for name, count in after.hits.items()
            if self.fault in (None, name)
        )


@event("commits_rest")
@dataclass(frozen=True, slots=True)
class CommitsRest:
    """The high watermark has not moved for `for_s` seconds."""

    needs: ClassVar[frozenset[Need]] = frozenset({"committed"})

    topic: str
    partition: int = 0
    for_s: float = 1.0

    def __post_init__(self) -> None:
        _require_positive("commits_rest", self.for_s)

    def happens(self, before: View, after: View) -> bool:  # noqa: ARG002 (protocol signature)
        end = after.committed.get((self.topic, self.partition))
        return end is not None and end.rested_s >= self.for_s


@event("commits_resume")
@dataclass(frozen=True, slots=True)
class CommitsResume:
    """The high watermark moved after at least `idle_s` seconds without change."""

    needs: ClassVar[frozenset[Need]] = frozenset({"committed"})

    topic: str
    partition: int = 0
    idle_s: float = 3.0

    def __post_init__(self) -> None:
        _require_positive("commits_resume", self.idle_s)

    def happens(self, before: View, after: View) -> bool:
        key = self.topic, self.partition
        old, new = before.committed.get(key), after.committed.get(key)
        return (
            old is not None
            and new is not None
            and old.rested_s >= self.idle_s
            and new.offset > old.offset
        )


@event("group_rebalances")
@dataclass(frozen=True, slots=True)
class GroupRebalances:
    """The consumer group started a rebalance."""

    needs: ClassVar[frozenset[Need]] = frozenset({"groups"})

    group: str | None = None

    def happens(self, before: View, after: View) -> bool:
        if self.group is None:
            return False
        old, new = before.group_states.get(self.group), after.group_states.get(self.group)
        return _is_rebalancing(new) and not _is_rebalancing(old)


@event("transaction_prepared")
@dataclass(frozen=True, slots=True)
class TransactionPrepared:
    """A transaction entered PrepareCommit or PrepareAbort; its markers are not yet written."""

    needs: ClassVar[frozenset[Need]] = frozenset({"transactions"})
    topics: ClassVar[frozenset[str]] = frozenset({TRANSACTIONS_TOPIC})

    def happens(self, before: View, after: View) -> bool:
        return after.prepared > before.prepared


def _states(
    before: View, after: View, topic: str, partition: int
) -> tuple[PartitionState | None, PartitionState | None]:
    key = topic, partition
    return before.partitions.get(key), after.partitions.get(key)


def _is_elected(before: View, after: View, topic: str, partition: int) -> bool:
    old, new = _states(before, after, topic, partition)
    if old is None or new is None or new.leader is None:
        return False
    before_epoch, epoch = old.leader_epoch, new.leader_epoch
    is_later = before_epoch is not None and epoch is not None and before_epoch < epoch
    return new.leader != old.leader or is_later


def _is_coordinator_elected(before: View, after: View, topic: str, name: str | None) -> bool:
    # The partition count of an internal topic is known only at run time.
    partitions = sum(known == topic for known, _ in after.partitions)
    if name is None or not partitions:
        return False
    return _is_elected(before, after, topic, coordinating_partition(name, partitions))


def _is_full(state: PartitionState) -> bool:
    return state.leader is not None and set(state.isr) >= set(state.replicas)


def _is_rebalancing(state: str | None) -> bool:
    return state is not None and state.endswith("REBALANCING")


def _require_positive(name: str, seconds: float) -> None:
    if seconds <= 0:
        raise UsageError(f"{name} needs a time of more than 0 s, and {seconds:g} was given.")
