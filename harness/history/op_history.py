"""Op histories in JSON lines: writing them while clients run, and merging.

See docs/reference/op-history.md.
"""

import os
import threading
import time
from collections import Counter, defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass
from operator import itemgetter
from pathlib import Path
from typing import Any

import orjson

from harness.core.clients.producer_settings import ProducerGuarantees
from harness.core.errors import UsageError
from harness.journals.clock import clock_name

Event = dict[str, Any]
"""One line of an op history."""

PROCESS_BITS = 20
"""The processes of a recording are numbered `recording << 20 | n`."""
UNKNOWN_PARTITION = "?"
"""Replaces the partition number in a key if the recorder could not determine it."""
NAMES = "names"
"""The invocation field that maps each value, in decimal, to the user's name for the record."""
ABSENT = "absent"
"""The `f` of an event that lists ranges of offsets in which a later read found no record."""
_MARK = "recorder"
_MARK_BYTES = 4096
_PRODUCER_SETTINGS = "producer-settings"


def key_of(topic: str, partition: int | None) -> str:
    """Return a partition's key in an op history. None is an unknown partition."""
    return f"{topic}-{UNKNOWN_PARTITION if partition is None else partition}"


class OpHistoryFile:
    """A thread-safe writer of an op history.

    `write` passes lines to the operating system before it returns, so they survive the death of the
    process but not of the machine. `recording` keeps the processes and values of several files
    apart. Callers may hold `lock` to order their writes. `foreign` counts, by topic, the records
    read that have no identity.
    """

    def __init__(self, path: Path, recording: int) -> None:
        """Create the file, or raise UsageError."""
        self.path, self.recording = path, recording
        self.lock = threading.RLock()
        self.foreign: Counter[str] = Counter()
        self._lines = self._processes = 0
        flags = os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_APPEND
        try:
            self._file: int | None = os.open(path, flags, 0o644)
        except OSError as error:
            raise UsageError(
                f"The history {path} cannot be created ({error.strerror}): a recorder needs a new "
                "file in a folder that exists."
            ) from error
        self._mark(clock=clock_name(), recording=recording)

    @property
    def closed(self) -> bool:
        return self._file is None

    def new_process(self) -> int:
        with self.lock:
            self._processes += 1
            return self.recording << PROCESS_BITS | (self._processes - 1)

    def note_producer(self, settings: ProducerGuarantees | None) -> None:
        """Record the settings of a producer; None if they could not be read."""
        self._mark(**{_PRODUCER_SETTINGS: None if settings is None else asdict(settings)})

    def note_absent(self, ranges: Sequence[tuple[str, int, int | None]], since_ns: int) -> None:
        """Record that at some time after `since_ns`, each key had no record in a range of offsets.

        A range excludes its end, which is None for the end of the log.
        """
        head = {"process": "nemesis", "type": "info", "f": ABSENT}
        self.write({**head, "time": since_ns, "value": ranges})

    def write(self, *events: Event) -> None:
        """Append events atomically, timed now by default. Raises UsageError after `close`."""
        with self.lock:
            if self._file is None:
                raise UsageError(
                    f"The history {self.path} is closed, but a client that it records is still "
                    "in use: close the clients before the recorder."
                )
            now = time.monotonic_ns()
            events = tuple(
                {"index": self._lines + n, "time": now, **event} for n, event in enumerate(events)
            )
            data = memoryview(b"".join(map(_line, events)))
            while data:
                data = data[os.write(self._file, data) :]
            self._lines += len(events)

    def close(self) -> None:
        """End the history. Repeated calls do nothing."""
        with self.lock:
            if self._file is not None:
                self._mark(foreign=dict(self.foreign))
                os.close(self._file)
                self._file = None

    def _mark(self, **facts: object) -> None:
        # Verifiers skip nemesis events, so a mark can describe the file itself.
        self.write({"process": "nemesis", "type": "info", "f": _MARK, "value": facts})


def pair(process: int, f: str, asked: object, value: object, **more: object) -> tuple[Event, Event]:
    """Return an op's invocation and its ok completion. Both get the fields in `more`."""
    common = {"process": process, "f": f, **more}
    return (
        {**common, "type": "invoke", "value": asked},
        {**common, "type": "ok", "value": value},
    )


