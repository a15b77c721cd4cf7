"""The transactor process: runs transactions that are committed, aborted or fenced.

The seed and the process number determine each transaction. A transactor that also polls reads all
partitions (`workloads.clients.txn_consumer`).
"""

import logging
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field, replace
from random import Random
from typing import Any, Literal

from confluent_kafka import KafkaError, KafkaException, Message

from harness.core.coordinators import transactional_id_in_run
from harness.core.op import OpType, sequence_of
from harness.history.transactions import Delivery, TxnRecorder
from workloads.clients.client_config import PRODUCER_NICENESS
from workloads.clients.control import Control, library_name, main
from workloads.clients.outcome import REFUSED
from workloads.clients.producer import Pace
from workloads.clients.progress_limits import transactor_limit_s
from workloads.clients.record import encoder, values_of
from workloads.clients.settings import SendingSettings
from workloads.clients.transaction import (
    ProducerCallbacks,
    TransactionalProducer,
    TransactionFailed,
)
from workloads.clients.txn_consumer import TxnConsumer
from workloads.clients.txn_outcome import txn_outcome

_LOG = logging.getLogger(__name__)

Ending = Literal["commit", "abort", "takeover"]

MAX_WAIT_S = 0.05
"""Maximum wait between transactions. The history is flushed between waits."""

_REPORT_S = 5.0
"""How long to wait for the first delivery report before an abort or a takeover."""
_THINK_SHARE = 0.1
"""The fraction of transactions that pause. The others keep up the load."""
_LATE_SENDS = 2
"""The number of records that a zombie sends after it was fenced."""


@dataclass(frozen=True, slots=True, kw_only=True)
class TransactorSettings(SendingSettings):
    """A transactor's settings; see also `workloads.transactional.Transactional`.

    `config` is for the producer. With consumer settings in `consume`, transactions also poll and
    commit offsets. With `retires_ids`, each takeover is followed by a new transactional id.
    """

    transactional_id: str
    most_sends: int
    abort_share: float
    takeover_share: float
    timeout_s: float
    think_s: float = 0.0
    consume: dict[str, Any] | None = None
    retires_ids: bool = False

    @property
    def name(self) -> str:
        """The transactional id and group id."""
        return transactional_id_in_run(self.transactional_id, self.run_id)


@dataclass(slots=True, kw_only=True)
class Attempt:
    """The state of the current transaction. `reports` counts its delivery reports."""

    number: int
    sent: set[int] = field(default_factory=set)
    reports: int = 0
    send_failed: bool = False
    commit_tried: bool = False
    taken_over: bool = False
    error: str | None = None
    fenced_with: str | None = None


