"""Samples high watermarks, log end offsets and the brokers' clock during a run.

Each line of samples.jsonl has the request and response times on the harness's monotonic clock. The
value held at some moment between the two, so no other clock is needed to interpret it.
"""

import logging
import time
from collections.abc import Callable, Mapping, Sequence
from typing import Protocol, runtime_checkable

from harness.cluster.kafka_cluster import KafkaCluster
from harness.cluster.protocol.metadata import ReplicaEnd
from harness.core.cluster import Broker
from harness.core.errors import KafkaChaosError
from harness.core.view import Partition, PartitionState
from harness.journals.run_dir import Journal
from harness.journals.samples import (
    ClockSample,
    IsrCountSample,
    ReplicaSample,
    Sample,
    WatermarkSample,
)
from harness.run.watcher import Watcher

log = logging.getLogger(__name__)

_EVERY_S = 1.0
_REPLICAS_EVERY_S = 5.0
_COUNT = "kafka.cluster:type=Partition,name=InSyncReplicasCount,topic={},partition=*"

States = Callable[[], Mapping[Partition, PartitionState]]


@runtime_checkable
class _HasClock(Protocol):
    def sample_clock(self) -> ClockSample: ...


@runtime_checkable
class _HasReplicaEnds(Protocol):
    def replica_ends(self, topics: Sequence[str]) -> list[ReplicaEnd]: ...


@runtime_checkable
class _HasMBeans(Protocol):
    def jmx(self, broker: Broker, object_names: str, attribute: str) -> dict[str, float]: ...


class Sampler:
    """Writes samples.jsonl.

    High watermarks and the clock of the brokers' host are sampled every second, and log end offsets
    every five seconds. When the monitor's `states` show an ISR below `min_isr`, the leader's own
    ISR count is sampled too.
    """

    def __init__(
        self, cluster: KafkaCluster, states: States, min_isr: int, journal: Journal[Sample]
    ) -> None:
        self._cluster = cluster
        self._states = states
        self._min_isr = min_isr
        self._journal = journal
        self.watcher = Watcher("sampler", self._sample, every_s=_EVERY_S, at_end=self._sample_clock)
        self._next_replicas_s = 0.0
        # The states below min.insync.replicas that their leaders have confirmed.
        self._confirmed: dict[Partition, PartitionState] = {}

    def _sample(self) -> None:
        self._sample_clock()
        states = self._states()
        self._sample_high_watermarks(states)
        if states and time.monotonic() >= self._next_replicas_s:
            self._next_replicas_s = time.monotonic() + _REPLICAS_EVERY_S
            self._sample_replicas(sorted({topic for topic, _ in states}))
        self._confirm_small_isrs(states)

    def _sample_clock(self) -> None:
        if not isinstance(self._cluster, _HasClock):
            return
        try:
            self._write(self._cluster.sample_clock())
        except KafkaChaosError as error:
            log.debug("No clock: %s", error)

    def _sample_high_watermarks(self, states: Mapping[Partition, PartitionState]) -> None:
        led = [partition for partition, state in states.items() if state.leader is not None]
        for (topic, number), mark in self._cluster.high_watermarks(led).items():
            sample = WatermarkSample(
                asked_ns=mark.asked_ns,
                answered_ns=mark.answered_ns,
                topic=topic,
                partition=number,
                offset=mark.offset,
                leader_epoch=mark.leader_epoch,
            )
            self._write(sample)

    def _sample_replicas(self, topics: Sequence[str]) -> None:
        if not isinstance(self._cluster, _HasReplicaEnds):
            return
        asked_ns = time.monotonic_ns()
        try:
            ends = self._cluster.replica_ends(topics)
        except KafkaChaosError as error:
            log.debug("No ends of replicas: %s", error)
            return
        answered_ns = time.monotonic_ns()
        for end in ends:
            sample = ReplicaSample(
                asked_ns=asked_ns,
                answered_ns=answered_ns,
                broker=end.node_id,
                topic=end.topic,
                partition=end.partition,
                log_end=end.log_end,
                high_watermark=end.high_watermark,
            )
            self._write(sample)

    def _confirm_small_isrs(self, states: Mapping[Partition, PartitionState]) -> None:
        """Ask the leaders of partitions whose ISR is too small whether they know it."""
        if not isinstance(self._cluster, _HasMBeans):
            return
        for partition, state in states.items():
            if len(state.isr) >= self._min_isr:
                self._confirmed.pop(partition, None)
        small = {
            partition: state
            for partition, state in states.items()
            if state.leader is not None
            and len(state.isr) < self._min_isr
            and self._confirmed.get(partition) != state
        }
        for leader, topic in sorted({(state.leader, of[0]) for of, state in small.items()}):
            broker = next((b for b in self._cluster.brokers if b.node_id == leader), None)
            if broker is None or self.watcher.stopping.is_set():
                continue
            asked_ns = time.monotonic_ns()
            try:
                counts = self._cluster.jmx(broker, _COUNT.format(topic), "Value")
            except KafkaChaosError as error:
                log.debug("Broker %d did not report its ISR counts: %s", leader, error)
                continue
            answered_ns = time.monotonic_ns()
            for name, count in counts.items():
                number = int(name.rsplit("partition=", 1)[1].split(",")[0])
                monitored = small.get((topic, number))
                if monitored is None or monitored.leader != leader:
                    continue
                sample = IsrCountSample(
                    asked_ns=asked_ns,
                    answered_ns=answered_ns,
                    broker=broker.node_id,
                    topic=topic,
                    partition=number,
                    count=int(count),
                )
                self._write(sample)
                # A leader counts itself; a broker that is not yet the leader reports 0.
                if 0 < count < self._min_isr:
                    self._confirmed[topic, number] = monitored

    def _write(self, sample: Sample) -> None:
        # After the stop, the journal may already be closed.
        if not self.watcher.is_stopped:
            self._journal.append(sample)
