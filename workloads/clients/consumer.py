"""The consumer process: polls until it is stopped, and records every record.

A poll is one call of `consume`. Polls are numbered from 0, including empty ones.
"""

import logging
import threading
import time
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from functools import partial
from random import Random
from typing import Literal

from confluent_kafka import (
    OFFSET_BEGINNING,
    Consumer,
    KafkaError,
    KafkaException,
    Message,
    TopicPartition,
)

from harness.core.wait import pause
from harness.history.recorder import RawRecorder
from harness.history.work import ClientWork
from workloads.clients.client_config import Config
from workloads.clients.control import Control, library_name, main
from workloads.clients.errors import error_text, underlying_error
from workloads.clients.fetch_sources import FetchSources
from workloads.clients.new_partitions import NewPartitions
from workloads.clients.progress_limits import consumer_limit_s
from workloads.clients.settings import ClientSettings

_LOG = logging.getLogger(__name__)

POLL_RECORDS = 500
POLL_S = 0.2
CLOSE_S = 5.0

_REPLACE_S = 1.0
_QUERY_S = 1.0
_BETWEEN_PAUSES_S = 3.0
_REREAD_GROWTH = 0.3
"""Rereads get rarer by this share of the elapsed time, or a long run would read quadratically."""
_NO_POSITION = "Failed to fetch committed offset"
"""After this error, librdkafka never fetches the assigned partitions (librdkafka issue 5586)."""
_RESET_CODES = frozenset(
    {
        KafkaError._AUTO_OFFSET_RESET,
        KafkaError._LOG_TRUNCATION,
        KafkaError.OFFSET_OUT_OF_RANGE,
    }
)


@dataclass(frozen=True, slots=True, kw_only=True)
class ConsumerSettings(ClientSettings):
    """A consumer's settings.

    Attributes:
        mode: "assign" reads `partitions` from the beginning; "subscribe" joins `config`'s group.
        seek_s: with assign, the average time between seeks to an earlier offset; 0 disables it.
        resets_to_end: auto.offset.reset=latest. The client library would reset without a trace in
            the history, so the consumer seeks instead.
        reread_s: with assign, the time between reads from offset 0; 0 disables them.
        pause_s: poll for a few seconds, then stop for this long; 0 disables it.
    """

    mode: Literal["assign", "subscribe"]
    partitions: list[int] = field(default_factory=list)
    seek_s: float = 0.0
    resets_to_end: bool = False
    reread_s: float = 0.0
    pause_s: float = 0.0


