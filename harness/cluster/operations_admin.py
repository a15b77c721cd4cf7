"""The admin client of a running cluster's operations, limited to what the run may change."""

import threading
from collections.abc import Callable, Iterable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from itertools import chain
from pathlib import Path
from random import Random

from confluent_kafka import Producer

from harness.cluster.operation_undo import BrokerProcess, UndoRequest
from harness.cluster.protocol.admin import CLIENT_CONFIG
from harness.cluster.protocol.broker_admin import BrokerAdmin
from harness.cluster.protocol.change_admin import ChangeAdmin
from harness.cluster.protocol.commit_probe import CommitProbe
from harness.cluster.protocol.tenant import Tenant
from harness.core.changes import Change
from harness.core.cluster import TopicSpec
from harness.core.coordinators import SHARE_TOPIC
from harness.core.deployment.spec import ClusterSpec
from harness.core.errors import ClusterBroken, UsageError
from harness.core.view import Partition, PartitionState
from harness.core.wait import occurs, wait_until
from harness.journals.commits import PROBED_COMMITS, ProbedCommit
from harness.journals.operations import OPERATIONS_JOURNAL, ChangeJournal
from harness.security.access import Access

_CLUSTER_ID_S = 180.0
"""Another fault may have stopped every broker."""
_FILL_S = 2.0
_MOVE_S = 2.0
_PROBES = 4
"""Groups whose commits are checked. Their coordinators are usually on different brokers."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ClusterState:
    """Live views of the cluster that an `OperationsAdmin` belongs to.

    `created` holds the topics that the run created. `process_of` locates a broker's JVM.
    `broker_views` requests each broker's own metadata.
    """

    created: Mapping[str, TopicSpec]
    broker_ids: Callable[[], set[int]]
    process_of: Callable[[int], BrokerProcess]
    broker_views: Callable[[], Iterable[Mapping[Partition, PartitionState]]] = tuple


class OperationsAdmin(ChangeAdmin):
    """Implements `harness.operations.client.OperationsClient`.

    On a cluster that is not built in, it refuses to change a topic that the run did not create.
    Outside Docker, it also refuses to change a broker or a feature.
    """

    def __init__(
        self,
        access: Access,
        spec: ClusterSpec,
        folder: Path,
        state: ClusterState,
        *,
        place_on: Sequence[int] = (),
    ) -> None:
        super().__init__(access, kafka=spec.kafka, place_on=place_on, is_kraft=spec.mode == "kraft")
        self.journal = ChangeJournal(folder / OPERATIONS_JOURNAL)
        self.assignment_lock = threading.Lock()
        self._folder = folder
        self._probes: list[CommitProbe] = []
        self._recording = threading.Lock()
        self._spec = spec
        self._state = state
        self._known_id: str | None = None

    def topics(self) -> tuple[str, ...]:
        existing = {topic for topic, _ in self.partitions()}
        if self._state.created or not self._spec.is_ours:
            return tuple(topic for topic in self._state.created if topic in existing)
        # A test that launched the cluster has created its topics with its own client.
        return tuple(sorted(t for t in existing if not t.startswith(("__", "kafka-chaos-ready"))))

    def min_isr(self, topic: str) -> int | None:
        try:
            return int(self.topic_config(topic)["min.insync.replicas"])
        except ClusterBroken:
            return None

    def is_replicated(self, *, with_added_topics: bool = False) -> bool:
        if not self.broker_ids() >= self._state.broker_ids():
            return False
        created, states = dict(self._state.created), self.partitions()
        wanted = {topic: spec.replication_factor for topic, spec in created.items()}
        if with_added_topics:
            changes = (each.change for each in self.journal.current())
            added = {change.topic for change in changes if change.kind == "topic"}
            wanted |= {topic: len(s.replicas) for (topic, _), s in states.items() if topic in added}
        return bool(states) and all(
            state.leader is not None and len(state.isr) >= wanted[topic]
            for view in chain([states], self._state.broker_views())
            for (topic, _), state in view.items()
            if topic in wanted
        )

    def with_records(self, partitions: Sequence[Partition]) -> list[Partition]:
        return [key for key, end in self.high_watermarks(partitions).items() if end.offset]

    def leader_mover(self, node_id: int) -> BrokerAdmin:
        address, security = self.addresses().get(node_id), self._access.security()
        return BrokerAdmin(address, self._version, timeout_s=_MOVE_S, security=security)

    def fill(self, topic: str, *, records: int) -> bool:
        once = {"retries": 0, "acks": "all", "log_level": 0}
        producer = Producer({**CLIENT_CONFIG, **self._access.config(), **once})
        errors: list[object] = []
        for number in range(records):
            key = str(number).encode()
            producer.produce(topic, key, key, on_delivery=lambda error, _: errors.append(error))
        producer.flush(_FILL_S)
        producer.purge(blocking=False)
        # Comparing a KafkaError to None with == raises TypeError.
        return sum(error is None for error in errors) == records

    def act_as_tenant(
        self, name: str, random: Random, *, for_s: float, pause_s: float
    ) -> Mapping[str, int]:
        known = self.partitions()
        partitions = [key for key in known if key[0] in self._state.created]
        addresses = list(self.addresses().values())
        tenant = Tenant(
            name=name,
            addresses=addresses,
            security=self._access.security(),
            random=random,
            partitions=sorted(partitions),
            kafka=self._spec.kafka,
            has_share_groups=(SHARE_TOPIC, 0) in known,
        )
        if not (partitions and addresses):
            return {}
        self._probes = self._probes or self._new_probes(name, sorted(partitions))
        with ThreadPoolExecutor(len(self._probes), "commit-probe") as executor:
            times = {"for_s": for_s, "pause_s": pause_s}
            probing = [executor.submit(each.repeat, addresses, **times) for each in self._probes]
            succeeded = tenant.act(**times)
        for each in probing:
            each.result()
        return succeeded

    def _new_probes(self, name: str, partitions: Sequence[Partition]) -> list[CommitProbe]:
        topic = partitions[0][0]
        return [
            CommitProbe(
                group=f"{name}-checked-{number}",
                topic=topic,
                security=self._access.security(),
                partitions=[partition for of, partition in partitions if of == topic][:2],
                record=self._record_commit,
            )
            for number in range(_PROBES)
        ]

    def _record_commit(self, commit: ProbedCommit) -> None:
        with self._recording:
            PROBED_COMMITS.append(self._folder, [commit])

    def read_commits_back(self, *, timeout_s: float, stop: threading.Event) -> list[str]:
        """Read the tenant's offsets a last time, and return the groups for which that failed."""
        unread = self._probes

        def are_read() -> bool:
            nonlocal unread
            addresses = list(self.addresses().values())
            unread = [probe for probe in unread if not probe.commit_and_read(addresses)]
            return not unread

        if unread:
            occurs(are_read, timeout_s=timeout_s, stop=stop, what="the tenant's committed offsets")
        for probe in self._probes:
            probe.close()
        return [probe.group for probe in unread]

    def _replica_holders(self) -> Sequence[int]:
        return sorted(self._state.broker_ids())

    def apply(self, changes: Sequence[Change]) -> None:
        self._reject_foreign(changes)
        if self._place_on:
            self._place_on = tuple(sorted(self._state.broker_ids()))
        super().apply(changes)

    def update_features(self, levels: Mapping[str, int]) -> None:
        self._reject_foreign([Change(kind="feature", name=name, value=None) for name in levels])
        super().update_features(levels)

    def undo_command(self, changes: Sequence[Change]) -> tuple[Sequence[str], Mapping[str, str]]:
        self._reject_foreign(changes)
        self._known_id = self._known_id or wait_until(
            self.cluster_id, timeout_s=_CLUSTER_ID_S, what="the cluster's id"
        )
        leaving = [change.broker for change in changes if change.kind == "broker"]
        return UndoRequest(
            access=self._access,
            cluster_id=self._known_id,
            is_kraft=self._is_kraft,
            changes=tuple(changes),
            processes=tuple(self._state.process_of(node) for node in leaving if node is not None),
        ).command()

    def _reject_foreign(self, changes: Sequence[Change]) -> None:
        for change in changes:
            if change.topic:
                is_own = self._spec.is_ours or change.topic in self._state.created
            else:
                is_own = self._spec.backend.owns_cluster
            if not is_own:
                raise UsageError(
                    f"An operation must not change the {change.what}: the run did not create it."
                )
