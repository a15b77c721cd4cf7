"""The observer process: records the outputs of a user's application, from topics or from a dump.

During the run it records when each id arrives. Started with `is_final`, it reads every output once
from its beginning. It reports `problem`, which is empty if the last read was complete, and the
`positions` that it has reached, by topic and partition.
"""

import hashlib
import os
import shlex
import shutil
import subprocess
import time
from collections import Counter
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from tempfile import TemporaryFile
from typing import IO, Any

import pyarrow as pa
from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaException, TopicPartition

from harness.core.app.model import ENDPOINT, VANISHED
from harness.core.secrets.commands import with_passwords
from harness.core.support.input_limits import MAX_DUMP_BYTES, MIB
from harness.core.wait import occurs
from harness.history.format import read_frames
from harness.history.recorder import Delivered, RawRecorder
from harness.history.row_groups import BATCH_BYTES
from harness.processes.command import ShellCommand
from harness.security.client_files import with_credentials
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
_ERROR_LINES = 3


@dataclass(frozen=True, slots=True, kw_only=True)
class ObserverSettings(ClientSettings):
    """An observer's settings.

    Attributes:
        outputs: the topics, or only DUMP or ENDPOINT with a shell `command` and its `variables`.
        stall_s, log_ends: as for a reader; the latter is by topic.
        earlier_history: for the final read, the history of the observer.
        usual_error_lines: how many lines a successful dump writes to stderr.
        latest_file: it gets each complete dump, and the history only the fact that it has changed.
    """

    outputs: list[str]
    command: str | None = None
    variables: dict[str, str] = field(default_factory=dict)
    is_final: bool = False
    stall_s: float
    log_ends: dict[str, dict[str, int]] = field(default_factory=dict)
    earlier_history: str | None = None
    usual_error_lines: int = 0
    latest_file: str | None = None