class RecordingConsumer:
    """A consumer that records its polls. `op` is the number of the current or next poll.

    `is_dead` is set when the client can no longer consume, and has to be replaced.
    """

    def __init__(
        self,
        config: Config,
        recorder: RawRecorder,
        topic: str,
        **callbacks: Callable[..., None],
    ) -> None:
        self.recorder = recorder
        self._topic = topic
        self._lost: set[int] = set()
        self.is_dead = False
        self._has_fatal_error = False
        self.op = 0
        self.resets_to_end, self.callback_s = False, 0.0
        if "client.rack" in config and library_name() == "librdkafka":
            sources = FetchSources(
                topic,
                lambda partition, source: self._event("fetch-source", partition, detail=source),
            )
            config = {**config, **sources.config()}
        self._client_config = {**config, "error_cb": self._on_error, **callbacks}
        self._consumer = Consumer(self._client_config)

    def replace_client(self, stop: threading.Event) -> None:
        """Close the consumer, and after a second create one that has not subscribed yet."""
        self.close()
        self.recorder.work.owned = []
        self._lost.clear()
        stop.wait(_REPLACE_S)
        self._consumer = Consumer(self._client_config)
        self.is_dead = self._has_fatal_error = False

    def restart(self, stop: threading.Event, *, is_member: bool) -> None:
        """Replace the client. The new one joins the group, or reads its partitions again."""
        partitions = self.recorder.work.owned or []
        self.replace_client(stop)
        if is_member:
            self.subscribe()
            return
        try:
            self.assign(partitions)
        except KafkaException as error:
            # Some libraries need the partitions' leaders for this. The caller restarts it again.
            _LOG.warning("the new consumer could not be assigned its partitions: %s", error.args[0])
            self.recorder.work.own(partitions)
            self.is_dead = True

    def assign(
        self,
        partitions: list[int],
        *,
        offset: int = OFFSET_BEGINNING,
        detail: str | None = None,
    ) -> None:
        """Assign the partitions, each starting at `offset`."""
        self._consumer.assign([TopicPartition(self._topic, p, offset) for p in partitions])
        self.recorder.work.own(partitions)
        for partition in partitions:
            self._event("assign", partition, detail=detail)

    def follow(self, new: NewPartitions) -> None:
        """Also read the added partitions, from their beginning."""
        for partition in new.take(self._consumer):
            added = TopicPartition(self._topic, partition, OFFSET_BEGINNING)
            self._consumer.incremental_assign([added])
            self.recorder.work.own([partition])
            self._event("assign", partition)

    def seek(self, offsets: Mapping[int, int], *, detail: str | None = None) -> None:
        """Seek to an offset per partition, and record each seek."""
        tps = [
            TopicPartition(self._topic, partition, offset) for partition, offset in offsets.items()
        ]
        # seek() fails on a partition that has not started fetching or has lost its position.
        self._consumer.incremental_unassign(tps)
        self._consumer.incremental_assign(tps)
        for tp in tps:
            # Negative offsets are logical ones, such as OFFSET_BEGINNING.
            offset = tp.offset if tp.offset >= 0 else None
            self._event("seek", tp.partition, offset=offset, detail=detail)

    def committed(
        self, partitions: list[int], *, timeout_s: float, above: Mapping[int, int] | None = None
    ) -> dict[int, int] | None:
        """Fetch and record the group's committed offsets by partition, omitting unset ones.

        With `above`, only the offsets that exceed its own are recorded and returned.
        Returns None if any partition has an error, and raises KafkaException on a timeout.
        """
        requested_ns = time.monotonic_ns()
        requested = [TopicPartition(self._topic, p) for p in partitions]
        tps = self._consumer.committed(requested, timeout=timeout_s)
        if any(tp.error is not None for tp in tps):
            return None
        offsets = {tp.partition: tp.offset for tp in tps if tp.offset >= 0}
        if above is not None:
            offsets = {p: offset for p, offset in offsets.items() if offset > above[p]}
        for partition in partitions if above is None else offsets:
            offset = offsets.get(partition)
            self._event("offset-fetch", partition, offset=offset, detail=str(requested_ns))
        return offsets

    def subscribe(self, *, detail: str | None = None) -> None:
        """Join the group, and record every rebalance."""
        self.recorder.event("subscribe", op=self.op, topic=self._topic, detail=detail)
        self.recorder.work.group = str(self._client_config["group.id"])
        self._consumer.subscribe(
            [self._topic],
            on_assign=lambda _, tps: self._rebalanced("assigned", tps),
            on_revoke=lambda _, tps: self._rebalanced("revoked", tps),
            on_lost=lambda _, tps: self._rebalanced("lost", tps),
        )

    def poll(self, max_records: int = POLL_RECORDS, wait_s: float = POLL_S) -> list[Message]:
        """Poll once, record the result, and return the records."""
        try:
            messages = self._consumer.consume(max_records, wait_s)
        except KafkaException as error:
            # A fatal group error. Later polls show whether the consumer still works.
            self._on_error(underlying_error(self._consumer, error.args[0]))
            messages = []
        records = [message for message in messages if message.error() is None]
        self.recorder.polled(self.op, records)
        if len(records) < len(messages):
            for message in messages:
                if (error_event := message.error()) is not None:
                    self._failed(message, error_event)
        self.op += 1
        if self._lost:
            self._reset_lost_positions()
        return records

    def close(self) -> None:
        """Leave the group, waiting at most `CLOSE_S` for an unreachable coordinator."""
        # librdkafka's close() has no timeout, so the process may have to exit without it.
        closing = threading.Thread(target=self._consumer.close, name="close", daemon=True)
        closing.start()
        closing.join(CLOSE_S)

    def _failed(self, message: Message, error: KafkaError) -> None:
        if error.code() == KafkaError._PARTITION_EOF:
            return
        if error.code() == KafkaError._FATAL:
            # librdkafka reports a group's fatal error here, and not to the error callback.
            self._on_error(underlying_error(self._consumer, error))
            return
        self._event("error", message.partition(), detail=error_text(error))
        self.is_dead |= error.str().startswith(_NO_POSITION)
        partition = message.partition()
        if error.code() in _RESET_CODES and partition is not None and partition >= 0:
            self._lost.add(partition)

    def _reset_lost_positions(self) -> None:
        """Seek to the log start or end where truncation or deletion has invalidated the position.

        Starting from the beginning skips no record. The seek is recorded as a reset, so that the
        verifier can check that the position was gone.
        """
        for partition in sorted(self._lost):
            try:
                tp = TopicPartition(self._topic, partition)
                low, high = self._consumer.get_watermark_offsets(tp, timeout=_QUERY_S)
                self.seek({partition: high if self.resets_to_end else low}, detail="reset")
            except KafkaException as error:
                # The partition has no leader. The next poll retries.
                _LOG.info("no log start for %s-%d yet: %s", self._topic, partition, error.args[0])
                return
            self._lost.discard(partition)

    def _rebalanced(self, change: str, tps: list[TopicPartition]) -> None:
        self.recorder.work.own([tp.partition for tp in tps], is_owned=change == "assigned")
        for tp in tps:
            self.recorder.event(
                "rebalance", op=self.op, topic=tp.topic, partition=tp.partition, detail=change
            )
        pause(self.callback_s)

    def _event(
        self, f: str, partition: int | None, *, offset: int | None = None, detail: str | None = None
    ) -> None:
        self.recorder.event(
            f, op=self.op, topic=self._topic, partition=partition, offset=offset, detail=detail
        )

    def _on_error(self, error: KafkaError) -> None:
        self.recorder.event("error", op=self.op, detail=error_text(error))
        if error.fatal() and not self._has_fatal_error:
            # Every later poll repeats the error.
            self.is_dead = self._has_fatal_error = True
            self.recorder.event("fatal", op=self.op, detail=error_text(error))