def merge(paths: Sequence[Path | str], into: Path | str) -> Path:
    """Merge recorded histories by time into `into`, which may be one of `paths`.

    A producer's sends become ops of one process in send order, so that their order can be checked,
    and a transaction's sends become one op. This is sound because nothing depends on when a send
    was acknowledged: an op without a poll is in no cycle that it would not be in if it ended
    immediately. The partial last line of a killed process is dropped. All lines are held in memory.

    Raises UsageError if a file is unreadable, or if the files were recorded on different machines
    or across a reboot, so that their times cannot be compared.
    """
    recorded = [_Recorded.read(Path(path)) for path in paths]
    if len({clock for file in recorded for clock in file.clocks}) > 1:
        raise UsageError(
            f"{', '.join(map(str, paths))} were recorded by different clocks, whose times cannot "
            "be compared: merge what one machine recorded since it was started."
        )
    ops = [op for file in recorded for op in file.ops]
    _find_partitions(ops)
    events = [*_timed_events(ops), *((at, (mark,)) for file in recorded for at, mark in file.marks)]
    # The sort is stable, so events with the same time keep their order.
    ordered = (event for _, group in sorted(events, key=itemgetter(0)) for event in group)
    return write_history(ordered, Path(into))


def names_in(path: Path, values: Collection[int]) -> dict[int, str]:
    """Return the user's names for the records with these values, where they have one."""
    wanted = {str(value) for value in values}
    names_by_value: dict[int, str] = {}
    with path.open("rb") as lines:
        # Most lines have no names and need not be parsed.
        for line in lines:
            if f'"{NAMES}":'.encode() in line:
                names = orjson.loads(line).get(NAMES, {})
                names_by_value |= {int(value): names[value] for value in wanted & names.keys()}
    return names_by_value


def producers_in(path: Path) -> set[ProducerGuarantees | None]:
    """Return the distinct settings of the producers that recorders noted in a history.

    None stands for settings that are not known, as in the file of a release that noted none. The
    set is empty if no recorder wrote the history.

    Raises:
        UsageError: a line with settings is damaged.
    """
    producers: set[ProducerGuarantees | None] = set()
    with path.open("rb") as file:
        # A recorder's history begins with its mark, so no other file is read further.
        if f'"f":"{_MARK}"'.encode() not in file.readline(_MARK_BYTES):
            return producers
        for line in iter(lambda: file.readline(_MARK_BYTES), b""):
            if f'"f":"{_MARK}","value":{{"{_PRODUCER_SETTINGS}":'.encode() in line:
                try:
                    fields = orjson.loads(line)["value"][_PRODUCER_SETTINGS]
                    producers.add(None if fields is None else ProducerGuarantees(**fields))
                except (ValueError, TypeError) as error:
                    raise UsageError(f"The producer settings in {path} are damaged.") from error
    return producers or {None}


def write_history(events: Iterable[Event], path: Path) -> Path:
    """Write events as an op history, numbered in order, and replace the file atomically."""
    draft = path.with_name(f"{path.name}.new")
    with draft.open("wb") as file:
        file.writelines(_line({**event, "index": n}) for n, event in enumerate(events))
    return draft.replace(path)


@dataclass(slots=True)
class _RecordedOp:
    """An op as it was recorded; `end` is None if it never completed."""

    begin: Event
    end: Event | None = None

    @property
    def outcome(self) -> str:
        return "info" if self.end is None else self.end["type"]

    @property
    def end_ns(self) -> int:
        return int((self.end or self.begin)["time"])

    def sends(self) -> list[list[Any]]:
        """Return the micro-ops of its completion, or of its invocation if there is none."""
        return (self.end or self.begin)["value"] or []


@dataclass(frozen=True, slots=True)
class _Recorded:
    """One file's ops in invocation order, and its marks with their times."""

    ops: list[_RecordedOp]
    marks: list[tuple[int, Event]]

    @property
    def clocks(self) -> set[str]:
        return {mark["value"]["clock"] for _, mark in self.marks if "clock" in mark["value"]}

    @classmethod
    def read(cls, path: Path) -> "_Recorded":
        try:
            lines = path.read_bytes().split(b"\n")
        except OSError as error:
            raise UsageError(f"The history {path} cannot be read: {error.strerror}.") from error
        recorded = cls([], [])
        in_flight: dict[int, _RecordedOp] = {}
        # The last piece is empty, or half a line.
        for number, line in enumerate(lines[:-1], 1):
            try:
                event = orjson.loads(line)
                process, time_ns = event["process"], int(event["time"])
                if event["f"] in (_MARK, ABSENT):
                    recorded.marks.append((time_ns, event))
                elif event["type"] == "invoke":
                    in_flight[process] = op = _RecordedOp(event)
                    recorded.ops.append(op)
                else:
                    in_flight.pop(process).end = event
            except (ValueError, KeyError, TypeError) as error:
                raise UsageError(
                    f"{path}, line {number}, was not written by a recorder ({error!r})."
                ) from error
        return recorded


