"""The producer process: sends records at a given rate until stopped, and records every send."""

import logging
import math
import time
from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace
from functools import partial
from itertools import count
from random import Random
from typing import Any, cast

from confluent_kafka import KafkaError, KafkaException, Message, Producer

from harness.core.app.event_clock import CLOSING_INPUTS, EventClock
from harness.core.op import sequence_of
from harness.core.wait import pause
from harness.history.row_groups import BATCH_BYTES
from harness.history.sends import SendRecorder
from workloads.clients.app_inputs import AppInputs
from workloads.clients.client_config import PRODUCER_NICENESS, SLOW_CALLBACK_EVERY
from workloads.clients.control import Control, library_name, main
from workloads.clients.errors import error_text, underlying_error
from workloads.clients.input_transactions import InputTransactions
from workloads.clients.keyed_records import with_keys
from workloads.clients.new_partitions import NewPartitions
from workloads.clients.outcome import REFUSED, outcome_of
from workloads.clients.progress_limits import producer_limit_s
from workloads.clients.record import block_encoder, values_of
from workloads.clients.settings import SendingSettings

_LOG = logging.getLogger(__name__)

ORPHAN_FLUSH_S = 2.0
"""How long to wait for in-flight records after the harness has died."""

_POLL_S = 0.05
"""Maximum wait in librdkafka. The history is flushed and stdin is checked between waits."""
_BATCH = 500
"""Records sent between two polls when unthrottled."""
_ENCODE_CHUNK = 512
"""Records encoded at once: few enough to stay in the CPU cache until they are sent."""
_RECORDS_PER_TIMESTAMP = 32
"""Records that share one invocation time. Unthrottled, they are sent within about 30 µs."""
_CAUSE_S = 0.5
_RENEW_DRAIN_S = 2.0
"""Maximum pause in sending while an expired producer drains."""
_FLUSH_WAIT_S = 1.0
"""After this long, sends continue during a flush, so that one partition cannot stop the others."""
_HEADER = b"kafka-chaos"
_SLOW_RATE_PER_S = 2.0
"""While a group or followers catch up. Acknowledgements must still show that the cluster works."""
_CLOSING_RATE_PER_S = 1000.0
_CATCH_UP_S = 1.0
"""After a longer stall, pacing restarts instead of sending the whole backlog."""

Delivery = Callable[[KafkaError | None, Message], None]


@dataclass(frozen=True, slots=True, kw_only=True)
class ProducerProcessSettings(SendingSettings):
    """A producer's settings; see also `workloads.send_poll.SendPoll`.

    Attributes:
        first_partition: the lowest partition that this producer sends to.
        keyed: use the value as the key, and let the partitioner hash it.
        sticky: send no key, and let the sticky partitioner choose.
        tick_s: see `Pace`.
        quiet_s: with a single partition, every other interval is quiet.
        await_sends: send more only once every earlier send has completed.
        life_s: replace the producer this often; 0 disables it.
        single_attempt: see `workloads.clients.outcome`.
        flush_every: send bursts of up to this many records, each with a flush; 0 disables it.
        flush_s: how long to wait for in-flight records when stopped.
    """

    first_partition: int = 0
    keyed: bool = False
    sticky: bool = False
    headers: int = 0
    tick_s: float = 0.0
    quiet_s: float = 0.0
    await_sends: bool = False
    life_s: float = 0.0
    flush_every: int = 0
    single_attempt: bool
    flush_s: float


class Pace:
    """A rate limiter. A rate of 0 is unthrottled, and with None nothing is due.

    With `tick_s`, records become due only that often.
    """

    def __init__(
        self, rate_per_s: float | None, limit: float = math.inf, *, tick_s: float = 0.0
    ) -> None:
        self._rate, self._left, self._tick_s = rate_per_s, limit, tick_s
        self._origin = time.monotonic()
        self._sent = 0

    @classmethod
    def ordered(cls, order: Mapping[str, Any], full_per_s: float, tick_s: float = 0.0) -> "Pace":
        """Return the pace that the order "slow" asks for. One with a `clock` closes windows."""
        if "clock" in order:
            return cls(_CLOSING_RATE_PER_S, CLOSING_INPUTS)
        usual_per_s = _SLOW_RATE_PER_S if order.get("is_slow") else full_per_s
        return cls(order.get("rate_per_s", usual_per_s), tick_s=tick_s)

    def due(self) -> tuple[int, float]:
        """Return the number of records due now and, if that is 0, the seconds to wait."""
        if self._rate is None or not self._left:
            return 0, _POLL_S
        if not self._rate:
            return _BATCH, 0.0
        now = time.monotonic()
        since_tick_s = (now - self._origin) % self._tick_s if self._tick_s else 0.0
        due = int((now - self._origin - since_tick_s) * self._rate) + 1 - self._sent
        if due > self._rate * (_CATCH_UP_S + self._tick_s) + 1:
            self._origin, self._sent, due = now, 0, 1
        if due > 0:
            return int(min(due, _BATCH, self._left)), 0.0
        # librdkafka rounds a wait below 1 ms down to 0, which would be a busy loop.
        next_s = self._origin + self._sent / self._rate - now
        return 0, max(0.001, next_s, self._tick_s - since_tick_s)

    def sent(self, count: int) -> None:
        self._sent += count
        self._left -= count


