"""Explains the reads at an offset that was not acknowledged for them.

Each gets the most harmless explanation that the logs allow, so that correct logs never have an
anomaly.
"""

from collections import Counter, defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace

import numpy as np

from verifiers.facts.cycles.arrays import Longs
from verifiers.op_history.formats.tool_logs.matching import Matching, ProducerFacts, Survey
from verifiers.op_history.formats.tool_logs.records import NONE, Columns, ToolRecords

_EARLIER, _UNLOGGED = -2, -3


@dataclass(frozen=True, slots=True, kw_only=True)
class Explanation:
    """What a part's `Matching` lacks.

    Attributes:
        unacknowledged: the sends to append, which were read in its partitions or sent to them.
        rows, send_of: its unmatched reads, and the send of each after that, or NONE.
        earlier, unlogged: those of `Matching`.
    """

    unacknowledged: Columns
    rows: Longs
    send_of: Longs
    earlier: list[int]
    unlogged: list[int]

    def applied_to(self, matching: Matching) -> Matching:
        send_of = matching.send_of.copy()
        send_of[self.rows] = self.send_of
        return replace(
            matching,
            sends=Columns.joined([matching.sends, self.unacknowledged]),
            send_of=send_of,
            earlier=self.earlier,
            unlogged=self.unlogged,
        )


def explain(
    records: ToolRecords,
    producers: ProducerFacts,
    surveys: Mapping[range, Survey],
    acked: Sequence[tuple[Longs, Columns]],
    unacknowledged: Columns,
) -> list[Explanation]:
    """Return the explanation for each part. `surveys` are keyed by the part's partitions.

    `acked` has, by part, the rows and sends that have the sequence number of an unmatched read.
    """
    count = len(unacknowledged.offset)
    sends = Columns.joined([unacknowledged, *(sends for _, sends in acked)])
    reads = Columns.joined([each.unmatched for each in surveys.values()])
    is_early = np.concatenate([each.is_early for each in surveys.values()])
    candidates = _Candidates(records, producers, sends, reads.sequence)
    found = np.full(len(is_early), NONE, np.int64)
    partition_of = unacknowledged.partition.copy()
    # An early read has an explanation anyway, so it must not take a later read's.
    for row in np.argsort(is_early, kind="stable").tolist():
        content = (int(reads.label[row]), int(reads.sequence[row]))
        partition = int(reads.partition[row])
        if (send := candidates.take_unacknowledged(content, partition)) is not None:
            found[row], partition_of[send] = send, partition
        elif is_early[row]:
            found[row] = _EARLIER
        elif candidates.take_unlogged(content):
            found[row] = _UNLOGGED
        else:
            found[row] = candidates.original(content, partition)

    # The appended entry is that of the reads without a send.
    row_in_part = np.concatenate([np.zeros(count, np.int64), *(rows for rows, _ in acked), [NONE]])
    by_part = np.split(found, np.cumsum([len(each.rows) for each in surveys.values()])[:-1])
    explanations = []
    for (part, survey), own in zip(surveys.items(), by_part, strict=True):
        added = np.flatnonzero((part.start <= partition_of) & (partition_of < part.stop))
        row_in_part[added] = survey.sends + np.arange(len(added))
        explanations.append(
            Explanation(
                unacknowledged=unacknowledged.take(added),
                rows=survey.rows,
                send_of=row_in_part[np.maximum(own, NONE)],
                earlier=survey.rows[own == _EARLIER].tolist(),
                unlogged=survey.rows[own == _UNLOGGED].tolist(),
            )
        )
    return explanations


class _Candidates:
    """The sends that could explain a read at an offset that was not acknowledged for it."""

    def __init__(
        self, records: ToolRecords, producers: ProducerFacts, sends: Columns, sequences: Longs
    ) -> None:
        self._records, self._copies, self._highest = records, producers.copies, producers.highest
        self._unacknowledged: defaultdict[tuple[int, int], list[int]] = defaultdict(list)
        self._placed: dict[tuple[int, int, int], int] = {}
        self._logged: Counter[tuple[int, int]] = Counter()
        rows = np.flatnonzero(np.isin(sends.sequence, sequences))
        for row in rows[np.argsort(sends.where[rows], kind="stable")].tolist():
            partition, offset, label, sequence, _, producer = (int(c[row]) for c in sends)
            self._logged[producer, sequence] += 1
            if offset == NONE:
                self._unacknowledged[label, sequence].append(row)
            else:
                self._placed.setdefault((label, sequence, partition), row)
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
