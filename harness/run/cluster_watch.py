"""Polls the cluster many times a second for the events that steps wait for."""

import threading
import time
from collections.abc import Callable, Collection, Mapping
from contextlib import suppress
from dataclasses import replace
from functools import partial

from confluent_kafka import OFFSET_END, Consumer, TopicPartition

from harness.cluster.kafka_cluster import KafkaCluster
from harness.cluster.protocol.admin import CLIENT_CONFIG
from harness.cluster.protocol.broker_metadata import BrokerMetadata
from harness.core.cluster import Broker
from harness.core.coordinators import TRANSACTIONS_TOPIC
from harness.core.errors import KafkaChaosError
from harness.core.event import Awaited, Event, Need, needs_of, topics_of
from harness.core.view import CommittedEnd, Partition, PartitionState, View
from harness.run.group_watch import GroupWatch
from harness.run.watcher import Watcher

_FAST_POLL_S = 0.03
_REQUEST_TIMEOUT_S = 0.5
_SLOW_POLL_S = 0.15
_STATUS_AT = 16
"""Byte offset of the status in all record versions: after version, producer id, epoch, timeout."""
_PREPARED = frozenset({2, 3})


class ClusterWatch:
    """Polls a cluster between `start` and `stop`, and records when awaited events occur.

    With ZooKeeper, partition states are read from it, because brokers can learn of an ISR shrink up
    to a minute later. Otherwise each broker is polled over a separate connection. Other data is
    polled only if one of `events` needs it.

    Args:
        topics: watched in addition to the events' topics.
        is_share: `group` is a share group.
        healed: returns the number of faults healed so far.
        count_hits: returns the number of hits so far, by the name of the fault.
    """

    def __init__(  # noqa: PLR0913 (one per source of events)
        self,
        cluster: KafkaCluster,
        *,
        events: Collection[Event],
        topics: Collection[str],
        group: str | None = None,
        is_share: bool = False,
        healed: Callable[[], int] = lambda: 0,
        count_hits: Callable[[], Mapping[str, int]] = dict,
    ) -> None:
        self._cluster = cluster
        self._topics = frozenset(topics).union(*map(topics_of, events))
        committing = [event for event in events if "committed" in needs_of(event)]
        self._committing = frozenset[str]().union(*map(topics_of, committing))
        self._group = group
        self._is_share = is_share
        self._healed = healed
        self._count_hits = count_hits
        self._counting = threading.Lock()
        self._lock = threading.Lock()
        self._view = View()
        self._awaited: list[Awaited] = []
        self._last_by_broker: dict[int, dict[Partition, PartitionState]] = {}
        self._moved_ns: dict[Partition, int] = {}
        self._group_watch: GroupWatch | None = None
        self._consumer: Consumer | None = None
        fast = partial(Watcher, every_s=_FAST_POLL_S)
        slow = partial(Watcher, every_s=_SLOW_POLL_S)
        self._connections = [
            cluster.metadata_of(b, timeout_s=_REQUEST_TIMEOUT_S) for b in cluster.brokers
        ]
        self._watchers = [
            fast(
                f"watch of broker {broker.node_id}", partial(self._poll_broker, broker, connection)
            )
            for broker, connection in zip(cluster.brokers, self._connections, strict=True)
        ]
        if cluster.zookeeper is not None:
            self._watchers.append(fast("watch of ZooKeeper", self._poll_zookeeper))
        self._needs = frozenset[Need]().union(*map(needs_of, events))
        for need, watch in (
            ("controller", slow("watch of the controller", self._poll_controller)),
            ("committed", slow("watch of high watermarks", self._poll_watermarks)),
            ("groups", fast("watch of the group", self._poll_group)),
            ("transactions", fast("watch of transactions", self._poll_transactions)),
            ("hits", fast("watch of hits", self._poll_hits)),
        ):
            if need in self._needs:
                self._watchers.append(watch)

    @property
    def view(self) -> View:
        return self._view

    def partitions(self) -> Mapping[Partition, PartitionState]:
        """Return the latest observed state of each partition."""
        return self._view.partitions

    @property
    def failures(self) -> list[str]:
        """A message for each poller that failed."""
        return [watcher.failure for watcher in self._watchers if watcher.failure]

    def start(self) -> None:
        if "groups" in self._needs and self._group is not None:
            self._group_watch = GroupWatch(
                self._cluster.access, self._group, is_share=self._is_share
            )
        for watcher in self._watchers:
            watcher.start()

    def stop(self) -> None:
        """Stop polling and close all connections."""
        for watcher in self._watchers:
            watcher.stopping.set()
        for watcher in self._watchers:
            watcher.stop()
        for connection in self._connections:
            connection.close()
        if self._group_watch is not None:
            self._group_watch.close()
        if self._consumer is not None:
            self._consumer.close()

    def listen(self, event: Event) -> Awaited:
        """Start listening for the next occurrence of an event."""
        # Refresh first, so that an earlier heal or hit is not mistaken for a new event.
        if "hits" in needs_of(event):
            self._update_hits()
        self._update_view(lambda view: view)
        awaited = Awaited(event=event)
        with self._lock:
            self._awaited.append(awaited)
        return awaited

    def _update_view(self, change: Callable[[View], View]) -> None:
        """Apply a change to the view, and timestamp the awaited events that it triggers."""
        with self._lock:
            before, self._view = self._view, replace(change(self._view), healed=self._healed())
            now_ns = time.monotonic_ns()
            for awaited in list(self._awaited):
                if awaited.event.happens(before, self._view):
                    awaited.came_ns = now_ns
                    self._awaited.remove(awaited)

    def _poll_broker(self, broker: Broker, connection: BrokerMetadata) -> None:
        states = connection.partitions()
        if states is None:
            self._last_by_broker.pop(broker.node_id, None)
            self._update_view(
                lambda view: replace(view, answering=view.answering - {broker.node_id})
            )
            return
        previous = self._last_by_broker.get(broker.node_id, {})
        self._last_by_broker[broker.node_id] = states

        def merge(view: View) -> View:
            changed = {
                partition: state
                for partition, state in (states if self._cluster.zookeeper is None else {}).items()
                if _is_newer(state, previous.get(partition), view.partitions.get(partition))
            }
            partitions = {**view.partitions, **changed} if changed else view.partitions
            return replace(view, partitions=partitions, answering=view.answering | {broker.node_id})

        self._update_view(merge)

    def _poll_zookeeper(self) -> None:
        assert self._cluster.zookeeper is not None  # noqa: S101 (watched only if there is one)
        states = {
            partition: state
            for topic in self._topics
            for partition, state in self._cluster.zookeeper.partitions(
                topic, timeout_s=_REQUEST_TIMEOUT_S
            ).items()
        }
        if states:
            self._update_view(lambda view: replace(view, partitions={**view.partitions, **states}))

    def _poll_controller(self) -> None:
        with suppress(KafkaChaosError):
            active = self._cluster.controller()
            if active is not None:
                self._update_view(lambda view: replace(view, controller=active.node_id))

    def _poll_watermarks(self) -> None:
        led = [
            partition
            for partition, state in self._view.partitions.items()
            if partition[0] in self._committing and state.leader is not None
        ]
        now_ns = time.monotonic_ns()
        known = self._view.committed
        committed = dict(known)
        for partition, mark in self._cluster.high_watermarks(
            led, timeout_s=_REQUEST_TIMEOUT_S
        ).items():
            if partition not in known or mark.offset > known[partition].offset:
                self._moved_ns[partition] = now_ns
            rested_s = (now_ns - self._moved_ns[partition]) / 1e9
            committed[partition] = CommittedEnd(offset=mark.offset, rested_s=rested_s)
        for partition, end in known.items():
            if committed[partition] is end:
                # The leader does not respond, so nothing is being committed.
                rested_s = (now_ns - self._moved_ns[partition]) / 1e9
                committed[partition] = replace(end, rested_s=rested_s)
        self._update_view(lambda view: replace(view, committed=committed))

    def _poll_group(self) -> None:
        seen = self._group_watch.view if self._group_watch is not None else None
        if seen is not None and self._group is not None:
            states = {self._group: seen.state}
            self._update_view(lambda view: replace(view, group_states=states))

    def _poll_hits(self) -> None:
        # Only while a step waits, because a busy fault returns thousands of hits.
        if any("hits" in needs_of(awaited.event) for awaited in tuple(self._awaited)):
            self._update_hits()

    def _update_hits(self) -> None:
        with self._counting:
            hits = self._count_hits()
            self._update_view(lambda view: replace(view, hits=hits))

    def _poll_transactions(self) -> None:
        """Count prepared transactions in the coordinators' log, which has every step (KIP-98)."""
        if self._consumer is None:
            partitions = [
                partition
                for partition in self._view.partitions
                if partition[0] == TRANSACTIONS_TOPIC
            ]
            if not partitions:
                return
            self._consumer = Consumer(
                {
                    **CLIENT_CONFIG,
                    **self._cluster.access.config(),
                    "group.id": "kafka-chaos-watch",
                    "enable.auto.commit": False,
                    "isolation.level": "read_uncommitted",
                }
            )
            self._consumer.assign(
                [TopicPartition(*partition, OFFSET_END) for partition in partitions]
            )
        records = self._consumer.consume(100, timeout=_FAST_POLL_S)
        values = [record.value() for record in records if record.error() is None]
        prepared = sum(
            value is not None and len(value) > _STATUS_AT and value[_STATUS_AT] in _PREPARED
            for value in values
        )
        if prepared:
            self._update_view(lambda view: replace(view, prepared=view.prepared + prepared))


def _is_newer(
    state: PartitionState, previous: PartitionState | None, known: PartitionState | None
) -> bool:
    """Return whether a broker's `state` supersedes `known`, the latest state from any broker.

    It does if its leader epoch is higher or, at the same epoch, if it differs from the broker's
    `previous` response.
    """
    if known is None:
        return True
    epoch, known_epoch = state.leader_epoch, known.leader_epoch
    if epoch is not None and known_epoch is not None and epoch != known_epoch:
        return epoch > known_epoch
    return previous is not None and previous != state