class Transactor:
    """Runs one transaction after another, and records them."""

    def __init__(self, settings: TransactorSettings, control: Control) -> None:
        self._settings = settings
        self.recorder = settings.begin_sends(TxnRecorder)
        self._control = control
        self._random = Random(f"{settings.seed} {settings.process}")  # noqa: S311 (no secret)
        self._encode = encoder(
            run_id=settings.run_id, topic=settings.topic, size_bytes=settings.record_size_bytes
        )
        self._values = self._reserved_values()
        self._keys = settings.key_space
        self._id = settings.name
        self._library = library_name()
        self._next_value = 0
        self._stopped_at: float | None = None
        self._attempt = Attempt(number=-1)
        self._producer: TransactionalProducer | None = None
        self._consumer: TxnConsumer | None = None
        if settings.consume is not None:
            consuming = replace(settings, config=settings.consume).kafka_config("transactor")
            self._consumer = TxnConsumer(
                {**consuming, "group.id": settings.name},
                self.recorder,
                topic=settings.topic,
                partitions=settings.partitions,
            )

    @property
    def used(self) -> int:
        return self._next_value

    def open(self) -> None:
        """Create and initialise a producer if there is none, retrying until stopped."""
        while self._producer is None and self._keep_waiting():
            producer = self._new_producer()
            try:
                self._take_id(producer)
            except TransactionFailed as failed:
                self.recorder.event("error", detail=f"no transactional id: {failed}")
                if failed.fatal:
                    self.recorder.event("fatal", detail=str(failed))
                producer.discard()
            else:
                self._producer = producer

    def _take_id(self, producer: TransactionalProducer) -> None:
        """Take over the transactional id, and record the time taken.

        After TransactionFailed the takeover may still take effect.
        """
        begin_ns = time.monotonic_ns()
        try:
            producer.init()
        except TransactionFailed:
            self.recorder.event("init", detail="unanswered")
            raise
        took_s = (time.monotonic_ns() - begin_ns) / 1e9
        self.recorder.event("init", detail=f"{took_s:.3f}")

    def transact(self) -> int:
        """Run one transaction, and return the number of records sent."""
        producer, random = self._producer, self._random
        if producer is None:
            return 0
        mops = ["send"] * random.randint(1, self._settings.most_sends)
        if self._consumer is not None:
            mops += ["poll"] * random.randint(1, 2)
            random.shuffle(mops)
        if self._settings.think_s and random.random() < _THINK_SHARE:
            # The coordinator learns of a transaction only at its first step.
            mops.insert(random.randint(1, len(mops)), "think")
        ending = self._sample_ending()
        attempt = self._attempt = Attempt(number=self.recorder.begin())

        def perform() -> bool:
            producer.begin()
            for mop in mops:
                if mop == "send":
                    self._send(producer, attempt)
                elif mop == "think":
                    self._think(producer)
                elif self._consumer is not None:
                    self._consumer.take()
                producer.serve(0.0)
            return self._finish(producer, attempt, ending)

        self._conclude(producer, attempt, perform)
        return len(attempt.sent)

    def _conclude(
        self, producer: TransactionalProducer, attempt: Attempt, perform: Callable[[], bool]
    ) -> OpType:
        """Record a transaction's outcome. `perform` ends it, and returns whether it committed."""
        committed = False
        try:
            committed = perform()
        except TransactionFailed as failed:
            attempt.error = failed.name
            self._recover(producer, attempt, failed)
        kind = txn_outcome(
            committed=committed,
            commit_tried=attempt.commit_tried,
            send_failed=attempt.send_failed,
            taken_over=attempt.taken_over,
            library=self._library,
        )
        self.recorder.end(kind, committing=attempt.commit_tried, error=attempt.error)
        if self._consumer is not None:
            self._consumer.settle(kind, resolve=self.open, go_on=self._keep_waiting)
        self._retire_id(attempt)
        return kind

    def _retire_id(self, attempt: Attempt) -> None:
        if not (attempt.taken_over and self._settings.retires_ids):
            return
        if self._producer is not None:
            self._producer.discard()
        self._producer = None
        self._id = f"{self._settings.name}-{attempt.number}"

    def finish(self) -> None:
        """End any transaction that is still open on the brokers, and close the history."""
        self.open()
        self.recorder.close(used=self.used)

    # -- within a transaction ----------------------------------------------------------------------

    def _sample_ending(self) -> Ending:
        sample = self._random.random()
        if sample < self._settings.abort_share:
            return "abort"
        if sample < self._settings.abort_share + self._settings.takeover_share:
            return "takeover"
        return "commit"

    def _send(self, producer: TransactionalProducer, attempt: Attempt) -> None:
        value = next(self._values)
        self._next_value = sequence_of(value) + 1
        partition = value % self._settings.partitions
        self.recorder.pending.add(range(value, value + 1), time.monotonic_ns())
        try:
            producer.send(self._settings.topic, self._encode(value), partition, self._keys)
        except (BufferError, KafkaException) as raised:
            name = raised.args[0].name() if isinstance(raised, KafkaException) else "_QUEUE_FULL"
            self.recorder.completed(
                value, REFUSED, partition=partition, error=name, txn=attempt.number
            )
        else:
            attempt.sent.add(value)

    def _think(self, producer: TransactionalProducer) -> None:
        """Pause with the transaction open, like an application that is computing."""
        end = time.monotonic() + self._random.uniform(0, self._settings.think_s)
        while time.monotonic() < end and not self._control.stop.is_set() and self._keep_waiting():
            producer.serve(MAX_WAIT_S)

    def _finish(self, producer: TransactionalProducer, attempt: Attempt, ending: Ending) -> bool:
        """End the transaction, and return whether its commit was acknowledged."""
        self.recorder.flush()
        if self._consumer is not None:
            self._consumer.send_offsets(producer)
        if ending == "commit":
            attempt.commit_tried = True
            producer.commit()
            return True
        # Fencing needs a record in the log. Also, an abort that overtakes the first produce
        # request is fatal for the client (librdkafka issue 4849).
        producer.await_reports(lambda: attempt.reports > 0 or not attempt.sent, limit_s=_REPORT_S)
        if ending == "abort" or not attempt.reports or attempt.send_failed:
            producer.abort()
            return False
        return self._fence(producer, attempt)

    def _fence(self, zombie: TransactionalProducer, attempt: Attempt) -> bool:
        """Fence the producer, then let it send and commit. A result of True is an anomaly."""
        successor = self._new_producer()
        try:
            self._take_id(successor)
        except TransactionFailed:
            successor.discard()
            raise
        attempt.taken_over = True
        self.recorder.event("takeover", op=attempt.number)
        self._producer = successor
        try:
            for _ in range(_LATE_SENDS):
                self._send(zombie, attempt)
            attempt.commit_tried = True
            zombie.commit()
        except TransactionFailed as fenced:
            attempt.fenced_with = fenced.name
            self.recorder.event("fenced", op=attempt.number, detail=fenced.name)
            return False
        else:
            return True
        finally:
            zombie.discard()

    def _recover(
        self, producer: TransactionalProducer, attempt: Attempt, failed: TransactionFailed
    ) -> None:
        """Abort after an error, or replace the producer if it cannot abort."""
        if failed.remedy == "abort":
            try:
                producer.abort()
            except TransactionFailed as abort_failed:
                failed = abort_failed
            else:
                return
        _LOG.warning("replacing the producer in transaction %s: %s", attempt.number, failed)
        if failed.fatal:
            self.recorder.event("fatal", op=attempt.number, detail=str(failed))
        else:
            # The abandoned client lives on. Its abort may bump the epoch and fence its successor.
            self.recorder.event("init", detail="unanswered")
        producer.discard()
        self._producer = None
        # This event marks that order is not guaranteed across the replacement.
        self.recorder.event("error", op=self.used, detail=f"new producer after: {failed}")
        self.recorder.flush()

    # -- librdkafka clients ------------------------------------------------------------------------

    def _new_producer(self) -> TransactionalProducer:
        return TransactionalProducer(
            {
                **self._settings.kafka_config("transactor"),
                "transactional.id": self._id,
                "transaction.timeout.ms": int(self._settings.timeout_s * 1000),
            },
            ProducerCallbacks(
                on_delivery=self._on_delivery,
                on_client_error=lambda text: self.recorder.event("error", detail=text),
                keep_waiting=self._keep_waiting,
            ),
            limit_s=self._settings.timeout_s,
        )

    def _on_delivery(self, error: KafkaError | None, message: Message) -> None:
        (value,) = values_of([message]).tolist()
        if value not in self._attempt.sent:
            return
        place = message.partition()
        partition = place if place is not None and place >= 0 else None
        report = Delivery(
            partition=partition,
            offset=None if error else message.offset(),
            acked=error is None,
            error=None if error is None else error.name(),
        )
        self.recorder.delivered(value, report)
        self._attempt.reports += 1
        self._attempt.send_failed |= error is not None

    def _keep_waiting(self) -> bool:
        """Return whether to keep trying. After a stop, this lasts one transaction timeout."""
        self.recorder.flush_if_due()
        self._control.report(self.recorder)
        if self._stopped_at is None and self._control.stop.is_set():
            self._stopped_at = time.monotonic()
        end_s = self._settings.timeout_s
        has_time = self._stopped_at is None or time.monotonic() < self._stopped_at + end_s
        return has_time and not self._control.orphaned.is_set()

    def _reserved_values(self) -> Iterator[int]:
        while True:
            yield from self.recorder.reserve()


def run(settings: TransactorSettings, control: Control) -> None:
    """Run transactions until stopped, then close the history."""
    transactor = Transactor(settings, control)
    committing = 1 - settings.abort_share - settings.takeover_share
    transactor.recorder.work.limit_s = transactor_limit_s(
        settings.config,
        commits_per_s=settings.rate_per_s / settings.most_sends * committing,
        open_s=max(settings.timeout_s, settings.think_s),
    )
    transactor.open()
    pace = Pace(settings.rate_per_s)
    while not control.stop.is_set():
        due, wait_s = pace.due()
        if due:
            pace.sent(transactor.transact())
            transactor.open()
        else:
            control.stop.wait(min(wait_s, MAX_WAIT_S))
        transactor.recorder.flush_if_due()
        control.report(transactor.recorder)
    transactor.finish()
    control.report(transactor.recorder, force=True)


if __name__ == "__main__":
    main(run, TransactorSettings, niceness=PRODUCER_NICENESS)
