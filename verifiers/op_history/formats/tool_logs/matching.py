"""Matches the reads of some partitions with their acknowledgements.

The tools' values are not unique: every producer counts from 0. A read belongs to the send that was
acknowledged with the same content, partition and offset. `tool_leftovers` explains the other reads.
"""

from collections.abc import Sequence
from dataclasses import dataclass, field

import numpy as np

from verifiers.facts.cycles.arrays import Longs, changes
from verifiers.op_history.formats.tool_logs.records import LINE_BITS, NONE, Columns, Flags


@dataclass(frozen=True, slots=True, kw_only=True)
class Lines:
    """The lines of some partitions.

    Attributes:
        stamps: identifies the time of each acknowledgement; 0 if its line has none.
        is_shared: its producer has another line with the same sequence number.
    """

    acked: Columns
    stamps: Longs
    is_shared: Flags
    reads: Columns


@dataclass(frozen=True, slots=True, kw_only=True)
class Matching:
    """Sends and reads, each without repeated lines.

    Attributes:
        is_shared: that of `Lines`, for the acknowledged sends.
        lines: every line of a read.
        reads: sorted by partition and offset.
        read_rows: the row in `reads` for each of `lines`.
        send_of: for each read, its row in `sends`, or NONE.
        repeated: lines that repeat an acknowledgement, and may be copies or a second run's.
        earlier: reads without a send, below their partition's first acknowledged offset.
        unlogged: reads without a send, which an incomplete producer log may lack.
    """

    sends: Columns
    is_shared: Flags
    lines: Columns
    reads: Columns
    read_rows: Longs
    send_of: Longs
    repeated: Longs
    earlier: list[int] = field(default_factory=list)
    unlogged: list[int] = field(default_factory=list)


@dataclass(frozen=True, slots=True, kw_only=True)
class Survey:
    """What the driver needs to know of a `Matching`.

    Attributes:
        sends: their number.
        rows, unmatched: the reads without a send.
        is_early: such a read is below its partition's first acknowledged offset.
        shared: the sends that are `is_shared`.
        highest, finished: those of `ProducerFacts`, in these partitions.
    """

    sends: int
    rows: Longs
    unmatched: Columns
    is_early: Flags
    shared: Columns
    highest: Longs
    finished: Longs


@dataclass(frozen=True, slots=True, kw_only=True)
class ProducerFacts:
    """By producer: how many processes share its lines, its last sequence number, its last line."""

    copies: Longs
    highest: Longs
    finished: Longs


def match_reads(lines: Lines) -> Matching:
    sends, reads = lines.acked, lines.reads
    count = len(sends.offset)
    record = group_numbers(
        *(np.concatenate(pair) for pair in zip(sends[:4], reads[:4], strict=True))
    )
    is_kept, repeated = _distinct_sends(lines, record[:count])
    # Of several acknowledgements of equal records at one offset, only the last can be in the log.
    kept_send = np.full(record.max(initial=NONE) + 1, NONE, np.int64)
    np.maximum.at(kept_send, record[:count][is_kept], np.arange(is_kept.sum()))
    first_read = _first_rows(record[count:], record)
    was_read = first_read != NONE
    return Matching(
        sends=sends if is_kept.all() else sends.take(np.flatnonzero(is_kept)),
        is_shared=lines.is_shared[is_kept],
        lines=reads,
        reads=reads.take(first_read[was_read]),
        read_rows=(np.cumsum(was_read) - 1)[record[count:]],
        send_of=kept_send[was_read],
        repeated=repeated,
    )


def _distinct_sends(lines: Lines, record: Longs) -> tuple[Flags, Longs]:
    """Return which lines are sends of their own, and `Matching.repeated`.

    An acknowledgement is a copy of an equal one if it has the same time. That is certain only in
    another file: a clock may be too coarse to tell two runs apart.
    """
    is_kept = np.ones(len(record), np.bool_)
    rows = np.flatnonzero(np.bincount(record)[record] > 1)
    stamp, where = lines.stamps[rows], lines.acked.where[rows]
    line, line_in_file = (
        group_numbers(record[rows], stamp, *more) for more in ((), (where >> LINE_BITS,))
    )
    is_first, is_first_in_file = (
        _first_rows(groups, groups)[groups] == np.arange(len(rows))
        for groups in (line, line_in_file)
    )
    is_kept[rows] = is_first
    return is_kept, where[~is_first & ((stamp == 0) | ~is_first_in_file)]


def group_numbers(*columns: Longs) -> Longs:
    """Return each row's rank among the distinct rows, ordered by the first column first."""
    order = np.lexsort(columns[::-1])
    is_new = np.zeros(len(order), np.bool_)
    for column in columns if len(order) else ():
        is_new |= changes(column[order])
    numbers = np.empty(len(order), np.int64)
    numbers[order] = np.cumsum(is_new) - 1
    return numbers


def _first_rows(groups: Longs, all_groups: Longs) -> Longs:
    first = np.full(all_groups.max(initial=NONE) + 1, NONE, np.int64)
    distinct, rows = np.unique(groups, return_index=True)
    first[distinct] = rows
    return first


def survey(matching: Matching, producers: int) -> Survey:
    sends, reads = matching.sends, matching.reads
    rows = np.flatnonzero(matching.send_of == NONE)
    first_acked = np.full(reads.partition.max(initial=NONE) + 1, np.iinfo(np.int64).max)
    is_read = sends.partition < len(first_acked)
    np.minimum.at(first_acked, sends.partition[is_read], sends.offset[is_read])
    return Survey(
        sends=len(sends.offset),
        rows=rows,
        unmatched=reads.take(rows),
        is_early=reads.offset[rows] < first_acked[reads.partition[rows]],
        shared=sends.take(np.flatnonzero(matching.is_shared)),
        highest=_by_producer(sends, sends.sequence, producers),
        finished=_by_producer(sends, sends.where, producers),
    )


def producer_facts(
    producers: int, unacknowledged: Columns, is_shared: Flags, surveys: Sequence[Survey]
) -> ProducerFacts:
    shared = Columns.joined(
        [unacknowledged.take(np.flatnonzero(is_shared)), *(each.shared for each in surveys)]
    )
    group = group_numbers(shared.client, shared.sequence)
    highest = _by_producer(unacknowledged, unacknowledged.sequence, producers)
    finished = _by_producer(unacknowledged, unacknowledged.where, producers)
    return ProducerFacts(
        copies=np.maximum(_by_producer(shared, np.bincount(group)[group], producers), 1),
        highest=np.maximum.reduce([highest, *(each.highest for each in surveys)]),
        finished=np.maximum.reduce([finished, *(each.finished for each in surveys)]),
    )


def _by_producer(sends: Columns, values: Longs, producers: int) -> Longs:
    """Return the highest value of each producer, or NONE."""
    highest = np.full(producers, NONE, np.int64)
    np.maximum.at(highest, sends.client, values)
    return highest
