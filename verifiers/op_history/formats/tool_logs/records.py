"""Columns of the records in tool logs, and what the logs show about the clients."""

from array import array
from collections.abc import Hashable, Sequence
from dataclasses import dataclass, field
from typing import Generic, NamedTuple, TypeVar

import numpy as np
import numpy.typing as npt

from verifiers.facts.cycles.arrays import Longs

NONE = -1
"""A missing partition, offset, sequence number or row."""
LINE_BITS = 40

Flags = npt.NDArray[np.bool_]

_Name = TypeVar("_Name", bound=Hashable)


class Numbering(dict[_Name, int], Generic[_Name]):
    """Numbers its keys in order of first use. `names` is the inverse."""

    def __init__(self) -> None:
        super().__init__()
        self.names: list[_Name] = []

    def __missing__(self, name: _Name) -> int:
        self[name] = number = len(self.names)
        self.names.append(name)
        return number


class Columns(NamedTuple):
    """One row per line of a record. A record's content is its `label` and `sequence`.

    `partition` and `label` index the tables of `ToolRecords`. `sequence` is the number in the
    value. `where` is `file << LINE_BITS | line`. `client` is the number of a send's
    `ProducerStream`, or of a read's consumer.
    """

    partition: Longs
    offset: Longs
    label: Longs
    sequence: Longs
    where: Longs
    client: Longs

    @classmethod
    def of(cls, rows: "array[int]") -> "Columns":
        return cls(*np.frombuffer(rows, np.int64).reshape(-1, len(cls._fields)).T)

    @classmethod
    def joined(cls, parts: Sequence["Columns"]) -> "Columns":
        return cls(*map(np.concatenate, zip(cls.of(array("q")), *parts, strict=True)))

    def take(self, rows: Longs) -> "Columns":
        return Columns(*(column[rows] for column in self))


class Gaps(NamedTuple):
    """One row per range of offsets, from `first` to `last`, that a consumer passed over.

    `where` is the line after it. `is_certain` is 1 if the consumer would have logged a rebalance.
    It read from `pass_first` to `pass_last` without going back.
    """

    partition: Longs
    first: Longs
    last: Longs
    where: Longs
    consumer: Longs
    is_certain: Longs
    pass_first: Longs
    pass_last: Longs

    @classmethod
    def of(cls, rows: "array[int]") -> "Gaps":
        return cls(*np.frombuffer(rows, np.int64).reshape(-1, len(cls._fields)).T)


class LogEnd(NamedTuple):
    """`kcat -e` read a partition from `first` and found its end at `offset`.

    `began` is that consumer's first line, and `where` the line that reports the end.
    """

    partition: int
    first: int
    offset: int
    began: int
    where: int
    consumer: int


class Reversal(NamedTuple):
    """A consumer went back to an offset that it had passed over. Each read has its line."""

    partition: int
    last_offset: int
    last_where: int
    offset: int
    where: int


class RecordLabel(NamedTuple):
    """A record without its sequence number. `prefix` is the whole value if it has no number."""

    topic: str
    key: str
    prefix: str


@dataclass(slots=True, kw_only=True)
class Session:
    """A part of a file that ends when every tool that started in it has shut down."""

    running: int = 0
    has_start: bool = False
    is_complete: bool = False
    has_records: bool = False
    sent: int = 0
    """The highest count in a `tool_data` line."""
    unlogged_acks: int = 0
    """The acknowledgements that `tool_data` lines count, minus those that have a line."""
    summary_where: int = NONE


class ProducerStream(NamedTuple):
    """The sends of a session with one topic and value prefix."""

    session: int
    topic: str
    prefix: str


@dataclass(slots=True, kw_only=True)
class ToolRecords:
    """What some files show about their clients. The records themselves are not part of it.

    Attributes:
        sends, reads: the numbers of such lines.
        gaps: the rows of `Gaps`, flattened.
        silent_producers: producers that ended abruptly before they logged a send.
        damaged, truncated: lines that could not be parsed, within a file and at its end.
        not_verbose: files whose consumer logged polls but no records.
    """

    files: list[str] = field(default_factory=list)
    lines: int = 0
    partitions: Numbering[tuple[str, int | None]] = field(default_factory=Numbering)
    labels: Numbering[RecordLabel] = field(default_factory=Numbering)
    producers: Numbering[ProducerStream] = field(default_factory=Numbering)
    sessions: list[Session] = field(default_factory=list)
    sends: int = 0
    reads: int = 0
    gaps: "array[int]" = field(default_factory=lambda: array("q"))
    ends: list[LogEnd] = field(default_factory=list)
    kcat_by_consumer: list[bool] = field(default_factory=list)
    reversals: list[Reversal] = field(default_factory=list)
    silent_producers: int = 0
    damaged: list[int] = field(default_factory=list)
    truncated: list[int] = field(default_factory=list)
    not_verbose: list[str] = field(default_factory=list)

    def last_ends(self) -> list[LogEnd]:
        """Return the last reported end of each partition."""
        in_order = sorted(self.ends, key=lambda end: end.where)
        return list({end.partition: end for end in in_order}.values())

    def location(self, where: int) -> str:
        file, line = divmod(int(where), 1 << LINE_BITS)
        return f"{self.files[file]}:{line}"


@dataclass(slots=True, kw_only=True)
class LogFile:
    """The content of the file with this number.

    Attributes:
        sends, reads: the rows of `Columns`, flattened.
        send_stamps: identifies the time in each send's line; 0 if it has none.
    """

    number: int
    records: ToolRecords = field(default_factory=ToolRecords)
    sends: "array[int]" = field(default_factory=lambda: array("q"))
    send_stamps: "array[int]" = field(default_factory=lambda: array("q"))
    reads: "array[int]" = field(default_factory=lambda: array("q"))
