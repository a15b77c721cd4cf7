"""A consumer whose offsets are committed in the transactions that poll it."""

import logging
from collections.abc import Callable

from confluent_kafka import OFFSET_BEGINNING, KafkaException, TopicPartition

from harness.core.op import OpType
from harness.history.transactions import TxnRecorder
from workloads.clients.client_config import Config
from workloads.clients.consumer import RecordingConsumer
from workloads.clients.transaction import TransactionalProducer

_LOG = logging.getLogger(__name__)

_POLL_RECORDS = 200
_POLL_S = 0.05
_FETCH_S = 2.0


class TxnConsumer(RecordingConsumer):
    """Polls all partitions of a topic, and tracks the position of committed transactions.

    After a failed transaction it seeks back to where that one began. After an unknown outcome it
    seeks to the offsets that the group coordinator reports.
    """

    def __init__(
        self, config: Config, recorder: TxnRecorder, *, topic: str, partitions: int
    ) -> None:
        super().__init__(config, recorder, topic)
        self._partitions = list(range(partitions))
        # The group is new and has no committed offsets.
        self._position = dict.fromkeys(self._partitions, OFFSET_BEGINNING)
        self._uncommitted: dict[int, int] = {}
        self._polled: list[tuple[int, int, int]] = []
        self.assign(self._partitions, detail=f"transactional {config['group.id']}")

    def take(self) -> None:
        """Poll once within the open transaction."""
        op = self.op
        for record in self.poll(_POLL_RECORDS, _POLL_S):
            partition, offset = record.partition(), record.offset()
            if partition is not None and offset is not None:
                self._uncommitted[partition] = offset + 1
                self._polled.append((op, partition, offset))

    def send_offsets(self, producer: TransactionalProducer) -> None:
        """Add the polled offsets to the transaction, or raise TransactionFailed."""
        if self._uncommitted:
            tps = [
                TopicPartition(self._topic, p, offset) for p, offset in self._uncommitted.items()
            ]
            producer.send_offsets(tps, self._consumer.consumer_group_metadata())

    def settle(
        self, kind: OpType, *, resolve: Callable[[], None], go_on: Callable[[], bool]
    ) -> None:
        """Record the transaction's outcome, and seek to where polling continues.

        If the outcome is unknown, `resolve` makes the coordinator end the open transaction, and the
        committed offsets are fetched for as long as `go_on` returns True.
        """
        if kind is OpType.OK:
            self._record_processed()
            self._position |= self._uncommitted
            for partition, offset in self._uncommitted.items():
                self.recorder.event(
                    "committed", topic=self._topic, partition=partition, offset=offset
                )
        elif self._uncommitted:
            if kind is OpType.INFO:
                resolve()
                self._fetch_committed(go_on)
            self.seek({p: self._position[p] for p in self._uncommitted})
        self._uncommitted.clear()
        self._polled.clear()

    def _fetch_committed(self, go_on: Callable[[], bool]) -> None:
        while go_on():
            try:
                committed = self.committed(self._partitions, timeout_s=_FETCH_S)
            except KafkaException as error:
                _LOG.info("cannot fetch the group's offsets: %s", error.args[0])
                continue
            if committed is None:
                continue
            # A transaction commits all of its offsets, or none of them.
            if any(committed.get(p) == offset for p, offset in self._uncommitted.items()):
                self._record_processed()
            self._position |= committed
            return

    def _record_processed(self) -> None:
        for op, partition, offset in self._polled:
            self.recorder.event(
                "processed", op=op, topic=self._topic, partition=partition, offset=offset
            )
