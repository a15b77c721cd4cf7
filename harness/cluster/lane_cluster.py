"""The part of a cluster that one of its many lanes sees, and the polling that all lanes share."""

import threading
import time
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from pathlib import Path

from harness.cluster.kafka_cluster import KafkaCluster
from harness.cluster.outside_cluster import OutsideCluster
from harness.cluster.protocol.admin import Admin
from harness.cluster.protocol.metadata import MetadataSource, Watermark
from harness.core.cluster import TopicSpec
from harness.core.deployment.spec import Security
from harness.core.errors import ClusterBroken, KafkaChaosError
from harness.core.support.grouping import by_key
from harness.core.view import Partition, PartitionState
from harness.journals.replicas import REPLICA_LIMIT_BYTES
from harness.journals.samples import ClockSample

_TIMEOUT_S = 2.0


class SharedView:
    """The cluster's partitions, as `poll_states` and `poll_ends` have last seen them.

    It also creates the lanes' topics. A state's version changes with its leader epoch, and never by
    1, because a change of the ISR may have been missed in between.
    """

    def __init__(self, cluster: KafkaCluster) -> None:
        self.cluster, self._admin = cluster, Admin(cluster.access)
        self.stable_ends: Mapping[Partition, Watermark] = {}
        self.clock: ClockSample | None = None
        self._brokers = {
            b.node_id: cluster.metadata_of(b, timeout_s=_TIMEOUT_S) for b in cluster.brokers
        }
        self._answering: set[int] = set()
        self._known: set[Partition] = set()
        self._states: dict[Partition, PartitionState] = {}
        self._asked_ns, self._polled = 0, threading.Condition()
        self._creating = threading.Lock()
        self._topics: set[str] = set()
        self._unused: list[str] = []

    def poll_states(self) -> None:
        asked_ns = time.monotonic_ns()
        views = {node: view for node, each in self._brokers.items() if (view := each.partitions())}
        seen = by_key((item for view in views.values() for item in view.items()), lambda i: i[0])
        states = {}
        for partition, items in seen.items():
            # A lane must not start until every broker knows of its topic.
            if len(items) == len(self._brokers):
                self._known.add(partition)
            if partition not in self._known:
                continue
            # A broker that is cut off from the controller reports an old state.
            state = max((each for _, each in items), key=_recency)
            known = self._states.get(partition, state)
            state = known if (known.leader_epoch or 0) > (state.leader_epoch or 0) else state
            epoch = state.leader_epoch
            states[partition] = replace(state, version=None if epoch is None else 2 * epoch)
        with self._polled:
            self._states, self._answering, self._asked_ns = states, set(views), asked_ns
            self._polled.notify_all()

    def poll_ends(self) -> None:
        led = [p for p, s in self._states.items() if p[0] in self._topics and s.leader is not None]
        self.stable_ends = self._admin.high_watermarks(led, stable=True)
        if sample_clock := getattr(self.cluster, "sample_clock", None):
            with suppress(KafkaChaosError):
                self.clock = sample_clock()

    def await_poll(self, timeout_s: float) -> bool:
        """Wait for the result of a poll that begins after this call."""
        now_ns = time.monotonic_ns()
        with self._polled:
            return self._polled.wait_for(lambda: self._asked_ns > now_ns, timeout_s)

    def broker_ids(self, *, timeout_s: float = 0.0) -> set[int]:
        del timeout_s
        return self._answering

    def partitions(
        self, topic: str | None = None, *, timeout_s: float = 0.0
    ) -> dict[Partition, PartitionState]:
        del timeout_s
        return {key: state for key, state in self._states.items() if topic in (None, key[0])}

    def create_topic(self, topic: TopicSpec) -> None:
        with self._creating:
            self.cluster.create_topic(topic)
            self._topics.add(topic.name)

    @property
    def has_topics(self) -> bool:
        return bool(self._topics)

    def release(self, topics: Collection[str]) -> None:
        self._topics.difference_update(topics)
        self._unused += topics

    def delete_unused(self) -> None:
        """Delete the topics that were released. No operation may be moving their partitions."""
        if names := [self._unused.pop() for _ in range(len(self._unused))]:
            with self._creating:
                self.cluster.delete_topics(names)

    def close(self) -> None:
        for each in self._brokers.values():
            each.close()


def _recency(state: PartitionState) -> tuple[int, bool, int]:
    return state.leader_epoch or 0, state.leader is not None, -len(state.isr)


@dataclass(frozen=True, slots=True)
class _FreshView:
    """Every result is from after its request, as the times in timeline.jsonl need."""

    view: SharedView

    def broker_ids(self, *, timeout_s: float = 3.0) -> set[int]:
        return self.view.broker_ids() if self.view.await_poll(timeout_s) else set()

    def partitions(
        self, topic: str | None = None, *, timeout_s: float = 3.0
    ) -> dict[Partition, PartitionState]:
        return self.view.partitions(topic) if self.view.await_poll(timeout_s) else {}


class LaneCluster(OutsideCluster):
    """It has its own entrance of the cluster's gateway, and cannot touch a node.

    If its `security` is TLS and the cluster has none, the entrance adds it.
    """

    def __init__(self, view: SharedView, folder: Path, security: Security) -> None:
        whole = view.cluster
        addresses = {b.node_id: each for b in whole.brokers if (each := whole.address_of(b))}
        spec = replace(whole.spec, is_shared=True, gateway_port=0, security=security)
        super().__init__(spec, folder, whole.access, addresses)
        self._source = self._view = view
        self._adds_tls = security != whole.spec.security
        self._gateway, self._settings = whole.open_entrance().gateway, whole._settings

    def metadata(self) -> MetadataSource:
        return _FreshView(self._view)

    def _broker_views(
        self, without: Collection[int] = ()
    ) -> Iterator[Mapping[Partition, PartitionState]]:
        del without
        return iter(())

    def high_watermarks(
        self, partitions: Sequence[Partition], *, timeout_s: float = 3.0
    ) -> Mapping[Partition, Watermark]:
        """Sample none, because only checks of the cluster need them."""
        del partitions, timeout_s
        return {}

    def sample_clock(self) -> ClockSample:
        if self._view.clock is None:
            raise ClusterBroken("The brokers' clock has not been read.")
        return self._view.clock

    def log_ends(self, topic: str) -> dict[int, int]:
        marks = self.admin.high_watermarks(list(self._view.partitions(topic)))
        return {number: mark.offset for (_, number), mark in marks.items()}

    def stable_ends(self, topic: str) -> dict[int, int]:
        ends = {
            n: mark.offset for (name, n), mark in self._view.stable_ends.items() if name == topic
        }
        return ends if len(ends) == self.partition_count(topic) else {}

    def create_topic(self, topic: TopicSpec) -> None:
        self._view.create_topic(topic)
        self._created_topics[topic.name] = topic

    def copy_replicas(
        self, topics: Mapping[str, int], *, limit_bytes: int = REPLICA_LIMIT_BYTES
    ) -> None:
        self._view.cluster.copy_replicas_to(self._folder, topics, limit_bytes=limit_bytes)

    def shut_down(self) -> None:
        self._view.release(list(self._created_topics))
        self.admin.close()
