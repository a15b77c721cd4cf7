"""Finds the acknowledged offsets that the consumers' logs are evidence about."""

from dataclasses import dataclass

import numpy as np

from verifiers.facts.cycles.arrays import Longs, changes
from verifiers.op_history.formats.tool_logs.matching import Matching
from verifiers.op_history.formats.tool_logs.records import (
    NONE,
    Columns,
    Flags,
    Gaps,
    Numbering,
    ToolRecords,
)
from verifiers.op_history.formats.tool_logs.vanished import absence, all_but_last


@dataclass(frozen=True, slots=True, kw_only=True)
class Coverage:
    """What the logs show about records that a consumer did not find.

    Attributes:
        is_lost: for each send, whether it was acknowledged and is no longer in the log. It may have
            been read before.
        compacted: the number of sends that a consumer passed over, which compaction can explain.
        undecided: the rows of `Matching.reads` that another read lacks, without proof of a loss.
    """

    is_lost: Flags
    compacted: int
    undecided: Longs


def coverage(records: ToolRecords, matching: Matching, finished: Longs) -> Coverage:
    """`finished` is the last line of each producer."""
    sends, absent = matching.sends, absence(records, matching)

    def of_any_read(flags: Flags) -> Flags:
        found = np.zeros(len(sends.offset), np.bool_)
        found[matching.send_of[flags & (matching.send_of != NONE)]] = True
        return found

    is_acked = sends.offset != NONE
    is_read = of_any_read(np.ones(len(matching.send_of), np.bool_))
    is_gone, is_skipped = _unread(records, matching, finished, is_acked & ~is_read)
    # A duplicate is lost only if all its copies are.
    is_missed = is_acked & is_read & ~of_any_read(~(absent.is_gone | absent.is_skipped))
    is_gone |= is_missed & of_any_read(absent.is_gone)
    is_skipped = (is_skipped | is_missed) & ~is_gone

    gaps = Gaps.of(records.gaps)
    read_from = np.zeros(len(records.partitions), np.int64)
    np.maximum.at(read_from, gaps.partition, gaps.pass_first)
    is_present = is_read & ~is_missed & (sends.offset >= read_from[sends.partition])
    is_compacted = _compacted(records, sends, is_present, is_skipped)
    is_lost = is_gone | (is_skipped & ~is_compacted)
    # The appended flag is that of the reads without a send.
    is_decided = np.append(is_lost | is_compacted, False)[matching.send_of]
    is_lacking = absent.is_gone | absent.is_skipped | absent.is_doubtful
    return Coverage(
        is_lost=is_lost,
        compacted=int(is_compacted.sum()),
        undecided=np.flatnonzero(is_lacking & ~is_decided),
    )


def _unread(
    records: ToolRecords, matching: Matching, finished: Longs, is_unread: Flags
) -> tuple[Flags, Flags]:
    """Return the unread sends that are certainly gone, and those that a consumer passed over."""
    sends, reads = matching.sends, matching.reads
    is_gone, is_skipped = np.zeros((2, len(is_unread)), np.bool_)
    rows = np.flatnonzero(is_unread)
    if not len(rows):
        return is_gone, is_skipped
    unread, gaps = sends.take(rows), Gaps.of(records.gaps)
    # The end of a partition is evidence only about producers that had finished.
    end_offset, began = np.full((2, len(records.partitions)), NONE, np.int64)
    for end in records.last_ends():
        end_offset[end.partition], began[end.partition] = end.offset, end.began
    is_beyond = (unread.offset >= end_offset[unread.partition]) & (
        finished[unread.client] < began[unread.partition]
    )
    is_gone[rows] = (
        is_beyond
        | _within(unread, reads.partition, reads.offset, reads.offset)
        | all_but_last(unread.partition, unread.offset, unread.where)
    )
    is_skipped[rows] = _within(unread, gaps.partition, gaps.first, gaps.last)
    return is_gone, is_skipped


def _within(sends: Columns, partition: Longs, first: Longs, last: Longs) -> Flags:
    """Return whether each send's offset is in one of the ranges of its partition."""
    ranges, count = len(first), len(sends.offset)
    step = np.repeat([1, 0, -1], [ranges, count, ranges])
    # The sort is stable, so at one offset ranges open before the sends and close after them.
    order = np.lexsort(
        (
            np.concatenate([first, sends.offset, last]),
            np.concatenate([partition, sends.partition, partition]),
        )
    )
    depth = np.empty(len(order), np.int64)
    depth[order] = np.cumsum(step[order])
    return depth[ranges : ranges + count] > 0


def _compacted(records: ToolRecords, sends: Columns, is_present: Flags, is_skipped: Flags) -> Flags:
    """Return the skipped sends that have a later record with their key, in a compacted partition.

    The log cleaner removes every superseded record from the start of the log. A partition counts as
    compacted if its oldest superseded record is missing, or, for a consumer that the cleaner
    overtook, two successive records of one key are.
    """
    is_compacted = np.zeros(len(is_present), np.bool_)
    if not is_skipped.any():
        return is_compacted
    keys: Numbering[str] = Numbering()
    key_of_label = [keys[label.key] if label.key else NONE for label in records.labels.names]
    key = np.array(key_of_label, np.int64)[sends.label]
    rows = np.flatnonzero((key != NONE) & (sends.offset != NONE))
    if not len(rows):
        return is_compacted
    rows = rows[np.lexsort((sends.offset[rows], key[rows], sends.partition[rows]))]
    has_successor = ~changes(sends.partition[rows], key[rows])[1:]
    superseded, successor = rows[:-1][has_successor], rows[1:][has_successor]
    by_offset = superseded[np.argsort(sends.offset[superseded], kind="stable")]
    oldest = by_offset[np.unique(sends.partition[by_offset], return_index=True)[1]]
    signs = [
        oldest[~is_present[oldest]],
        superseded[is_skipped[superseded] & is_skipped[successor]],
    ]
    partitions = sends.partition[np.concatenate(signs)]
    is_compacted[superseded] = np.isin(sends.partition[superseded], partitions)
    return is_compacted & is_skipped
