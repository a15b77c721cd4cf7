"""The observer process: records the outputs of a user's application, from topics or from a dump.

During the run it records when each id arrives. Started with `is_final`, it reads every output once
from its beginning. It reports `problem`, which is empty if the last read was complete.
"""

import subprocess
import time
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from tempfile import TemporaryFile
from typing import Any

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaException, TopicPartition

from harness.core.app import DUMP, values_of_ids
from harness.history.recorder import Delivered, RawRecorder
from harness.processes.command import ShellCommand
from workloads.clients.client_config import Config
from workloads.clients.consumer import POLL_RECORDS
from workloads.clients.control import Control, main
from workloads.clients.reader import FinalRead, ReadProgress
from workloads.clients.settings import ClientSettings

_POLL_S = 0.05
_METADATA_EVERY_S = 10.0
_METADATA_S = 2.0
_DUMP_EVERY_S = 1.0
_DUMP_PAUSES = 3
"""A slow dump command is followed by a pause of this many times its duration."""
_DUMP_S = 120.0
_FINAL_DUMP_TRIES = 5
_ERROR_BYTES = 300


@dataclass(frozen=True, slots=True, kw_only=True)
class ObserverSettings(ClientSettings):
    """An observer's settings.

    Attributes:
        outputs: the topics, or only DUMP with a shell `command` and its environment `variables`.
        stall_s, log_ends: as for a reader; the latter is by topic.
    """

    outputs: list[str]
    command: str | None = None
    variables: dict[str, str] = field(default_factory=dict)
    is_final: bool = False
    stall_s: float
    log_ends: dict[str, dict[str, int]] = field(default_factory=dict)


class OutputRecorder(RawRecorder):
    """Records the table `output`. Until the final read, it keeps content only without ids."""

    def __init__(self, settings: ObserverSettings) -> None:
        self._is_final = settings.is_final
        role = settings.identity("reader" if settings.is_final else "observer")
        super().__init__(Path(settings.history), role, flush_s=settings.interval_s / 4)

    def polled(self, op: int, messages: Sequence[Delivered]) -> None:
        del op
        for each in messages:
            message: Any = each
            key, payload = message.key(), message.value()
            parts = (key, payload, *(value for _, value in message.headers() or ()))
            ids = values_of_ids(b"\0".join(filter(None, parts)), self.identity.run_id)
            place = message.topic(), message.partition(), message.offset()
            self.output(place, ids, key, payload)

    def output(
        self, place: tuple[str, int, int], ids: list[int], key: bytes | None, payload: bytes | None
    ) -> None:
        """Record one output, given its topic, partition and offset."""
        content = (key, payload) if self._is_final or not ids else (None, None)
        self._add("output", self._is_final, *place, ids, *content, time.monotonic_ns())
        self.polled_count += 1

    def _gathered(self) -> int:
        return len(self._rows["output"])


def _consumer_config(settings: ObserverSettings) -> Config:
    # Request faults spare this client id.
    return settings.consumer_config("observer") | {"client.id": "kafka-chaos"}


def _follow_topics(settings: ObserverSettings, recorder: OutputRecorder, control: Control) -> None:
    consumer = Consumer(_consumer_config(settings) | {"auto.offset.reset": "earliest"})
    assigned: set[tuple[str, int]] = set()
    listed_s = 0.0
    while not control.stop.is_set():
        if not assigned or time.monotonic() > listed_s + _METADATA_EVERY_S:
            listed_s = time.monotonic()
            with suppress(KafkaException):
                topics = consumer.list_topics(timeout=_METADATA_S).topics
                known = {
                    (t, n) for t in settings.outputs if t in topics for n in topics[t].partitions
                }
                new = [TopicPartition(*place, OFFSET_BEGINNING) for place in known - assigned]
                if new:
                    consumer.incremental_assign(new)
                assigned |= known
        messages = consumer.consume(POLL_RECORDS, _POLL_S)
        recorder.polled(0, [message for message in messages if message.error() is None])
        recorder.flush_if_due()
        control.report(recorder)


