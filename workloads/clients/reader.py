"""The reader process: a new client that makes the final read of every partition.

It records how far it got in `<history without suffix>.ends.json`.
"""

import json
import logging
import time
from dataclasses import asdict, dataclass, field
from pathlib import Path

from confluent_kafka import KafkaError, KafkaException, Message, TopicPartition

from harness.core.errors import WaitTimeout
from harness.core.wait import wait_until
from harness.history.recorder import RawRecorder
from harness.journals.final_read import FinalReadRange
from harness.journals.records import as_json
from harness.journals.run_dir import write_atomically
from workloads.clients.client_config import Config
from workloads.clients.consumer import POLL_RECORDS, POLL_S, RecordingConsumer
from workloads.clients.control import Control, main
from workloads.clients.errors import error_text
from workloads.clients.settings import ClientSettings

_LOG = logging.getLogger(__name__)

_QUERY_S = 5.0


@dataclass(frozen=True, slots=True, kw_only=True)
class ReaderSettings(ClientSettings):
    """A reader's settings.

    Attributes:
        limit_s: time limit of the whole read.
        stall_s: time limit without progress.
        log_ends: the leader's log end offset by partition, where known.
    """

    partitions: list[int]
    limit_s: float
    stall_s: float
    log_ends: dict[str, int] = field(default_factory=dict)


@dataclass(slots=True, kw_only=True)
class ReadProgress:
    """How far one partition was read: a row of `ends.json`. -1 means unknown.

    Attributes:
        low: the log start offset when the read began.
        high: the last offset visible to consumers plus one, or the leader's log end offset if that
            is higher. Records that exist but are not yet visible are neither lost nor read.
        reached: the offset after the last one read. Control records count as read.
    """

    topic: str
    partition: int
    low: int = -1
    high: int = -1
    reached: int = -1
    log_end: int = field(default=-1, repr=False)

    @property
    def complete(self) -> bool:
        """Whether every record that existed at the start was read."""
        return self.high >= 0 and self.reached >= self.high


class FinalRead(RecordingConsumer):
    """The final read of some partitions of one topic."""

    def __init__(
        self, config: Config, recorder: RawRecorder, ends: list[ReadProgress], topic: str
    ) -> None:
        super().__init__(config, recorder, topic)
        self._ends = {end.partition: end for end in ends}
        self._open: set[int] = set()

    def begin(self, *, deadline: float, control: Control) -> None:
        """Query the watermarks, retrying until the monotonic `deadline`, and assign partitions."""
        for end in self._ends.values():
            left_s = max(0.0, deadline - time.monotonic())
            try:
                wait_until(
                    lambda end=end: self._query_watermarks(end, deadline),  # type: ignore[misc]  # a default hides the type
                    timeout_s=left_s,
                    what=f"the ends of {end.topic}-{end.partition}",
                    stop=control.stop,
                )
            except WaitTimeout as error:
                self._event("error", end.partition, detail=str(error))
        known = [end for end in self._ends.values() if end.high >= 0]
        for end in known:
            end.reached = end.low
            self._event("assign", end.partition, offset=end.low)
        self._open = {end.partition for end in known if not end.complete}
        tps = [
            TopicPartition(end.topic, end.partition, end.low) for end in known if not end.complete
        ]
        if tps:
            self._consumer.assign(tps)

    @property
    def finished(self) -> bool:
        """Whether every assigned partition was read to its end."""
        return not self._open

    def read_next(self) -> bool:
        """Poll once, record the result, and return whether any partition advanced."""
        messages = self._consumer.consume(POLL_RECORDS, POLL_S)
        records: list[Message] = []
        progress = False
        for message in messages:
            end = self._ends.get(_or_minus_one(message.partition()))
            error = message.error()
            if end is None:
                continue
            if error is None:
                records.append(message)
                next_offset = _or_minus_one(message.offset()) + 1
            elif error.code() == KafkaError._PARTITION_EOF:
                # EOF also advances past trailing control records.
                next_offset = _or_minus_one(message.offset())
            else:
                self._event("error", end.partition, detail=error_text(error))
                continue
            if next_offset > end.reached:
                end.reached = next_offset
                progress = True
        self.recorder.polled(self.op, records)
        self.op += 1
        self._open = {partition for partition in self._open if not self._ends[partition].complete}
        return progress

    def _query_watermarks(self, end: ReadProgress, deadline: float) -> bool:
        timeout_s = max(0.1, min(_QUERY_S, deadline - time.monotonic()))
        try:
            tp = TopicPartition(end.topic, end.partition)
            end.low, end.high = self._consumer.get_watermark_offsets(tp, timeout=timeout_s)
            end.high = max(end.high, end.log_end)
        except KafkaException as error:
            _LOG.info("no watermarks for %s-%d yet: %s", end.topic, end.partition, error.args[0])
            return False
        return end.high >= 0


def run(settings: ReaderSettings, control: Control) -> None:
    """Read every partition to its end or until a time limit, and write `ends.json`."""
    deadline = time.monotonic() + settings.limit_s
    config = settings.consumer_config("reader") | {"enable.partition.eof": True}
    ends = [
        ReadProgress(topic=settings.topic, partition=p, log_end=settings.log_ends.get(str(p), -1))
        for p in settings.partitions
    ]
    recorder = settings.begin_polls("reader")
    read = FinalRead(config, recorder, ends, settings.topic)
    read.begin(deadline=min(deadline, time.monotonic() + settings.stall_s), control=control)
    last_progress = time.monotonic()
    while not read.finished and not control.stop.is_set():
        if read.read_next():
            last_progress = time.monotonic()
        recorder.flush_if_due()
        control.report(recorder)
        if time.monotonic() > min(deadline, last_progress + settings.stall_s):
            recorder.event("error", detail="the final read met its limit")
            break
    recorder.close()
    document = as_json([FinalReadRange(**asdict(end), complete=end.complete) for end in ends])
    write_atomically(Path(settings.history).with_suffix(".ends.json"), json.dumps(document))
    control.report(recorder, force=True)


def _or_minus_one(number: int | None) -> int:
    return -1 if number is None else number


if __name__ == "__main__":
    main(run, ReaderSettings)
