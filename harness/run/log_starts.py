"""Samples a topic's log start offsets and sends DeleteRecords requests, into log-starts.jsonl."""

import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from random import Random

from harness.cluster.kafka_cluster import KafkaCluster
from harness.cluster.protocol.log_offsets import EARLIEST, LATEST, LogOffsets
from harness.core.cluster import TopicSpec
from harness.journals.log_starts import LogStart, LogStartEvent
from harness.journals.run_dir import Journal
from harness.run.watcher import Watcher

_SAMPLE_EVERY_S = 0.5
_SAMPLE_TIMEOUT_S = 1.0
_FINAL_TIMEOUT_S = 5.0
_DELETE_TIMEOUT_S = 3.0
_DELETE_POLL_S = 0.1
_TO_HIGH_WATERMARK_SHARE = 0.2


class LogStarts:
    """Two watchers for one topic: `sampler`, and `deleter` if the topic has `delete_records_s`."""

    def __init__(
        self, cluster: KafkaCluster, topic: TopicSpec, journal: Journal[LogStart], seed: int
    ) -> None:
        self._cluster = cluster
        self._topic = topic
        self._journal = journal
        self._security = cluster.access.security()
        self._random = Random(f"{seed}/delete-records")  # noqa: S311 (seeded, not a secret)
        self._due = time.monotonic() + self._interval_s()
        # By partition: the leader that last responded, and its log start offset.
        self._leaders: dict[int, tuple[LogOffsets, int]] = {}
        self.sampler = Watcher("log start sampler", self._sample_leaders, every_s=_SAMPLE_EVERY_S)
        self.deleter = Watcher("DeleteRecords client", self._delete_if_due, every_s=_DELETE_POLL_S)

    def sample_replicas(self) -> None:
        """Sample every replica, including followers."""
        for node_id, log in self._brokers():
            self._sample("replica", node_id, log, _FINAL_TIMEOUT_S)

    def _brokers(self) -> Iterator[tuple[int, LogOffsets]]:
        for broker in self._cluster.brokers:
            if address := self._cluster.address_of(broker):
                yield broker.node_id, LogOffsets(address, self._security, self._topic.name)

    def _sample_leaders(self) -> None:
        brokers = list(self._brokers())
        with ThreadPoolExecutor(max(1, len(brokers))) as pool:
            sampled = pool.map(lambda each: self._sample("leader", *each), brokers)
            for (_, log), starts in zip(brokers, sampled, strict=True):
                self._leaders |= {number: (log, start) for number, start in starts.items()}

    def _sample(
        self,
        event: LogStartEvent,
        node_id: int,
        log: LogOffsets,
        timeout_s: float = _SAMPLE_TIMEOUT_S,
    ) -> dict[int, int]:
        asked_ns = time.monotonic_ns()
        starts = log.listed(
            EARLIEST, self._topic.partitions, leaders_only=event == "leader", timeout_s=timeout_s
        )
        for number, start in starts.items():
            self._write(event, asked_ns, number, start, broker=node_id)
        return starts

    def _interval_s(self) -> float:
        return self._topic.delete_records_s * self._random.uniform(0.5, 1.5)

    def _delete_if_due(self) -> None:
        if time.monotonic() < self._due:
            return
        self._due = time.monotonic() + self._interval_s()
        number = self._random.randrange(self._topic.partitions)
        share = min(1.0, self._random.random() / (1 - _TO_HIGH_WATERMARK_SHARE))
        if number not in self._leaders:
            return
        log, start = self._leaders[number]
        partitions = self._topic.partitions
        ends = log.listed(LATEST, partitions, leaders_only=True, timeout_s=_SAMPLE_TIMEOUT_S)
        if ends.get(number, 0) <= start:
            return
        offset = start + max(1, round(share * (ends[number] - start)))
        asked_ns = time.monotonic_ns()
        # Written first, because the request may take effect without a response.
        self._write("delete-requested", asked_ns, number, offset)
        if log.delete_before(number, offset, timeout_s=_DELETE_TIMEOUT_S) == 0:
            self._write("delete-confirmed", asked_ns, number, offset)

    def _write(
        self,
        event: LogStartEvent,
        asked_ns: int,
        partition: int,
        offset: int,
        broker: int | None = None,
    ) -> None:
        line = LogStart(
            event=event,
            asked_ns=asked_ns,
            answered_ns=time.monotonic_ns(),
            topic=self._topic.name,
            partition=partition,
            offset=offset,
            broker=broker,
        )
        self._journal.append(line)