class OutputRecorder(RawRecorder):
    """Records the table `output`. Until the final read, it keeps content only without ids.

    `positions` has the next offset to read, by topic and partition.
    """

    def __init__(self, settings: ObserverSettings) -> None:
        self._is_final, self.finder = settings.is_final, settings.id_finder()
        self.positions: dict[tuple[str, int], int] = {}
        self._content_bytes = 0
        role = settings.identity("reader" if settings.is_final else "observer")
        super().__init__(Path(settings.history), role, flush_s=settings.interval_s / 4)

    def polled(self, op: int, messages: Sequence[Delivered]) -> None:
        del op
        for each in messages:
            message: Any = each
            ids = self.finder.in_record(message)
            place = message.topic(), message.partition(), message.offset()
            self.output(place, ids, message.key(), message.value())

    def output(
        self, place: tuple[str, int, int], ids: list[int], key: bytes | None, payload: bytes | None
    ) -> None:
        """Record one output, given its topic, partition and offset."""
        content = (key, payload) if self._is_final or not ids else (None, None)
        self._add("output", self._is_final, *place, ids, *content, time.monotonic_ns())
        self.polled_count += 1
        self._content_bytes += len(content[0] or b"") + len(content[1] or b"")
        if self._content_bytes >= BATCH_BYTES:
            self._content_bytes = 0
            self.flush(early=True)

    def progress(self) -> dict[str, Any]:
        positions = [(*place, offset) for place, offset in self.positions.items()]
        return super().progress() | {"doubt": self.finder.doubt, "positions": positions}

    def _take_earlier(self, batch: pa.RecordBatch) -> None:
        if batch.schema.metadata[b"table"] == b"output":
            rows = batch.select(["topic", "partition", "offset"]).to_pylist()
            self.positions |= {(row["topic"], row["partition"]): row["offset"] + 1 for row in rows}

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
                new = [
                    TopicPartition(*place, recorder.positions.get(place, OFFSET_BEGINNING))
                    for place in known - assigned
                ]
                if new:
                    consumer.incremental_assign(new)
                assigned |= known
        messages = consumer.consume(POLL_RECORDS, _POLL_S)
        recorder.polled(0, [message for message in messages if message.error() is None])
        if recorder.flush_if_due():
            # Unlike the offsets of the records, these pass markers and aborted records.
            for each in consumer.position(consumer.assignment()):
                if each.offset >= 0:
                    recorder.positions[each.topic, each.partition] = each.offset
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
    """Runs the dump command. Each line of its output is one record.

    Attributes:
        usual_error_lines: the fewest lines on stderr of any dump that had new ids.
        vanished: the number of earlier ids that the latest complete dump lacks.
    """

    def __init__(self, settings: ObserverSettings, recorder: OutputRecorder) -> None:
        self._settings, self._recorder = settings, recorder
        self.usual_error_lines: int | None = None
        self.vanished, self._began_ns = 0, 0
        self._present: set[int] = set()
        self._digest, self._size = hashlib.blake2b().digest(), 0
        history = settings.history if settings.resumes else settings.earlier_history
        earlier = read_frames(Path(history)) if history else ()
        self._seen = Counter[int](
            value
            for _, batch in earlier
            if batch.schema.metadata[b"table"] == b"output"
            for value in batch["ids"].flatten().to_pylist()
        )

    def record(self, control: Control, *, is_last_try: bool = True) -> str:
        """Record the lines, or before the final read the new ones; return the problem, if any."""
        own, known, began_ns = self._settings, len(self._seen), time.monotonic_ns()
        with TemporaryFile() as lines:
            problem, errors = self._execute(own.command or "", lines, control)
            if own.latest_file and not own.is_final:
                return problem or self._keep(
                    Path(own.latest_file), lines, errors, began_ns, control
                )
            if own.is_final and not problem and (lacking := self._count_lacking(lines)):
                reason = "It is repeated."
                if is_last_try:
                    reason = self._hidden_failure(errors, control, self._count_lacking)
                problem = reason and f"The dump lacks {lacking:,} ids that it had before. {reason}"
            lines.seek(0)
            printed = Counter[int]()
            # An incomplete dump still shows what has arrived, but not what is missing.
            for number, line in enumerate(() if problem and own.is_final else lines):
                self._take(number, line.rstrip(b"\r\n"), printed)
                control.report(self._recorder)
        if not (problem or own.is_final):
            self._compare(set(printed), began_ns)
        if len(self._seen) > known:
            count, usual = len(errors.splitlines()), self.usual_error_lines
            self.usual_error_lines = count if usual is None else min(count, usual)
        return problem

    def _keep(
        self, file: Path, lines: IO[bytes], errors: bytes, began_ns: int, control: Control
    ) -> str:
        """Store a dump, and record a change. Its offset is when the dump before it began."""
        if lines.seek(0, os.SEEK_END) > MAX_DUMP_BYTES:
            return f"The dump is larger than the limit of {MAX_DUMP_BYTES // MIB} MiB."
        lines.seek(0)
        content = lines.read()
        if len(content) < self._size and (
            problem := self._hidden_failure(
                errors, control, lambda again: again.tell() < self._size
            )
        ):
            return f"The dump lacks rows that it had before. {problem}"
        file.with_suffix(".draft").write_bytes(content)
        os.replace(file.with_suffix(".draft"), file)
        if (digest := hashlib.blake2b(content).digest()) != self._digest:
            self._recorder.output((self._settings.outputs[0], 0, self._began_ns), [], None, None)
            self.usual_error_lines = len(errors.splitlines())
        self._digest, self._size, self._began_ns = digest, len(content), began_ns
        return ""

    def _compare(self, present: set[int], began_ns: int) -> None:
        """Record the ids that have vanished. The offset is when the dump that had them began."""
        if gone := self._present - present:
            self._recorder.output((VANISHED, 0, self._began_ns), sorted(gone), None, None)
        self._present, self._began_ns = present, began_ns
        self.vanished = len(self._seen) - len(present)

    def _execute(self, text: str, lines: IO[bytes], control: Control) -> tuple[str, bytes]:
        """Run a command; return the problem, if any, and its stderr."""
        own = self._settings
        with TemporaryFile() as file:
            command = ShellCommand(
                text,
                with_credentials(own.variables),
                name="--app-dump",
                cwd=own.cwd,
                stdout=lines,
                stderr=file,
            )
            end_s = time.monotonic() + _DUMP_S
            while command.process.returncode is None and not control.stop.is_set():
                if time.monotonic() > end_s:
                    command.close()
                    return f"The dump command did not end within {_DUMP_S:g} s.", b""
                with suppress(subprocess.TimeoutExpired):
                    command.process.wait(_POLL_S)
                control.report(self._recorder)
            command.close()
            file.seek(0)
            status, errors = command.process.returncode, file.read()
        return f"The dump command exited with {status}: {_end_of(errors)}" if status else "", errors

    def _count_lacking(self, lines: IO[bytes]) -> int:
        lines.seek(0)
        printed = (value for line in lines for value in self._recorder.finder.in_text(line))
        return len(self._seen.keys() - printed)

    def _hidden_failure(
        self, errors: bytes, control: Control, lacks_rows: Callable[[IO[bytes]], object]
    ) -> str:
        """Return any sign that a command failed, although the shell's status was 0."""
        if len(errors.splitlines()) > (self.usual_error_lines or self._settings.usual_error_lines):
            return f"Its command printed: {_end_of(errors)}"
        if not shutil.which("bash"):
            return ""
        # The status of a pipeline in sh is that of its last command.
        strict = shlex.join(
            ["bash", "-o", "pipefail", "-c", with_passwords(self._settings.command or "")]
        )
        with TemporaryFile() as lines:
            problem, _ = self._execute(strict, lines, control)
            lines.seek(0, os.SEEK_END)
            return problem or ("" if lacks_rows(lines) else "A later dump had them.")

    def _take(self, number: int, line: bytes, printed: Counter[int]) -> None:
        """`printed` counts the lines of this dump by id, so that a repeat is recorded too."""
        ids = self._recorder.finder.in_text(line)
        printed.update(ids)
        place = self._settings.outputs[0], 0, number
        # A row of a database that has no id of the run may be someone else's.
        content = line if ids or place[0] == ENDPOINT else None
        if self._settings.is_final:
            self._recorder.output(place, ids, None, content)
        elif new := [value for value in ids if printed[value] > self._seen[value]]:
            self._seen.update(new)
            self._recorder.output(place, new, None, line)
        elif line and not self._seen and number >= self._recorder.polled_count:
            self._recorder.output(place, [], None, content)
        self._recorder.flush_if_due()


