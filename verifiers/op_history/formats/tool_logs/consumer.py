"""Follows a consumer through a tool log: the offsets that it passed over, and the log's end."""

from collections import defaultdict
from dataclasses import dataclass, field

from verifiers.op_history.formats.tool_logs.records import NONE, LogEnd, Reversal, ToolRecords

_RECENT_GAPS = 16


@dataclass(slots=True, kw_only=True)
class _Pass:
    """Reads of a partition at rising offsets, with no event between them that moves a consumer.

    `gaps` has the first and last offset of each range that it passed over, and the line after it.
    """

    first: int
    last: int
    last_where: int
    gaps: list[tuple[int, int, int]] = field(default_factory=list)


class ConsumerLog:
    """The lines of one kcat or verifiable consumer, or of several that cannot be told apart.

    `close` adds its evidence to the records, because a later line can show that it is none.

    Attributes:
        logs_events: it has lines other than records, so it would have logged a rebalance.
        is_in_group: kcat reported a rebalance. It does so on stderr, which can overtake stdout.
        is_share: a share consumer, which gets any records in any order.
    """

    def __init__(self, records: ToolRecords, *, is_kcat: bool) -> None:
        self._records, self._is_kcat = records, is_kcat
        self.number = len(records.kcat_by_consumer)
        records.kcat_by_consumer.append(is_kcat)
        self.logs_events = self.is_in_group = self.is_share = self.has_exited = False
        self._began = NONE
        self._current: dict[int, _Pass] = {}
        self._with_gaps: list[tuple[int, _Pass]] = []
        self._recent_gaps: defaultdict[int, list[tuple[int, int]]] = defaultdict(list)
        self._interleaved: set[int] = set()
        self._reversals: list[Reversal] = []
        self._ends: dict[int, tuple[int, int]] = {}
        self._unreported_reads = 0
        self._reported_to = NONE

    def read(self, partition: int, offset: int, where: int, *, running: int) -> None:
        """Note a record. `running` is the number of tools that share the lines."""
        if self._began == NONE:
            self._began = where
        self._unreported_reads += 1
        current = self._current.get(partition)
        if current is not None and offset > current.last:
            if offset > current.last + 1:
                self._add_gap(partition, current, offset, where)
            current.last, current.last_where = offset, where
            return
        if current is not None and running > 1:
            self._interleaved.add(partition)
        recent = self._recent_gaps[partition][-_RECENT_GAPS:]
        if current is not None and any(first <= offset <= last for first, last in recent):
            # A late record does not move the position back.
            if running == 1 and not self._is_kcat:
                self._reversals.append(
                    Reversal(partition, current.last, current.last_where, offset, where)
                )
            return
        self._current[partition] = _Pass(first=offset, last=offset, last_where=where)

    def _add_gap(self, partition: int, current: _Pass, next_offset: int, where: int) -> None:
        if not current.gaps:
            self._with_gaps.append((partition, current))
        current.gaps.append((current.last + 1, next_offset - 1, where))
        self._recent_gaps[partition].append((current.last + 1, next_offset - 1))

    def forget_positions(self) -> None:
        """Keep the gaps so far. The next read of a partition may be anywhere."""
        self._current.clear()
        self._recent_gaps.clear()

    def polled(self, count: int, where: int) -> None:
        """Note a poll's summary. If the log lacks some of its records, its gaps prove nothing."""
        if count > self._unreported_reads:
            for current in self._current.values():
                while current.gaps and current.gaps[-1][2] > self._reported_to:
                    current.gaps.pop()
            self.forget_positions()
        self._unreported_reads, self._reported_to = 0, where

    def reached_end(self, partition: int, offset: int, where: int, *, exits: bool) -> None:
        """Note kcat's message at the end of a partition."""
        if self._began == NONE:
            self._began = where
        self._ends[partition] = (offset, where)
        self.logs_events = True
        self.has_exited |= exits

    def may_have_read(self, partition: int, offset: int) -> bool:
        """Return whether a line after its exit can be its own: kcat flushes stdout last."""
        current = self._current.get(partition)
        end, _ = self._ends.get(partition, (0, NONE))
        return (NONE if current is None else current.last) < offset < end

    def close(self) -> None:
        if self.is_share:
            return
        records = self._records
        # Only `kcat -e` outside a group reads to the end, and then stops.
        for partition, (end, where) in self._ends.items() if self.has_exited else ():
            current = self._current.get(partition)
            if self.is_in_group or (current is not None and current.last >= end):
                continue
            if current is not None and end > current.last + 1:
                self._add_gap(partition, current, end, where)
            first = end if current is None else current.first
            records.ends.append(LogEnd(partition, first, end, self._began, where, self.number))
        is_certain = int(self.logs_events and not self.is_in_group)
        for partition, each in self._with_gaps:
            # The step from one consumer's line to another's is no gap.
            for gap in () if partition in self._interleaved else each.gaps:
                records.gaps.extend(
                    (partition, *gap, self.number, is_certain, each.first, each.last)
                )
        records.reversals += self._reversals