def count_commit(work: ClientWork, error: KafkaError | None, tps: list[TopicPartition]) -> None:
    """Count a commit that succeeded, or that had no new offset."""
    is_acked = error is None and (not tps or any(tp.error is None for tp in tps))
    if is_acked or (error is not None and error.code() == KafkaError._NO_OFFSET):
        work.commits = (work.commits or 0) + 1
    elif error is not None and error.code() == KafkaError._NOT_IMPLEMENTED:
        # The client protocol lets a custom client go without commits, so none is expected of it.
        work.commits = None


def run(settings: ConsumerSettings, control: Control) -> None:
    """Poll until stopped, then leave the group and close the history."""
    recorder = settings.begin_polls("consumer")
    work, is_member = recorder.work, settings.mode == "subscribe"
    work.limit_s = consumer_limit_s(settings.config, is_member=is_member, pause_s=settings.pause_s)
    work.pause_s = settings.pause_s
    work.commits = 0 if is_member and settings.config.get("enable.auto.commit") else None
    callbacks = {"on_commit": partial(count_commit, work)} if is_member else {}
    config = settings.consumer_config("consumer")
    consumer = RecordingConsumer(config, recorder, settings.topic, **callbacks)
    consumer.callback_s = settings.callback_s
    if settings.mode == "assign":
        consumer.resets_to_end = settings.resets_to_end
        consumer.assign(settings.partitions)
    else:
        consumer.subscribe()
    seeker = _Seeker(settings) if settings.seek_s and settings.mode == "assign" else None
    new_partitions = NewPartitions(control, settings.topic)
    started = reread = time.monotonic()
    while not control.stop.is_set():
        if consumer.is_dead:
            consumer.restart(control.stop, is_member=is_member)
            control.report(recorder)
            continue
        consumer.follow(new_partitions)
        now = time.monotonic()
        if (now - started) % (_BETWEEN_PAUSES_S + settings.pause_s) > _BETWEEN_PAUSES_S:
            recorder.flush_if_due()
            control.report(recorder)
            control.stop.wait(POLL_S)
            continue
        reread_s = settings.reread_s + _REREAD_GROWTH * (reread - started)
        if settings.reread_s and now - reread > reread_s:
            reread = now
            consumer.seek(dict.fromkeys(settings.partitions, 0))
        records = consumer.poll()
        if seeker is not None:
            seeker.seek(consumer, records)
        recorder.flush_if_due()
        control.report(recorder)
    if settings.mode == "subscribe":
        # Leaving revokes partitions, which the history must record.
        recorder.flush()
        consumer.close()
    recorder.close()
    control.report(recorder, force=True)


class _Seeker:
    """Periodically seeks a consumer to an offset that it has already read."""

    def __init__(self, settings: ConsumerSettings) -> None:
        self._random = Random(f"{settings.seed} {settings.process}")  # noqa: S311 (seeded on purpose, not a secret)
        self._every_s = settings.seek_s
        self._highest: dict[int, int] = {}
        self._due = time.monotonic() + self._next_interval_s()

    def seek(self, consumer: RecordingConsumer, records: list[Message]) -> None:
        """Track the highest offsets, and seek if one is due."""
        for record in records:
            partition, offset = record.partition(), record.offset()
            if partition is not None and offset is not None:
                self._highest[partition] = max(offset, self._highest.get(partition, 0))
        if time.monotonic() < self._due or not self._highest:
            return
        self._due = time.monotonic() + self._next_interval_s()
        partition = self._random.choice(sorted(self._highest))
        consumer.seek({partition: self._random.randint(0, self._highest[partition])})

    def _next_interval_s(self) -> float:
        return self._every_s * self._random.uniform(0.5, 1.5)


if __name__ == "__main__":
    main(run, ConsumerSettings)