class SendingProducer:
    """A producer that records its sends."""

    def __init__(self, settings: ProducerProcessSettings) -> None:
        self._settings = settings
        self.recorder = settings.begin_sends(SendRecorder)
        self.recorder.has_offsets = str(settings.config.get("acks")) != "0"
        if settings.resumes:
            self.recorder.event("error", op=self.recorder.resumed_at, detail="new producer")
        self._encode = block_encoder(
            run_id=settings.run_id, topic=settings.topic, size_bytes=settings.record_size_bytes
        )
        self.app_inputs = AppInputs(settings) if settings.app_formats else None
        self.transactions = InputTransactions(settings)
        self._block = range(0)
        self._chunk = range(0)
        self._encoded_from = 0
        self._payloads: list[bytes] = []
        self._fatal: KafkaError | None = None
        self._headers = [(f"header-{n}", _HEADER) for n in range(settings.headers)]
        self._library = library_name()
        self._delivered = self._delivery_callback()
        self._in_doubt = self._is_closing = False
        self._burst_s = 0.0
        self._random = Random(f"{settings.seed} {settings.process}")  # noqa: S311 (seeded, not a secret)
        self._created_s = time.monotonic()
        self._producer = self._open()

    @property
    def used(self) -> int:
        """The count of sequence numbers used. The rest of the last block was never sent."""
        return sequence_of((self._chunk or self._block).start)

    def send(self, count: int) -> int:
        """Send up to `count` records, fewer if the queue is full or the only partition is quiet."""
        if self._settings.partitions == 1 and self._quiet_partition() is not None:
            return 0
        if self._is_closing or (self._settings.await_sends and len(self._producer)):
            return 0
        sent = 0
        while sent < count:
            if not self._chunk:
                self._encode_more()
            some = min(count - sent, len(self._chunk))
            done = self._send_all(self._chunk[:some])
            self._chunk = self._chunk[done:]
            sent += done
            if done < some:
                break
        return sent

    def send_burst(self) -> int:
        """Send a burst of records and call flush, unless the last flush still holds them back.

        The event of a flush has the sequence number of the next send.
        """
        producer: Any = self._producer  # only `workloads.clients.foreign_client` has these members
        if self._is_closing:
            return 0
        if producer.is_flushing and time.monotonic() < self._burst_s + _FLUSH_WAIT_S:
            return 0
        self._burst_s = time.monotonic()
        sent = self.send(self._random.randint(1, self._settings.flush_every))
        used, topic = self.used, self._settings.topic
        producer.begin_flush(
            lambda splits: self.recorder.event("flush", op=used, topic=topic, offset=splits)
        )
        return sent

    def transact(self) -> bool:
        """Return whether inputs go in transactions, and send one unless it could overtake sends."""
        if self.transactions.is_on and not len(self._producer):
            self.transactions.commit(self.send)
        return self.transactions.is_on

    def follow(self, new: NewPartitions) -> None:
        """Also send to added partitions, if this producer sends to the topic's last partition."""
        added, own = new.take(self._producer), self._settings
        # More partitions would move the keys of a compacted topic.
        if added and not own.keys and own.first_partition + own.partitions == added.start:
            self._settings = replace(own, partitions=own.partitions + len(added))

    def _encode_more(self) -> None:
        if not self._block:
            self._block = self.recorder.reserve()
        count = min(_ENCODE_CHUNK, BATCH_BYTES // self._settings.record_size_bytes)
        self._chunk, self._block = self._block[:count], self._block[count:]
        self._encoded_from = self._chunk.start
        self._payloads = self._encode(self._chunk)

    def _send_all(self, values: range) -> int:
        """Send the values, and return how many were queued."""
        for low in range(0, len(values), _RECORDS_PER_TIMESTAMP):
            some = values[low : low + _RECORDS_PER_TIMESTAMP]
            # Records share a timestamp taken before the first, so an invocation time can be a few
            # microseconds early but never late.
            self.recorder.pending.add(some, time.monotonic_ns())
            done = self._send_some(some)
            if done < len(some):
                # Records that were not queued are retried later as new invocations.
                self.recorder.pending.withdraw(some[done:])
                return low + done
        return len(values)

    def _send_some(self, values: range) -> int:
        """Send the values, and return how many were queued. This is the hot loop."""
        produce: Callable[..., None] = self.transactions.produce or self._producer.produce
        delivered = self._delivered
        settings = self._settings
        topic, partitions, keyed = settings.topic, settings.partitions, settings.keyed
        lowest, sticky = settings.first_partition, settings.sticky
        skip = values.start - self._encoded_from
        quiet = self._quiet_partition()
        key = None
        if self._headers:
            produce = partial(produce, headers=self._headers)
        if keys := settings.key_space:
            produce = with_keys(produce, keys)
        elif self.app_inputs:
            produce = self.app_inputs.wrap(produce)
        for value, payload in zip(values, self._payloads[skip : skip + len(values)], strict=True):
            place = lowest + value % partitions
            if place == quiet:
                place = lowest + (value + 1) % partitions
            if keyed:
                # Partition -1 lets the partitioner choose.
                key, place = str(value), -1
            elif sticky:
                place = -1
            try:
                produce(topic, payload, key, place, delivered)
            except BufferError:
                return value - values.start
            except KafkaException as error:
                self._refused(value, place, error.args[0])
        return len(values)

    def _quiet_partition(self) -> int | None:
        """Return the currently quiet partition. Producers share the clock, so they agree."""
        settings = self._settings
        if not settings.quiet_s:
            return None
        interval = int(time.monotonic() / settings.quiet_s) % max(2, settings.partitions)
        return settings.first_partition + interval if interval < settings.partitions else None

    def poll(self, wait_s: float) -> None:
        """Serve delivery reports, and replace a producer that has failed or expired."""
        life_s = self._settings.life_s
        is_expired = life_s and time.monotonic() > self._created_s + life_s
        if is_expired and self._library != "librdkafka":
            self._close_and_renew()
        self._serve(wait_s)
        if is_expired and self._library == "librdkafka" and self._fatal is None:
            self._renew()
        if self._fatal is not None:
            self._rebuild(self._fatal)

    def drain(self, limit_s: Callable[[], float]) -> None:
        """Wait until nothing is in flight, or until the remaining time `limit_s()` reaches 0."""
        while len(self._producer) and (left := limit_s()) > 0:
            if getattr(self._producer, "is_closed", False):
                self._producer.purge()
            self._serve(min(left, _POLL_S))
            self.recorder.flush_if_due()

    def finish(self, control: Control) -> None:
        """Drain, only briefly if the harness has died, and close the history."""
        stopped = time.monotonic()

        def left_s() -> float:
            bound_s = ORPHAN_FLUSH_S if control.orphaned.is_set() else self._settings.flush_s
            return stopped + bound_s - time.monotonic()

        self.drain(left_s)
        if self.app_inputs:
            self.app_inputs.flush(max(0.0, left_s()))
        if self._fatal is not None:
            self._record_fatal(self._fatal)
        self.recorder.close(used=self.used)

    def _serve(self, wait_s: float) -> None:
        """Serve delivery reports and errors, keeping a fatal error for `poll`."""
        try:
            self._producer.poll(wait_s)
        except KafkaException as error:
            # A fatal error is raised here once, instead of going to the error callback.
            cause = underlying_error(self._producer, error.args[0])
            if not cause.fatal():
                raise
            self._on_error(cause)

    def _open(self) -> Producer:
        config = {**self._settings.kafka_config("producer"), "error_cb": self._on_error}
        producer: Any = Producer(config)
        if self._library != "librdkafka":
            producer.callback_s, self._is_closing = self._settings.callback_s, False
        return cast("Producer", producer)

    def _on_error(self, error: KafkaError) -> None:
        self.recorder.event("error", detail=error_text(error))
        self._keep_if_fatal(error)

    def _keep_if_fatal(self, error: KafkaError) -> None:
        """Keep the first fatal error, unless a later one names the cause that it lacks."""
        if error.fatal() and (self._fatal is None or self._fatal.code() == KafkaError._FATAL):
            self._fatal = error

    def _delivery_callback(self) -> Delivery:
        """Return the delivery callback. It runs per record, so it closes over bound methods."""
        acked, acked_ns = self.recorder.acked.append, self.recorder.acked_ns.append
        now, failed = time.monotonic_ns, self._failed

        def delivered(error: KafkaError | None, message: Message) -> None:
            if error is None:
                acked(message)
                acked_ns(now())
            else:
                failed(error, message)

        reports = count()

        def delivered_slowly(error: KafkaError | None, message: Message) -> None:
            pause(0 if next(reports) % SLOW_CALLBACK_EVERY else self._settings.callback_s)
            delivered(error, message)

        is_slow = self._settings.callback_s and self._library == "librdkafka"
        return delivered_slowly if is_slow else delivered

    def _failed(self, error: KafkaError, message: Message) -> None:
        (value,) = values_of([message])
        kind = outcome_of(error.code(), single=self._settings.single_attempt, library=self._library)
        self._in_doubt = True
        place = message.partition()
        # An unassigned partition is shown as -1.
        partition = place if place is not None and place >= 0 else None
        self.recorder.completed(value, kind, partition=partition, error=error.name())

    def _refused(self, value: int, place: int, error: KafkaError) -> None:
        place = self.app_inputs.last_partition if self.app_inputs else place
        partition = None if place < 0 else place
        self.recorder.completed(value, REFUSED, partition=partition, error=error.name())
        if self._fatal is None:
            self._keep_if_fatal(underlying_error(self._producer, error))

    def _record_fatal(self, fatal: KafkaError) -> str:
        """Record a fatal error, and return its text."""
        # If the library cannot be asked for the cause, a poll raises it a moment later.
        end_s = time.monotonic() + _CAUSE_S
        while fatal.code() == KafkaError._FATAL and time.monotonic() < end_s:
            self._serve(_POLL_S)
            fatal = self._fatal or fatal
        text = error_text(fatal)
        self.recorder.event("fatal", detail=text)
        return text

    def _renew(self) -> None:
        """Drain and replace an expired producer. If it cannot drain in time, keep it another life.

        Order is preserved across the replacement, unless an earlier send has an unknown outcome
        and may still be appended.
        """
        end_s = time.monotonic() + _RENEW_DRAIN_S
        self.drain(lambda: end_s - time.monotonic())
        self._created_s = time.monotonic()
        if len(self._producer) or self._fatal is not None:
            return
        self._replace()

    def _close_and_renew(self) -> None:
        """Close an adapter's producer with its records in flight, and then replace it."""
        producer: Any = self._producer  # only `workloads.clients.foreign_client` has these members
        if producer.is_closed:
            producer.purge()
            self._replace()
            self._created_s = time.monotonic()
        elif len(producer):
            self._is_closing = True
            producer.begin_close()

    def _replace(self) -> None:
        if self._in_doubt:
            self.recorder.event("error", op=self.used, detail="new producer: its time was over")
            self._in_doubt = False
        self._producer = self._open()

    def _rebuild(self, fatal: KafkaError) -> None:
        """Replace a producer after a fatal error, continuing the sequence numbers.

        In-flight sends complete as INFO. A request in a paused broker's socket may still be
        appended later, so order is not guaranteed across the replacement. The `error` event's `op`
        is the new producer's first sequence number.
        """
        text = self._record_fatal(fatal)
        _LOG.warning("replacing the producer after a fatal error: %s", text)
        self._producer.purge(in_queue=True, in_flight=True, blocking=False)
        # Sends are rejected before the fatal error is queued, so flush() could still raise it.
        end_s = time.monotonic() + ORPHAN_FLUSH_S
        self.drain(lambda: end_s - time.monotonic())
        self._fatal = None
        self.recorder.abandon(error="_FATAL")
        self.recorder.event("error", op=self.used, detail=f"new producer after: {text}")
        self.recorder.flush()
        self._producer, self._created_s = self._open(), time.monotonic()


def run(settings: ProducerProcessSettings, control: Control) -> None:
    """Send until stopped, then drain and close the history."""
    producer = SendingProducer(settings)
    producer.recorder.work.limit_s = producer_limit_s(
        settings.config,
        rate_per_s=min(settings.rate_per_s or _SLOW_RATE_PER_S, _SLOW_RATE_PER_S),
        idle_s=settings.quiet_s + settings.tick_s + settings.callback_s,
    )
    pace = Pace(settings.first_rate_per_s or settings.rate_per_s, tick_s=settings.tick_s)

    def obey(order: Mapping[str, Any]) -> None:
        nonlocal pace
        if order["do"] == "slow":
            pace = Pace.ordered(order, settings.rate_per_s, settings.tick_s)
        if order["do"] == "transact":
            producer.transactions.switch(is_on=order["is_on"])
        if "clock" in order and producer.app_inputs:
            producer.app_inputs.set_clock(EventClock(**order["clock"]))

    new_partitions = NewPartitions(control, settings.topic, obey)
    while not control.stop.is_set():
        producer.follow(new_partitions)
        due, wait_s = (0, 0.001) if producer.transact() else pace.due()
        sent = producer.send_burst() if due and settings.flush_every else producer.send(due)
        pace.sent(sent)
        # Wait for room if the queue was full.
        producer.poll(_POLL_S if sent < due else min(wait_s, _POLL_S))
        producer.recorder.flush_if_due()
        control.report(producer.recorder)
    producer.finish(control)
    control.report(producer.recorder, force=True)


if __name__ == "__main__":
    main(run, ProducerProcessSettings, niceness=PRODUCER_NICENESS)
