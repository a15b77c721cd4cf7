"""Decides which send each record that was read belongs to.

The tools' values are not unique: every producer counts from 0. A read belongs to the send that was
acknowledged with the same content, partition and offset. Any other read gets the most harmless
explanation that the logs allow, so that correct logs never have an anomaly.
"""

from collections import Counter, defaultdict
from dataclasses import dataclass, field

import numpy as np

from verifiers.facts.cycles.arrays import Longs, changes
from verifiers.op_history.formats.tool_records import LINE_BITS, NONE, Columns, Flags, ToolRecords


@dataclass(slots=True, kw_only=True)
class Matching:
    """Sends and reads, each without repeated lines.

    Attributes:
        reads: sorted by partition and offset.
        read_rows: the row in `reads` for each line of a read.
        send_of: for each read, its row in `sends`, or NONE.
        copies: for each producer, how many processes share its lines.
        repeated: lines that repeat an acknowledgement, and may be copies or a second run's.
        earlier: reads without a send, below their partition's first acknowledged offset.
        unlogged: reads without a send, which an incomplete producer log may lack.
    """

    sends: Columns
    reads: Columns
    read_rows: Longs
    send_of: Longs
    copies: Longs
    repeated: Longs
    earlier: list[int] = field(default_factory=list)
    unlogged: list[int] = field(default_factory=list)


def match_reads(records: ToolRecords) -> Matching:
    sends, reads = Columns.of(records.sends), Columns.of(records.reads)
    count = len(sends.offset)
    record = group_numbers(
        *(np.concatenate(pair) for pair in zip(sends[:4], reads[:4], strict=True))
    )
    is_kept, repeated = _distinct_sends(records, sends, record[:count])
    # Of several acknowledgements of equal records at one offset, only the last can be in the log.
    kept_send = np.full(record.max(initial=NONE) + 1, NONE, np.int64)
    np.maximum.at(kept_send, record[:count][is_kept], np.arange(is_kept.sum()))
    first_read = _first_rows(record[count:], record)
    was_read = first_read != NONE
    send_of = kept_send[was_read]
    if not is_kept.all():
        sends = sends.take(np.flatnonzero(is_kept))
    matching = Matching(
        sends=sends,
        reads=reads.take(first_read[was_read]),
        read_rows=(np.cumsum(was_read) - 1)[record[count:]],
        send_of=send_of,
        copies=_copies(sends, len(records.producers)),
        repeated=repeated,
    )
    if (send_of == NONE).any():
        _explain_the_rest(records, matching)
    return matching


def _distinct_sends(records: ToolRecords, sends: Columns, record: Longs) -> tuple[Flags, Longs]:
    """Return which lines are sends of their own, and `Matching.repeated`.

    An acknowledgement is a copy of an equal one if it has the same time. That is certain only in
    another file: a clock may be too coarse to tell two runs apart.
    """
    is_kept = np.ones(len(record), np.bool_)
    rows = np.flatnonzero((sends.offset != NONE) & (np.bincount(record)[record] > 1))
    stamp, where = np.frombuffer(records.send_stamps, np.int64)[rows], sends.where[rows]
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


def _copies(sends: Columns, producers: int) -> Longs:
    group = group_numbers(sends.client, sends.sequence)
    copies = np.ones(producers, np.int64)
    repeats = np.where(sends.sequence == NONE, 1, np.bincount(group)[group])
    np.maximum.at(copies, sends.client, repeats)
    return copies


def _explain_the_rest(records: ToolRecords, matching: Matching) -> None:
    sends, reads = matching.sends, matching.reads
    rest = np.flatnonzero(matching.send_of == NONE)
    first_acked = np.full(len(records.partitions), np.iinfo(np.int64).max)
    is_acked = sends.offset != NONE
    np.minimum.at(first_acked, sends.partition[is_acked], sends.offset[is_acked])
    is_early = reads.offset < first_acked[reads.partition]
    candidates = _Candidates(records, matching, reads.sequence[rest])
    # An early read has an explanation anyway, so it must not take a later read's.
    for row in rest[np.argsort(is_early[rest], kind="stable")].tolist():
        content = (int(reads.label[row]), int(reads.sequence[row]))
        partition = int(reads.partition[row])
        if (send := candidates.take_unacknowledged(content, partition)) is not None:
            matching.send_of[row] = send
        elif is_early[row]:
            matching.earlier.append(row)
        elif candidates.take_unlogged(content):
            matching.unlogged.append(row)
        else:
            matching.send_of[row] = candidates.original(content, partition)


class _Candidates:
    """The sends that could explain a read at an offset that was not acknowledged for it."""

    def __init__(self, records: ToolRecords, matching: Matching, sequences: Longs) -> None:
        self._records, self._copies = records, matching.copies
        sends = matching.sends
        self._unacknowledged: defaultdict[tuple[int, int], list[int]] = defaultdict(list)
        self._placed: dict[tuple[int, int, int], int] = {}
        self._logged: Counter[tuple[int, int]] = Counter()
        for row in np.flatnonzero(np.isin(sends.sequence, sequences)).tolist():
            partition, offset, label, sequence, _, producer = (int(c[row]) for c in sends)
            self._logged[producer, sequence] += 1
            if offset == NONE:
                self._unacknowledged[label, sequence].append(row)
            else:
                self._placed.setdefault((label, sequence, partition), row)
        self._highest = np.full(len(records.producers), NONE, np.int64)
        np.maximum.at(self._highest, sends.client, sends.sequence)
        self._producers: defaultdict[tuple[str, str], list[int]] = defaultdict(list)
        for number, (_, topic, prefix) in enumerate(records.producers.names):
            self._producers[topic, prefix].append(number)

    def take_unacknowledged(self, content: tuple[int, int], partition: int) -> int | None:
        """Use up a send that failed or had acks=0: it may have been written all the same."""
        if not (rows := self._unacknowledged.get(content)):
            return None
        self._placed.setdefault((*content, partition), rows[-1])
        return rows.pop()

    def take_unlogged(self, content: tuple[int, int]) -> bool:
        """Use up a sequence number that a producer may have sent without logging it."""
        label, sequence = content
        if sequence == NONE:
            return False
        topic, _, prefix = self._records.labels.names[label]
        for producer in self._producers.get((topic, prefix), ()):
            session = self._records.sessions[self._records.producers.names[producer].session]
            end = max(self._highest[producer] + 1, session.sent)
            was_reached = sequence < end or not session.is_complete
            if was_reached and self._logged[producer, sequence] < self._copies[producer]:
                self._logged[producer, sequence] += 1
                return True
        return self._records.silent_producers > 0

    def original(self, content: tuple[int, int], partition: int) -> int:
        """Return the send that a read is a second copy of, or NONE."""
        return self._placed.get((*content, partition), NONE)
