"""Finds the records that one consumer read, and that another read of the partition lacks."""

from dataclasses import dataclass

import numpy as np

from verifiers.facts.cycles.arrays import Longs, changes
from verifiers.op_history.formats.tool_logs.matching import Matching, group_numbers
from verifiers.op_history.formats.tool_logs.records import (
    LINE_BITS,
    NONE,
    Columns,
    Flags,
    Gaps,
    ToolRecords,
)


@dataclass(frozen=True, slots=True, kw_only=True)
class Absence:
    """Flags for the rows of `Matching.reads`.

    Attributes:
        is_skipped: a consumer passed over it, and only a loss or compaction explains that.
        is_gone: a later read has another record at its offset, or ends below it.
        is_doubtful: a read lacks it, but the logs allow a harmless explanation.
    """

    is_skipped: Flags
    is_gone: Flags
    is_doubtful: Flags


def absence(records: ToolRecords, matching: Matching) -> Absence:
    reads, lines = matching.reads, matching.lines
    last_line = np.full(len(reads.offset), NONE, np.int64)
    np.maximum.at(last_line, matching.read_rows, lines.where)
    is_skipped, in_doubtful_gap = _passed_over(records, matching, lines)
    is_beyond, beyond_doubtful_end = _beyond_the_end(records, matching, lines, last_line)
    return Absence(
        is_skipped=is_skipped,
        is_gone=is_beyond | all_but_last(reads.partition, reads.offset, last_line),
        is_doubtful=in_doubtful_gap | beyond_doubtful_end,
    )


def all_but_last(partition: Longs, offset: Longs, where: Longs) -> Flags:
    """Return the rows for which a later line has the same partition and offset."""
    is_earlier = np.zeros(len(offset), np.bool_)
    if len(offset):
        order = np.lexsort((where, offset, partition))
        is_earlier[order[:-1]] = ~changes(partition[order], offset[order])[1:]
    return is_earlier


def _passed_over(records: ToolRecords, matching: Matching, lines: Columns) -> tuple[Flags, Flags]:
    """Return the reads in a gap that counts, and those in a gap that may be harmless."""
    reads, gaps = matching.reads, Gaps.of(records.gaps)
    is_skipped, is_doubtful = np.zeros((2, len(reads.offset)), np.bool_)
    if not len(gaps.first):
        return is_skipped, is_doubtful
    around = (gaps.first - 1, gaps.last + 1, gaps.pass_first, gaps.pass_last)
    begin, end, *neighbours = _positions(reads, gaps.partition, gaps.first, around[1], *around)
    gap = np.repeat(np.arange(len(begin)), end - begin)
    row = np.arange(len(gap)) + np.repeat(end - np.cumsum(end - begin), end - begin)

    # Without a log of rebalances, a gap may be the turn of another member of the group. Members
    # read the same offsets only around a handover.
    times_read = np.append(np.bincount(matching.read_rows, minlength=len(reads.offset)), 0)
    is_read_twice = times_read[np.array(neighbours)] > 1
    # A gap at the end of a partition has no record after it.
    is_read_twice[1] |= gaps.last >= gaps.pass_last
    is_kcat = np.array(records.kcat_by_consumer, np.bool_)
    by_other_tool = np.zeros(len(reads.offset), np.bool_)
    by_other_tool[matching.read_rows[~is_kcat[lines.client]]] = True
    counts = (gaps.is_certain > 0) | is_read_twice.all(axis=0)
    counts = counts[gap] | (is_kcat[gaps.consumer[gap]] & by_other_tool[row])
    overlaps = (is_read_twice[0] | is_read_twice[1])[gap]

    # Retention moves a slow consumer forward, and then the log starts above the gap.
    log_start = np.zeros(len(records.partitions), np.int64)
    for each in records.ends:
        log_start[each.partition] = max(int(log_start[each.partition]), each.first)
    may_have_expired = (log_start[gaps.partition] > gaps.last)[gap]
    is_read_later = _last_lines(matching, lines, row, gaps.consumer[gap]) > gaps.where[gap]

    is_skipped[row[counts & ~may_have_expired & ~is_read_later]] = True
    is_doubtful[row[counts | overlaps]] = True
    return is_skipped, is_doubtful


def _positions(reads: Columns, partition: Longs, *offsets: Longs) -> list[Longs]:
    """Return, for each array of offsets, the first row of `reads` at or after each of them."""
    ranks = group_numbers(
        np.concatenate([reads.partition, *[partition] * len(offsets)]),
        np.concatenate([reads.offset, *offsets]),
    )
    count = len(reads.offset)
    return np.split(np.searchsorted(ranks[:count], ranks[count:]), len(offsets))


def _last_lines(matching: Matching, lines: Columns, row: Longs, consumer: Longs) -> Longs:
    """Return the last line in which each `consumer` read each `row`, or NONE."""
    wanted = np.flatnonzero(np.isin(matching.read_rows, row))
    pair = group_numbers(
        np.concatenate([matching.read_rows[wanted], row]),
        np.concatenate([lines.client[wanted], consumer]),
    )
    last = np.full(len(pair), NONE, np.int64)
    np.maximum.at(last, pair[: len(wanted)], lines.where[wanted])
    return last[pair[len(wanted) :]]


def _beyond_the_end(
    records: ToolRecords, matching: Matching, lines: Columns, last_line: Longs
) -> tuple[Flags, Flags]:
    """Return the reads above the end that a later `kcat -e` found, and those of unknown order.

    Lines are in time order within a file. Files are not, so a read in a later file, or by a
    `kcat -e` in any other file, may be the earlier one.
    """
    reads = matching.reads
    is_beyond, is_doubtful = np.zeros((2, len(reads.offset)), np.bool_)
    to_the_end = np.isin(lines.client, [each.consumer for each in records.ends])
    last_full_read = np.full(len(reads.offset), NONE, np.int64)
    np.maximum.at(last_full_read, matching.read_rows[to_the_end], lines.where[to_the_end])
    for end in records.last_ends():
        begin, stop = np.searchsorted(reads.partition, [end.partition, end.partition + 1])
        rows = np.arange(begin + np.searchsorted(reads.offset[begin:stop], end.offset), stop)
        file = end.where >> LINE_BITS
        disagree = (last_full_read[rows] != NONE) & (last_full_read[rows] >> LINE_BITS != file)
        is_beyond[rows] = (last_line[rows] < end.began) & ~disagree
        is_doubtful[rows] = disagree | (last_line[rows] >> LINE_BITS > file)
    return is_beyond, is_doubtful
