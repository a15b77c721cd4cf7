"""Writes some partitions of tool logs as an op history that states only what the logs prove.

All sends come before all polls, because the clients' clocks cannot be compared. Each record gets a
unique number as its value. An op holds records at consecutive offsets, which keeps the history
small. A send that is not polled keeps its offset only if the logs show that it is lost, and is
unseen otherwise. The reads of a record that was lost afterwards are left out.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from enum import IntEnum
from itertools import count, pairwise
from typing import IO, Any

import numpy as np
import orjson

from harness.history.op_history import key_of
from verifiers.facts.cycles.arrays import Longs, changes
from verifiers.op_history.formats.long_columns import long_writer
from verifiers.op_history.formats.tool_logs.coverage import coverage
from verifiers.op_history.formats.tool_logs.matching import Matching, ProducerFacts, group_numbers
from verifiers.op_history.formats.tool_logs.notes import Tally, Totals
from verifiers.op_history.formats.tool_logs.records import NONE, Columns, Reversal, ToolRecords
from verifiers.spark import storage

_OP_RECORDS = 5_000


class _Kind(IntEnum):
    """What is known about a record. Only ORDERED records are checked for their send order."""

    ORDERED = 0
    UNORDERED = 1
    LOST = 2
    UNCOVERED = 3
    UNCERTAIN_READ = 4
    UNCERTAIN_UNREAD = 5
    NEVER_SENT = 6


@dataclass(frozen=True, slots=True, kw_only=True)
class Piece:
    """A file of the op history. Its indices and processes must differ from those of the others."""

    path: str
    records: ToolRecords
    first_index: int
    first_process: int
    process_step: int


@dataclass(frozen=True, slots=True, kw_only=True)
class Written:
    """The result of a piece. `table` is the file with the `Columns` of its values."""

    totals: Totals
    table: str


def write_piece(piece: Piece, matching: Matching, producers: ProducerFacts) -> Written:
    records = piece.records
    sends = len(matching.sends.offset)
    table, record_of = _all_records(matching)
    covered = coverage(records, matching, producers.finished)
    is_lost = np.zeros(len(table.offset), np.bool_)
    is_lost[:sends] = covered.is_lost
    kept_reads = np.flatnonzero(~is_lost[record_of])
    times_read = np.bincount(record_of[kept_reads], minlength=len(table.offset))
    is_read = times_read > 0
    is_acked = matching.sends.offset != NONE
    # The later copy of a duplicate is not a reordering too.
    is_duplicate = times_read > 1
    is_duplicate[record_of[table.offset[record_of] != matching.reads.offset]] |= True
    is_duplicate[:sends] &= is_acked | (times_read[:sends] > 1)
    is_shared = producers.copies[matching.sends.client] > 1
    is_ordered = ~is_shared & ~is_duplicate[:sends]
    kind = np.full(len(table.offset), _Kind.NEVER_SENT, np.int64)
    first_that_holds = {
        _Kind.UNCERTAIN_READ: ~is_acked & is_read[:sends],
        _Kind.UNCERTAIN_UNREAD: ~is_acked,
        _Kind.LOST: covered.is_lost,
        _Kind.UNCOVERED: ~is_read[:sends],
        _Kind.ORDERED: is_ordered,
    }
    kind[:sends] = np.select([*first_that_holds.values()], [*first_that_holds], _Kind.UNORDERED)
    assumed = record_of[np.array(matching.earlier + matching.unlogged, np.int64)]
    kind[assumed] = _Kind.UNCERTAIN_READ
    # A send without an acknowledgement is where it was read.
    found = np.flatnonzero(table.offset[record_of] == NONE)
    table.partition[record_of[found]] = matching.reads.partition[found]
    table.offset[record_of[found]] = matching.reads.offset[found]
    # The lowest value at an offset defines the log order, so records that were read come first.
    values = np.arange(len(kind)) + np.where(is_read, 0, len(kind))

    with storage.atomic_output(piece.path) as output:
        writer = _Writer(piece, output)
        writer.sends(table, kind, values, is_duplicate.astype(np.int64))
        writer.polls(matching.reads.take(kept_reads), record_of[kept_reads])
        for rows in _reversed_reads(records.reversals, matching):
            if not is_lost[record_of[rows]].any():
                writer.reversal(matching.reads, record_of, rows)
    table_path = storage.unused(piece.path.rpartition("/")[0], "values", ".parquet")
    with long_writer(table_path, Columns._fields) as write:
        write(*table)
    where = matching.reads.where
    totals = Totals(
        repeated=Tally.of(matching.repeated),
        undecided=Tally.of(where[covered.undecided]),
        earlier=Tally.of(where[matching.earlier]),
        unlogged=Tally.of(where[matching.unlogged]),
        shared=Tally.of(matching.sends.where[is_shared]),
        repeated_reads=len(matching.read_rows) - len(where),
        compacted=covered.compacted,
    )
    return Written(totals=totals, table=table_path)


def _reversed_reads(reversals: Sequence[Reversal], matching: Matching) -> Iterator[Longs]:
    """Yield the two rows of `matching.reads` of each reversal."""
    lines = matching.lines
    wanted = [where for each in reversals for where in (each.last_where, each.where)]
    row_of = {
        (lines.partition[line], lines.offset[line], lines.where[line]): matching.read_rows[line]
        for line in np.flatnonzero(np.isin(lines.where, wanted))
    }
    for partition, last_offset, last_where, offset, where in reversals:
        yield np.array(
            [row_of[partition, last_offset, last_where], row_of[partition, offset, where]]
        )


def _all_records(matching: Matching) -> tuple[Columns, Longs]:
    """Return the sends followed by the records without a send, and each read's row in them."""
    reads, record_of = matching.reads, matching.send_of.copy()
    rows = np.flatnonzero(record_of == NONE)
    # Equal records of unlogged producers are not duplicates of each other.
    distinction = np.where(np.isin(rows, matching.earlier + matching.unlogged), rows, NONE)
    content = (reads.partition[rows], reads.label[rows], reads.sequence[rows])
    group = group_numbers(*content, distinction)
    record_of[rows] = len(matching.sends.offset) + group
    others = reads.take(rows[np.unique(group, return_index=True)[1]])
    return Columns(*map(np.concatenate, zip(matching.sends, others, strict=True))), record_of


