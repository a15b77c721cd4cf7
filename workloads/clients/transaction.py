"""A transactional producer whose calls have time limits and classified errors."""

import logging
import queue
import threading
import time
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from confluent_kafka import KafkaError, KafkaException, Message, Producer, TopicPartition

from harness.core.errors import KafkaChaosError
from harness.core.keys import KeySpace
from workloads.clients.client_config import Config
from workloads.clients.errors import error_text, underlying_error
from workloads.clients.keyed_records import with_keys
from workloads.clients.txn_outcome import Remedy, remedy_of

_LOG = logging.getLogger(__name__)

_REST_OF_TRANSACTION = -1.0
"""The timeout that librdkafka recommends: the remaining transaction time."""
_MARGIN_S = 5.0
_INIT_SLICE_S = 0.5
_SERVE_S = 0.1

Report = tuple[KafkaError | None, Message]


class TransactionFailed(KafkaChaosError):
    """A transactional call failed permanently.

    Attributes:
        name: librdkafka's error name.
        fatal: whether librdkafka marked the error as fatal.
        remedy: the next step. "retry" means that the retries ran out of time.
    """

    def __init__(self, error: KafkaError, remedy: Remedy) -> None:
        super().__init__(error_text(error))
        self.name: str = error.name()
        self.fatal: bool = error.fatal()
        self.remedy = remedy


@dataclass(frozen=True, slots=True, kw_only=True)
class ProducerCallbacks:
    """The callbacks of a `TransactionalProducer`.

    Attributes:
        on_client_error: receives the text of errors that concern the whole client.
        keep_waiting: polled several times per second during a wait.
    """

    on_delivery: Callable[[KafkaError | None, Message], None]
    on_client_error: Callable[[str], None]
    keep_waiting: Callable[[], bool]


class TransactionalProducer:
    """A transactional librdkafka producer for one thread. Failed calls raise TransactionFailed.

    A call blocks for up to the rest of `transaction.timeout.ms`. One that waits for a group
    coordinator may never return if that broker is killed (librdkafka issues 5456 and 5511). Each
    call therefore runs in its own thread and is abandoned at its deadline. Reports are queued, and
    the callbacks run in the caller's thread.
    """

    def __init__(self, config: Config, callbacks: ProducerCallbacks, *, limit_s: float) -> None:
        """Create the producer without contacting the cluster. `limit_s` limits each call."""
        self._callbacks = callbacks
        self._limit_s = limit_s + _MARGIN_S
        self._reports: queue.SimpleQueue[Report] = queue.SimpleQueue()
        self._errors: queue.SimpleQueue[str] = queue.SimpleQueue()
        errors = self._errors
        self._producer: Any = Producer(
            {**config, "error_cb": lambda error: errors.put(error_text(error))}
        )

    def init(self) -> None:
        """Take over the transactional id, fencing older clients and aborting their transaction."""
        while True:
            try:
                self._producer.init_transactions(_INIT_SLICE_S)
            except KafkaException as raised:
                failed = self._failed(raised)
                self.serve(_SERVE_S)
                if failed.remedy != "retry" or not self._callbacks.keep_waiting():
                    raise failed from raised
            else:
                return

    def begin(self) -> None:
        try:
            self._producer.begin_transaction()
        except KafkaException as raised:
            raise self._failed(raised) from raised

    def send(
        self, topic: str, payload: bytes, partition: int, keys: KeySpace | None = None
    ) -> None:
        """Send a record. KafkaException and BufferError mean that it was not queued."""
        reports = self._reports
        produce = with_keys(self._producer.produce, keys) if keys else self._producer.produce
        produce(
            topic, payload, None, partition, lambda error, message: reports.put((error, message))
        )

    def serve(self, wait_s: float) -> None:
        """Serve delivery reports, waiting up to `wait_s` for the first."""
        try:
            self._producer.poll(wait_s)
        except KafkaException as raised:
            # A fatal error, which the transaction's next call also raises.
            _LOG.info("while waiting for reports: %s", raised.args[0])
        self._run_callbacks()

    def await_reports(self, done: Callable[[], bool], *, limit_s: float) -> bool:
        """Serve delivery reports until `done()`, and return whether that happened in time."""
        deadline = time.monotonic() + limit_s
        while not done():
            if time.monotonic() > deadline or not self._callbacks.keep_waiting():
                return False
            self.serve(_SERVE_S)
        return True

    def send_offsets(self, offsets: list[TopicPartition], group: object) -> None:
        self._call(
            lambda: self._producer.send_offsets_to_transaction(offsets, group, _REST_OF_TRANSACTION)
        )

    def commit(self) -> None:
        self._call(lambda: self._producer.commit_transaction(_REST_OF_TRANSACTION))

    def abort(self) -> None:
        self._call(lambda: self._producer.abort_transaction(_REST_OF_TRANSACTION))

    def discard(self) -> None:
        """Drop the producer and its pending reports. Its slow cleanup runs in the background."""
        old, self._producer = [self._producer], None

        def clean_up() -> None:
            try:
                old[0].purge(in_queue=True, in_flight=True, blocking=False)
            except KafkaException as raised:
                _LOG.info("nothing purged: %s", raised.args[0])
            old.clear()

        threading.Thread(target=clean_up, name="discard", daemon=True).start()

    def _call(self, call: Callable[[], None]) -> None:
        """Make a call, and retry it until the time limit.

        `call` must not be a bound method of the producer. An error's traceback keeps `call` in a
        reference cycle, so a discarded producer would keep its threads and sockets.
        """
        deadline = time.monotonic() + self._limit_s
        while True:
            raised = self._run_in_thread(call, deadline)
            if raised is None:
                return
            failed = self._failed(raised)
            if failed.remedy != "retry" or time.monotonic() > deadline:
                raise failed from raised
            self.serve(_SERVE_S)

    def _run_in_thread(self, call: Callable[[], None], deadline: float) -> KafkaException | None:
        """Run a call in a thread, and return its exception. Raises TransactionFailed on timeout."""
        raised: list[KafkaException] = []
        done = threading.Event()

        def run() -> None:
            try:
                call()
            except KafkaException as error:
                raised.append(error)
            finally:
                done.set()

        threading.Thread(target=run, name="call", daemon=True).start()
        while not done.wait(_SERVE_S):
            self._run_callbacks()
            if not self._callbacks.keep_waiting() or time.monotonic() > deadline:
                late = KafkaError(KafkaError._TIMED_OUT, "the call did not return in time")
                raise TransactionFailed(late, "replace")
        self._run_callbacks()
        return raised[0] if raised else None

    def _run_callbacks(self) -> None:
        while not self._errors.empty():
            self._callbacks.on_client_error(self._errors.get())
        while not self._reports.empty():
            self._callbacks.on_delivery(*self._reports.get())

    def _failed(self, raised: KafkaException) -> TransactionFailed:
        error = underlying_error(self._producer, raised.args[0])
        return TransactionFailed(error, remedy_of(error))
