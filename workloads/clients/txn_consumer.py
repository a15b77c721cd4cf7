"""A consumer whose offsets are committed in the transactions that poll it."""

import logging
import time
from collections.abc import Callable, Mapping

from confluent_kafka import OFFSET_BEGINNING, KafkaException, TopicPartition

from harness.core.op import OpType
from harness.core.wait import pause
from harness.history.transactions import TxnRecorder
from workloads.clients.client_config import Config
from workloads.clients.consumer import RecordingConsumer
from workloads.clients.transaction import TransactionalProducer

_LOG = logging.getLogger(__name__)

_POLL_RECORDS = 200
_POLL_S = 0.05
_FETCH_S = 2.0
_BACKOFF_S = 0.3
"""The pause after an abort, during which aborted offsets are the group's latest."""
_FAILOVER_S = 15.0
"""How long to try to fetch offsets after an abort. A hanging transaction would block it."""


class TxnConsumer(RecordingConsumer):
    """Polls all partitions of a topic, and tracks the position of committed transactions.

    After a failed transaction it seeks back to where that one began. After an unknown outcome, or
    an abort of its offsets, it seeks to the offsets that the group coordinator reports.
    """

    def __init__(
        self, config: Config, recorder: TxnRecorder, *, topic: str, partitions: int
    ) -> None:
        super().__init__(config, recorder, topic)
        self._partitions = list(range(partitions))
        # The group is new and has no committed offsets.
        self._position = dict.fromkeys(self._partitions, OFFSET_BEGINNING)
        self._uncommitted: dict[int, int] = {}
        self._has_sent_offsets = False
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
            self._has_sent_offsets = True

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
                committed = self._fetch_committed(go_on)
                # A transaction commits all of its offsets, or none of them.
                if any(committed.get(p) == offset for p, offset in self._uncommitted.items()):
                    self._record_processed()
                self._position |= committed
            elif self._has_sent_offsets:
                self._resume_after_abort(go_on)
            self.seek({p: self._position[p] for p in self._uncommitted})
        self._uncommitted.clear()
        self._polled.clear()
        self._has_sent_offsets = False

    def _resume_after_abort(self, go_on: Callable[[], bool]) -> None:
        """Follow the coordinator if it reports the aborted offsets, as an application would."""
        pause(_BACKOFF_S)
        end = time.monotonic() + _FAILOVER_S
        # An older offset proves nothing: a coordinator that has been replaced may still respond.
        self._position |= self._fetch_committed(
            lambda: go_on() and time.monotonic() < end, above=self._position
        )

    def _fetch_committed(
        self, go_on: Callable[[], bool], *, above: Mapping[int, int] | None = None
    ) -> dict[int, int]:
        while go_on():
            try:
                committed = self.committed(self._partitions, timeout_s=_FETCH_S, above=above)
            except KafkaException as error:
                _LOG.info("cannot fetch the group's offsets: %s", error.args[0])
                continue
            if committed is not None:
                return committed
        return {}

    def _record_processed(self) -> None:
        for op, partition, offset in self._polled:
            self.recorder.event(
                "processed", op=op, topic=self._topic, partition=partition, offset=offset
            )