class _Writer:
    def __init__(self, piece: Piece, output: IO[bytes]) -> None:
        self._output = output
        self._keys = [key_of(*partition) for partition in piece.records.partitions.names]
        self._indices = count(piece.first_index)
        self._processes = count(piece.first_process, piece.process_step)

    def sends(self, table: Columns, kind: Longs, values: Longs, is_duplicate: Longs) -> None:
        rows = np.lexsort((table.sequence, table.partition, table.client, kind))
        rows = rows[kind[rows] != _Kind.NEVER_SENT]
        is_placed = ~np.isin(kind[rows], (_Kind.UNCOVERED, _Kind.UNCERTAIN_UNREAD))
        run = np.where(is_placed, table.offset[rows] - np.arange(len(rows)), 0)
        alone = is_duplicate[rows] * (rows + 1)
        for batch in _batches(kind[rows], table.client[rows], table.partition[rows], run, alone):
            members = rows[batch]
            first = members[0]
            key, first_kind = self._keys[table.partition[first]], int(kind[first])
            sent = values[members].tolist()
            if first_kind <= _Kind.LOST:
                sent = list(zip(table.offset[members].tolist(), sent, strict=True))
            is_ordered = first_kind == _Kind.ORDERED
            self._op(
                int(table.client[first]) if is_ordered else next(self._processes),
                "send",
                type="ok" if first_kind <= _Kind.UNCOVERED else "info",
                value=[("send", key, value) for value in sent],
            )

    def polls(self, reads: Columns, values: Longs) -> None:
        """Write what any consumer read. A gap in it is a loss, and not also a skip by a poll."""
        for batch in _batches(reads.partition):
            key = self._keys[reads.partition[batch.start]]
            pairs = list(zip(reads.offset[batch].tolist(), values[batch].tolist(), strict=True))
            exempt = {"rebalance-log": [{"keys": [key]}]}
            self._op(
                next(self._processes), "poll", type="ok", value=[("poll", {key: pairs})], **exempt
            )

    def reversal(self, reads: Columns, values: Longs, rows: Longs) -> None:
        process = next(self._processes)
        for row in rows:
            polled = {
                self._keys[reads.partition[row]]: [(int(reads.offset[row]), int(values[row]))]
            }
            self._op(process, "poll", type="ok", value=[("poll", polled)])

    def _op(self, process: int, f: str, **completion: object) -> None:
        # Micro-ops are taken from the completion, so the invocation needs none.
        for fields in ({"type": "invoke"}, completion):
            event = {"index": next(self._indices), "process": process, "f": f, **fields}
            self._output.write(orjson.dumps(event, option=orjson.OPT_APPEND_NEWLINE))


def _batches(*columns: Longs) -> Iterator[slice]:
    """Yield ranges of at most _OP_RECORDS rows in which no column changes."""
    if length := len(columns[0]):
        begins = np.flatnonzero(changes(*columns, np.arange(length) // _OP_RECORDS))
        yield from (slice(*ends) for ends in pairwise([*begins.tolist(), length]))


def explain_example(
    records: ToolRecords, table: Columns, example: Mapping[str, Any]
) -> dict[str, Any]:
    """Replace the history's own numbers in an example by the records, offsets and lines."""

    def text_of(value: int) -> str:
        row = value % len(table.offset)
        sequence = table.sequence[row]
        prefix = records.labels.names[int(table.label[row])].prefix
        return prefix if sequence == NONE else f"{prefix}{sequence}"

    row = example["value"] % len(table.offset)
    fields: dict[str, Any] = {"record": text_of(example["value"])}
    if "offsets" in example:
        fields["offsets"] = example["offsets"]
    else:
        fields["offset"] = example.get("offset", int(table.offset[row]))
    if "values" in example:
        fields["records"] = [text_of(value) for value in example["values"]]
    return fields | {"line": records.location(table.where[row])}
