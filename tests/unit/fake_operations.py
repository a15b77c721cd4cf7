"""An in-memory controller for tests of operations."""

import threading
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

from harness.core.changes import Change, Reading, Subject, Value, Voter
from harness.core.cluster import Broker, Lease, NodeLayout
from harness.core.deployment.spec import ClusterSpec
from harness.core.view import Partition, PartitionState
from harness.journals.operations import OPERATIONS_JOURNAL, ChangeJournal
from tests.unit.fake_cluster import FakeCluster


class FakeOperations:
    """Applies changes at once. It acknowledges but drops those whose kind is in `ignores`.

    `errors` are raised by the next calls of `apply`. A throttled reassignment stays in progress.
    """

    def __init__(self, folder: Path, brokers: int) -> None:
        self.journal = ChangeJournal(folder / OPERATIONS_JOURNAL)
        self.assignment_lock = threading.Lock()
        self.ids = set(range(1, brokers + 1))
        self.states = {
            ("orders", n): PartitionState(leader=nodes[0], isr=nodes, replicas=nodes)
            for n, nodes in enumerate([(1, 2, 3), (2, 3, 1)])
        }
        self.settings: dict[Subject, Value] = {}
        self.pending: dict[Partition, tuple[int, ...]] = {}
        self.applied: list[Change] = []
        self.ignores: set[str] = set()
        self.errors: list[Exception] = []
        self.throttles = True
        self.fills = True
        self.responses = {"OffsetCommit": 1, "InitProducerId": 1}
        self.quorum = [
            Voter(node_id=n, directory_id=f"old-{n}", address=f"broker-{n}:9093") for n in (1, 2, 3)
        ]

    def topics(self) -> tuple[str, ...]:
        return ("orders",)

    def partitions(self) -> Mapping[Partition, PartitionState]:
        return dict(self.states)

    def broker_ids(self) -> set[int]:
        return set(self.ids)

    def min_isr(self, topic: str) -> int:
        return 2

    def is_replicated(self, *, with_added_topics: bool = False) -> bool:
        return True

    def reassigning(self) -> frozenset[Partition]:
        return frozenset(self.pending)

    def voters(self) -> Sequence[Voter]:
        return list(self.quorum)

    def with_records(self, partitions: Sequence[Partition]) -> list[Partition]:
        return [key for key in partitions if key[1] == 0]

    def leader_mover(self, node_id: int) -> "FakeOperations":
        return self

    def close(self) -> None:
        pass

    def fill(self, topic: str, *, records: int) -> bool:
        return self.fills

    def act_as_tenant(self, name: str, random: Any, **times: float) -> Mapping[str, int]:
        return self.responses

    def undo_command(self, changes: Sequence[Change]) -> tuple[Any, Any]:
        return tuple(changes), {}

    def apply(self, changes: Sequence[Change]) -> None:
        if self.errors:
            raise self.errors.pop(0)
        for change in changes:
            self.applied.append(change)
            if change.kind not in self.ignores:
                self._apply(change)
        if not self.throttles or not any("throttled" in subject[-1] for subject in self.settings):
            for key, nodes in self.pending.items():
                leader = self.states[key].leader
                self.states[key] = PartitionState(
                    leader=leader if leader in nodes else nodes[0], isr=nodes, replicas=nodes
                )
            self.pending.clear()

    def _apply(self, change: Change) -> None:
        key = change.topic_partition
        if change.kind == "replicas":
            self.pending[key] = change.numbers
        elif change.kind == "cancelled":
            self.pending.pop(key, None)
        elif change.kind == "leader":
            self.states[key] = replace(self.states[key], leader=self.states[key].replicas[0])
        elif change.kind == "partitions":
            for number in range(change.numbers[0]):
                self.states.setdefault((change.topic, number), self.states[change.topic, 0])
        elif change.kind == "broker":
            self.ids.discard(change.broker)
        elif change.kind == "voter":
            voter = Voter(node_id=change.broker, directory_id=change.name, address=change.value)
            self.quorum = [each for each in self.quorum if each.directory_id != change.name]
            self.quorum += [voter] if change.value else []
        elif change.value in (None, ()):
            self.settings.pop(change.subject, None)
        else:
            self.settings[change.subject] = change.value

    def read(self, changes: Sequence[Change]) -> list[Reading]:
        return [self._read(change) for change in changes]

    def _read(self, change: Change) -> Reading:
        key = change.topic_partition
        if change.kind in ("replicas", "cancelled"):
            return Reading(value=self.states[key].replicas, is_pending=key in self.pending)
        if change.kind == "leader":
            return Reading(value=(self.states[key].leader,))
        if change.kind == "partitions":
            return Reading(value=(len(self.states),))
        if change.kind == "broker":
            return Reading(value=tuple(self.ids & {change.broker}))
        if change.kind == "voter":
            addresses = (each.address for each in self.quorum if each.directory_id == change.name)
            return Reading(value=next(addresses, None))
        unset = {"topic": (), "log_dir": "/disk-1"}.get(change.kind)
        return Reading(value=self.settings.get(change.subject, unset))


@dataclass
class OperatedCluster(FakeCluster):
    operations: Any = None
    states_by_fault: dict[str, dict[str, Any]] = field(default_factory=dict)

    whole_logs: set[int] = field(default_factory=lambda: {1, 2, 3})

    def layout_of(self, broker: Broker) -> NodeLayout:
        return replace(super().layout_of(broker), log_dirs=("/disk-1", "/disk-2"))

    def ask_agent(self, broker: Broker, verb: str, **arguments: Any) -> Mapping[str, Any]:
        if verb == "replace_metadata":
            self.whole_logs.discard(broker.node_id)
            return {}
        if verb == "read" and "__cluster_metadata" in arguments["path"]:
            return {"size": broker.node_id in self.whole_logs}
        return super().ask_agent(broker, verb, **arguments)

    def leased(self, lease: Lease) -> Any:
        return _Leased(self, lease, self.states_by_fault.setdefault(lease.fault_id, {}))


@dataclass
class _Leased:
    """The cluster under one lease, so that faults in several threads keep their own state."""

    cluster: OperatedCluster
    lease: Lease
    fault_state: dict[str, Any]

    def __getattr__(self, name: str) -> Any:
        self.cluster.current_lease = self.lease
        return getattr(self.cluster, name)


def operated(folder: Path, brokers: int = 4) -> OperatedCluster:
    return OperatedCluster(
        spec=ClusterSpec(brokers=brokers, features=(("kraft.version", 1),)),
        operations=FakeOperations(folder, brokers),
    )


class RecordedGuard:
    """Replaces `HealGuard`. `armed` lists the changes of the guards that would still act."""

    armed: list[tuple[Change, ...]] = []  # noqa: RUF012 (reset by a fixture)

    def __init__(self, command: tuple[Change, ...], variables: Any, *, limit_s: float) -> None:
        self._changes = command
        self.armed.append(command)

    def dismiss(self) -> None:
        self.armed.remove(self._changes)

    def trigger(self) -> None:
        """Stay armed, as a guard that runs its command."""