def _timed_events(ops: Sequence[_RecordedOp]) -> Iterator[tuple[int, tuple[Event, ...]]]:
    """Yield groups of events that stay together, each with the time to sort it by."""
    transactions: dict[tuple[int, int], list[_RecordedOp]] = defaultdict(list)
    for op in ops:
        if "txn" in op.begin:
            transactions[op.begin["producer"], op.begin["txn"]].append(op)
        elif op.begin["f"] == "txn":
            yield op.begin["time"], (op.begin,)
            if op.end is not None:
                yield op.end_ns, (op.end,)
        elif "producer" in op.begin:
            yield op.begin["time"], _instant_send(op, op.begin["producer"])
        else:
            # Treating a poll as instantaneous does not change what it returned.
            yield op.end_ns, (op.begin, op.end) if op.end else (op.begin,)
    for (producer, _), sends in transactions.items():
        yield from _transaction_events(producer, sends)


def _transaction_events(
    producer: int, sends: Sequence[_RecordedOp]
) -> Iterator[tuple[int, tuple[Event, ...]]]:
    outcome = min((op.outcome for op in sends), key=("ok", "info", "fail").index)
    alike = [op for op in sends if op.outcome == outcome]
    # For example, a record that librdkafka rejected in a committed transaction.
    for op in sends:
        if op.outcome != outcome:
            yield op.begin["time"], _instant_send(op, op.begin["process"])
    head = {"process": producer, "f": "txn", "producer": producer}
    asked = [mop for op in alike for mop in op.begin["value"]]
    begin = {**head, "time": alike[0].begin["time"], "type": "invoke", "value": asked}
    if names := {value: n for op in alike for value, n in op.begin.get(NAMES, {}).items()}:
        begin[NAMES] = names
    yield begin["time"], (begin,)
    if all(op.end is not None for op in alike):
        end_ns = max(op.end_ns for op in alike)
        done = [mop for op in alike for mop in op.sends()]
        error = next((op.end["error"] for op in alike if op.end and "error" in op.end), None)
        yield end_ns, ({**head, "time": end_ns, "type": outcome, "value": done, "error": error},)


def _instant_send(op: _RecordedOp, process: int) -> tuple[Event, Event]:
    """Return the two events of a send; one that never completed ends as info."""
    unknown = {**op.begin, "type": "info", "error": "never completed"}
    begin, end = {**op.begin, "process": process}, {**(op.end or unknown), "process": process}
    for event in (begin, end):
        event.pop("txn", None)
    return begin, end


def _find_partitions(ops: Sequence[_RecordedOp]) -> None:
    """Fill in the unknown partitions of sends from the polls that returned their values."""
    places: dict[tuple[str, int], str] = {}
    unplaced = [
        mop
        for op in ops
        if op.begin["f"] in ("send", "txn")
        for event in (op.begin, op.end)
        for mop in (event["value"] if event else ())
        if mop[0] == "send" and mop[1].endswith(f"-{UNKNOWN_PARTITION}")
    ]
    if not unplaced:
        return
    wanted = {mop[2] if isinstance(mop[2], int) else mop[2][1] for mop in unplaced}
    for op in ops:
        if op.begin["f"] == "poll" and op.end is not None:
            for _, polled in op.end["value"]:
                for key, records in polled.items():
                    for _, value in records:
                        if value in wanted:
                            places.setdefault((key.rpartition("-")[0], value), key)
    for mop in unplaced:
        value = mop[2] if isinstance(mop[2], int) else mop[2][1]
        mop[1] = places.get((mop[1].rpartition("-")[0], value), mop[1])


def _line(event: Mapping[str, Any]) -> bytes:
    return orjson.dumps(event, option=orjson.OPT_APPEND_NEWLINE)
