"""Parses each tool log on its own, and stores its records by partition for the tasks that match."""

from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass
from typing import NamedTuple

import numpy as np

from verifiers.facts.cycles.arrays import Longs, changes
from verifiers.op_history.formats.long_columns import long_writer, read_longs
from verifiers.op_history.formats.source import opened
from verifiers.op_history.formats.tool_logs.lines import Role, read_tool_log
from verifiers.op_history.formats.tool_logs.matching import Lines, group_numbers
from verifiers.op_history.formats.tool_logs.records import NONE, Columns, Gaps, LogFile, ToolRecords
from verifiers.spark import storage

_ACKED, _READ = range(2)
_NAMES = (*Columns._fields, "kind", "stamp", "is_shared")


class ToolLog(NamedTuple):
    """A file to parse. `shown` is its name in errors; None if it is the whole history."""

    name: str
    role: Role
    shown: str | None


@dataclass(frozen=True, slots=True, kw_only=True)
class StoredLines:
    """The Parquet file with a log's acknowledgements and reads, which has the log's own numbers.

    Attributes:
        partitions, labels: the numbers among all logs, indexed by the log's own.
        first_producer, first_consumer: the same for its first producer and consumer.
        sizes: the rows of each row group, which is that of one of the log's partitions.
    """

    path: str
    sizes: Mapping[int, int]
    partitions: Longs
    labels: Longs
    first_producer: int = 0
    first_consumer: int = 0

    def renumbered(self, lines: Columns, first_client: int | Longs) -> Columns:
        return lines._replace(
            partition=self.partitions[lines.partition],
            label=self.labels[lines.label],
            client=lines.client + first_client,
        )


@dataclass(frozen=True, slots=True, kw_only=True)
class ParsedLog:
    """What a task returns for a log. `is_shared` is that of `Lines`, for `unacknowledged`."""

    records: ToolRecords
    path: str
    sizes: Mapping[int, int]
    unacknowledged: Columns
    is_shared: Longs


def parse_log(scratch: str, numbered: tuple[int, ToolLog]) -> ParsedLog:
    """Parse the log with this number. Raises Unreadable."""
    number, log = numbered
    file = LogFile(number=number)
    with opened(log.name, file=log.shown) as source:
        read_tool_log(source, log.name, log.role, file)
    sends, reads = Columns.of(file.sends), Columns.of(file.reads)
    same = group_numbers(sends.client, sends.sequence)
    is_shared = ((np.bincount(same)[same] > 1) & (sends.sequence != NONE)).astype(np.int64)
    stamps = np.frombuffer(file.send_stamps, np.int64)
    acked, unacked = np.flatnonzero(sends.offset != NONE), np.flatnonzero(sends.offset == NONE)
    acked_rows = _by_partition(sends.partition[acked], acked)
    read_rows = _by_partition(reads.partition, np.arange(len(reads.offset)))

    path, sizes, none = storage.unused(scratch, "lines", ".parquet"), {}, np.zeros(0, np.int64)
    with long_writer(path, _NAMES) as write:
        for partition in sorted({*acked_rows, *read_rows}):
            sent, read = acked_rows.get(partition, none), read_rows.get(partition, none)
            zeros = np.zeros(len(read), np.int64)
            write(
                *Columns.joined([sends.take(sent), reads.take(read)]),
                np.repeat([_ACKED, _READ], [len(sent), len(read)]),
                *(np.concatenate([column[sent], zeros]) for column in (stamps, is_shared)),
            )
            sizes[partition] = len(sent) + len(read)
    return ParsedLog(
        records=file.records,
        path=path,
        sizes=sizes,
        unacknowledged=sends.take(unacked),
        is_shared=is_shared[unacked],
    )


def _by_partition(partitions: Longs, rows: Longs) -> dict[int, Longs]:
    order = np.argsort(partitions, kind="stable")
    begins = np.flatnonzero(changes(partitions[order]))
    groups = np.split(rows[order], begins[1:])
    return dict(zip(partitions[order[begins]].tolist(), groups, strict=False))


def merge(records: ToolRecords, log: ParsedLog) -> StoredLines:
    """Add the clients and events of the next log to `records`."""
    own = log.records
    stored = StoredLines(
        path=log.path,
        sizes=log.sizes,
        partitions=np.array([records.partitions[name] for name in own.partitions], np.int64),
        labels=np.array([records.labels[name] for name in own.labels], np.int64),
        first_producer=len(records.producers),
        first_consumer=len(records.kcat_by_consumer),
    )
    partitions, consumers = stored.partitions, stored.first_consumer
    for producer in own.producers:
        _ = records.producers[producer._replace(session=producer.session + len(records.sessions))]
    gaps = Gaps.of(own.gaps)
    gaps = gaps._replace(partition=partitions[gaps.partition], consumer=gaps.consumer + consumers)
    records.gaps.frombytes(np.column_stack(gaps).tobytes())
    records.ends += [
        end._replace(partition=int(partitions[end.partition]), consumer=end.consumer + consumers)
        for end in own.ends
    ]
    records.reversals += [
        each._replace(partition=int(partitions[each.partition])) for each in own.reversals
    ]
    records.files += own.files
    records.lines += own.lines
    records.sends += own.sends
    records.reads += own.reads
    records.sessions += own.sessions
    records.kcat_by_consumer += own.kcat_by_consumer
    records.silent_producers += own.silent_producers
    records.damaged += own.damaged
    records.truncated += own.truncated
    records.not_verbose += own.not_verbose
    return stored


def load(logs: Iterable[StoredLines], partitions: Collection[int]) -> Lines:
    """Return the lines of some partitions. Those of each partition are in the order of the logs."""
    pieces = [np.zeros((len(_NAMES), 0), np.int64)]
    for log in logs:
        groups = [n for n, own in enumerate(log.sizes) if log.partitions[own] in partitions]
        if groups:
            *own, kind, stamp, is_shared = read_longs(log.path, groups)
            first_client = np.where(kind == _READ, log.first_consumer, log.first_producer)
            pieces.append(
                np.array([*log.renumbered(Columns(*own), first_client), kind, stamp, is_shared])
            )
    *columns, kind, stamp, is_shared = np.concatenate(pieces, axis=1)
    sent, read = np.flatnonzero(kind == _ACKED), np.flatnonzero(kind == _READ)
    return Lines(
        acked=Columns(*columns).take(sent),
        stamps=stamp[sent],
        is_shared=is_shared[sent] > 0,
        reads=Columns(*columns).take(read),
    )