def _end_of(errors: bytes) -> str:
    """Return the last lines. They stay whole, or the harness could not mask a password in them."""
    lines = errors.decode(errors="replace").strip().splitlines()[-_ERROR_LINES:]
    return " ".join(line.strip() for line in lines) or "no message"


def _follow_dump(dump: Dump, recorder: OutputRecorder, control: Control) -> None:
    while not control.stop.is_set():
        begin_s = time.monotonic()
        problem = dump.record(control)
        recorder.flush()
        usual = dump.usual_error_lines or 0
        state = {"usual_error_lines": usual, "dump_began_s": begin_s, "vanished": dump.vanished}
        control.answer({"problem": problem, **state})
        pause_s = max(_DUMP_EVERY_S, _DUMP_PAUSES * (time.monotonic() - begin_s))
        # The harness replaces a client that stops reporting.
        occurs(
            lambda: control.report(recorder),
            timeout_s=pause_s,
            stop=control.stop,
            what="the next dump",
        )


def _read_dump(dump: Dump, control: Control) -> str:
    """A database may be locked for a moment, so a failed command is tried again."""
    for left in reversed(range(_FINAL_DUMP_TRIES)):
        problem = dump.record(control, is_last_try=not left)
        if not problem or control.stop.wait(_DUMP_EVERY_S):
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
    control.answer({"problem": " ".join(filter(None, [*problems, recorder.finder.doubt]))})


if __name__ == "__main__":
    main(run, ObserverSettings)
