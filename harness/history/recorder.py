"""Writes a client's history to disk within a second, at little cost to the client."""

import os
import time
from collections.abc import Callable, Iterable, Sequence
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Any, Protocol

import pyarrow as pa

from harness.core.errors import KafkaChaosError
from harness.core.workload import Role
from harness.history.format import RAW_SCHEMAS, Table, pack_frame, read_frames
from harness.history.work import ClientWork
from harness.journals.clock import clock_name

FLUSH_S = 0.5
"""The default interval between flushes to the operating system."""
FLUSH_ROWS = 16_384
"""This many buffered rows cause an early flush. A longer pause would drain librdkafka's queues."""

Decode = Callable[[bytes | None, str], tuple[int | None, str | None]]
"""Takes a record's bytes and topic; returns its value in the run and any problem with it."""


class Delivered(Protocol):
    """The part of a client library's record that recording needs."""

    def topic(self) -> str | None:
        """Return the topic's name."""

    def partition(self) -> int | None:
        """Return the partition's number."""

    def offset(self) -> int | None:
        """Return the offset, or None if there is none."""

    def value(self) -> bytes | None:
        """Return the record's value."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Identity:
    """The client that writes a raw file. `run_id` has 16 hex digits; `topic` is a producer's.

    With `resumes`, it continues the file of a process that was killed.
    """

    process: int
    role: Role
    run_id: str
    topic: str = ""
    resumes: bool = False


class RawRecorder:
    """Writes a client's polls and events to a raw file. A reader's polls are the final read.

    Not thread-safe: a client does all its work, including callbacks, in one thread. `polled_count`
    and `last_polled` (offsets by topic and partition) cover what has been flushed.
    """

    def __init__(
        self,
        path: Path,
        identity: Identity,
        *,
        decode: Decode | None = None,
        flush_s: float = FLUSH_S,
    ) -> None:
        """Create the file, or raise KafkaChaosError. Only clients that poll need `decode`."""
        self.identity = identity
        creation = os.O_CREAT if identity.resumes else os.O_CREAT | os.O_EXCL
        try:
            self._file = os.open(path, os.O_WRONLY | os.O_APPEND | creation, 0o644)
        except OSError as error:
            raise KafkaChaosError(
                f"The history {path} cannot be created ({error.strerror}): "
                "every client needs a new file in a folder that exists."
            ) from error
        metadata = {
            "process": str(identity.process),
            "role": identity.role,
            "run_id": identity.run_id,
            "topic": identity.topic,
            "clock": clock_name(),
        }
        self._schemas = {
            table: schema.with_metadata({**metadata, "table": table})
            for table, schema in RAW_SCHEMAS.items()
        }
        self.work = ClientWork()
        self.polled_count = 0
        self.last_polled: dict[tuple[str, int], int] = {}
        self._decode = decode
        self._polls: list[tuple[int, int, int | None, Sequence[Delivered]]] = []
        self._polled = 0
        self._open_txn: int | None = None
        # The order of the tables puts a transaction's begin before its end.
        self._rows: dict[Table, list[tuple[object, ...]]] = {table: [] for table in RAW_SCHEMAS}
        self._frames: list[bytes] = []
        self._due_ns = 0
        self._flush_ns = int(flush_s * 1e9)
        if identity.resumes:
            self._resume(path)
        self.event("start")
        self.flush()

    def _resume(self, path: Path) -> None:
        """Take the complete frames, and remove an unfinished last one."""
        size = 0
        for end, batch in read_frames(path) if path.stat().st_size else ():
            size = end
            self._take_earlier(batch)
        os.ftruncate(self._file, size)

    def _take_earlier(self, batch: pa.RecordBatch) -> None:
        """Note where the killed process has left off."""

    def event(
        self,
        f: str,
        *,
        op: int | None = None,
        topic: str | None = None,
        partition: int | None = None,
        offset: int | None = None,
        detail: str | None = None,
    ) -> None:
        """Record an event that is neither a send nor a poll; see `EVENT_SCHEMA`."""
        self._add("event", op, f, topic, partition, offset, time.monotonic_ns(), detail)

    def polled(self, op: int, messages: Sequence[Delivered]) -> None:
        """Record the records of poll number `op`, as part of the open transaction if any."""
        if messages:
            self._polls.append((op, time.monotonic_ns(), self._open_txn, messages))
            self._polled += len(messages)

    def progress(self) -> dict[str, Any]:
        """Return the client's counters as of the last flush, for the harness."""
        return {
            **dict.fromkeys(("ok", "fail", "info", "pending"), 0),
            "polled": self.polled_count,
            "last_polled": {f"{topic}-{n}": at for (topic, n), at in self.last_polled.items()},
            **({"work": asdict(self.work)} if self.work.limit_s else {}),
        }

    def flush(self, *, early: bool = False) -> None:
        """Write buffered rows to the operating system, where they survive this process's death.

        An `early` flush comes before the interval is over, and may leave rows for the regular one.
        """
        self._pack(early=early)
        data = b"".join(self._frames)
        self._frames.clear()
        while data:
            data = data[os.write(self._file, data) :]
        if not early:
            self._due_ns = time.monotonic_ns() + self._flush_ns

    def flush_if_due(self) -> bool:
        """Flush if the interval is over or the buffer is full, and return whether it did.

        Call it in every iteration of the client's loop, at least ten times a second.
        """
        gathered = self._gathered()
        early = time.monotonic_ns() < self._due_ns
        if early and gathered < FLUSH_ROWS:
            return False
        self.flush(early=early)
        return True

    def close(self, *, used: int = 0) -> None:
        """End the history. Reserved values beyond the first `used` were never sent."""
        now = time.monotonic_ns()
        self.event("close")
        self.flush()
        self._add("mark", "close", used, now)
        self.flush()
        os.close(self._file)

    def _gathered(self) -> int:
        return self._polled

    def _add(self, table: Table, *row: object) -> None:
        self._rows[table].append(row)

    def _pack(self, *, early: bool) -> None:
        """Turn buffered rows into frames, each after the frames that it refers to."""
        del early  # only producers defer rows
        if self._polls:
            table: Table = "final" if self.identity.role == "reader" else "poll"
            self._frame(self._batch(table, self._take_polls()))
        for table, rows in self._rows.items():
            if rows:
                self._frame(self._batch(table, list(zip(*rows, strict=True))))
                rows.clear()

    def _take_polls(self) -> list[Sequence[object]]:
        """Return the columns of the buffered polls, and clear them."""
        assert self._decode is not None  # noqa: S101 (a client that polls has one)
        ops: list[int] = []
        positions: list[int] = []
        times: list[int] = []
        txns: list[int | None] = []
        messages: list[Delivered] = []
        for op, time_ns, txn, polled in self._polls:
            count = len(polled)
            ops += [op] * count
            times += [time_ns] * count
            txns += [txn] * count
            positions += range(count)
            messages += polled
        self._polls.clear()
        self._polled = 0
        topics = [message.topic() or "" for message in messages]
        partitions = [message.partition() or 0 for message in messages]
        payloads: Iterable[bytes | None] = [message.value() for message in messages]
        decoded = list(map(self._decode, payloads, topics))
        offsets = [message.offset() for message in messages]
        values, problems = zip(*decoded, strict=True)
        self.polled_count += len(messages)
        places = zip(topics, partitions, strict=True)
        # The last offset of each partition wins.
        self.last_polled.update(zip(places, (offset or 0 for offset in offsets), strict=True))
        return [ops, positions, topics, partitions, offsets, values, times, problems, txns]

    def _batch(self, table: Table, columns: Sequence[Sequence[object]]) -> pa.RecordBatch:
        schema = self._schemas[table]
        arrays = [
            pa.array(column, kind) for column, kind in zip(columns, schema.types, strict=True)
        ]
        return pa.RecordBatch.from_arrays(arrays, schema=schema)

    def _frame(self, batch: pa.RecordBatch) -> None:
        self._frames.append(pack_frame(batch))