def _read_topic(
    topic: str, settings: ObserverSettings, recorder: OutputRecorder, control: Control
) -> str:
    """Read a topic to its end, and return the problem if that fails."""
    config = _consumer_config(settings) | {"enable.partition.eof": True}
    log_ends = settings.log_ends[topic].items()
    ends = [ReadProgress(topic=topic, partition=int(n), log_end=end) for n, end in log_ends]
    read = FinalRead(config, recorder, ends, topic)
    limit_s = time.monotonic() + settings.stall_s
    read.begin(deadline=limit_s, control=control)
    while not (read.finished or control.stop.is_set()) and time.monotonic() < limit_s:
        if read.read_next():
            limit_s = time.monotonic() + settings.stall_s
        recorder.flush_if_due()
    return " ".join(
        f"{topic}-{end.partition} was read to offset {end.reached:,} of {end.high:,}; an open "
        "transaction may block it."
        if end.high >= 0
        else f"{topic}-{end.partition} could not be read."
        for end in ends
        if not end.complete
    )


class Dump:
    """Runs the dump command. Each line of its output is one record."""

    def __init__(self, settings: ObserverSettings, recorder: OutputRecorder) -> None:
        self._settings, self._recorder = settings, recorder
        self._seen: set[int] = set()

    def record(self, control: Control) -> str:
        """Record the lines, or before the final read the new ones; return the problem, if any."""
        own = self._settings
        with TemporaryFile() as lines, TemporaryFile() as errors:
            command = ShellCommand(
                own.command or "", own.variables, cwd=own.cwd, stdout=lines, stderr=errors
            )
            end_s = time.monotonic() + _DUMP_S
            while command.process.returncode is None and not control.stop.is_set():
                if time.monotonic() > end_s:
                    command.close()
                    return f"The dump command did not end within {_DUMP_S:g} s."
                with suppress(subprocess.TimeoutExpired):
                    command.process.wait(_POLL_S)
            command.close()
            status = command.process.returncode
            lines.seek(0)
            # An incomplete dump still shows what has arrived, but not what is missing.
            for number, line in enumerate(() if status and own.is_final else lines):
                self._take(number, line.rstrip(b"\r\n"))
            errors.seek(0)
            error = " ".join(errors.read()[-_ERROR_BYTES:].decode(errors="replace").split())
        return f"The dump command exited with {status}: {error or 'no message'}" if status else ""

    def _take(self, number: int, line: bytes) -> None:
        ids = values_of_ids(line, self._settings.run_id)
        if self._settings.is_final:
            self._recorder.output((DUMP, 0, number), ids, None, line)
        elif new := [value for value in ids if value not in self._seen]:
            self._seen.update(new)
            self._recorder.output((DUMP, 0, number), new, None, line)
        elif line and not self._seen and number >= self._recorder.polled_count:
            self._recorder.output((DUMP, 0, number), [], None, line)
        self._recorder.flush_if_due()


def _follow_dump(dump: Dump, recorder: OutputRecorder, control: Control) -> None:
    while not control.stop.is_set():
        begin_s = time.monotonic()
        control.answer({"problem": dump.record(control)})
        recorder.flush()
        control.report(recorder)
        control.stop.wait(max(_DUMP_EVERY_S, _DUMP_PAUSES * (time.monotonic() - begin_s)))


def _read_dump(dump: Dump, control: Control) -> str:
    """A database may be locked for a moment, so a failed command is tried again."""
    for _ in range(_FINAL_DUMP_TRIES):
        if not (problem := dump.record(control)) or control.stop.wait(_DUMP_EVERY_S):
            break
    return problem


def run(settings: ObserverSettings, control: Control) -> None:
    """Observe until stopped, or make the final read."""
    recorder, problems = OutputRecorder(settings), list[str]()
    if settings.command is not None and settings.is_final:
        problems.append(_read_dump(Dump(settings, recorder), control))
    elif settings.command is not None:
        _follow_dump(Dump(settings, recorder), recorder, control)
    elif settings.is_final:
        problems += [_read_topic(topic, settings, recorder, control) for topic in settings.outputs]
    else:
        _follow_topics(settings, recorder, control)
    recorder.close()
    control.answer({"problem": " ".join(filter(None, problems))})


if __name__ == "__main__":
    main(run, ObserverSettings)
