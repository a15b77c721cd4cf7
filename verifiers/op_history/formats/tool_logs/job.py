"""Converts tool logs to an op history in rounds of tasks.

One task parses each file. The partitions are then divided into parts, and one task matches the
reads and sends of each part. The driver explains only what that leaves over, because a send
without an acknowledgement may be in any partition. A last round writes each part as a piece of
the op history.
"""

from array import array
from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import lru_cache, partial
from typing import Any, Protocol, TypeVar

import numpy as np

from harness.history.op_history import key_of
from verifiers.facts.cycles.arrays import Longs
from verifiers.op_history.formats.long_columns import read_longs
from verifiers.op_history.formats.origin import Origin
from verifiers.op_history.formats.tool_logs import files as tool_files
from verifiers.op_history.formats.tool_logs import history, matching
from verifiers.op_history.formats.tool_logs.files import StoredLines, ToolLog
from verifiers.op_history.formats.tool_logs.history import Piece, Written
from verifiers.op_history.formats.tool_logs.leftovers import Explanation, explain
from verifiers.op_history.formats.tool_logs.matching import Survey
from verifiers.op_history.formats.tool_logs.notes import Totals, missing_evidence, notes
from verifiers.op_history.formats.tool_logs.records import Columns, Gaps, ToolRecords

PART_LINES = 2_000_000
"""A part ends with the partition that brings it to this many lines."""

_Task = TypeVar("_Task")
_Result = TypeVar("_Result")


class RunTasks(Protocol):
    """Applies a function to each task, and returns the results in order."""

    def __call__(
        self, function: Callable[[_Task], _Result], tasks: Sequence[_Task], /
    ) -> list[_Result]: ...


def in_driver(function: Callable[[_Task], _Result], tasks: Sequence[_Task]) -> list[_Result]:
    return [*map(function, tasks)]


@dataclass(frozen=True, slots=True, kw_only=True)
class _Part:
    logs: Sequence[StoredLines]
    partitions: range
    lines: int

    def matched(self) -> matching.Matching:
        return matching.match_reads(tool_files.load(self.logs, self.partitions))


def convert_tool_logs(logs: Sequence[ToolLog], target: str, run: RunTasks) -> Origin:
    """Write the op history to `target` and further files beside it. Raises Unreadable."""
    scratch = target.rpartition("/")[0]
    records = ToolRecords()
    parsed = run(partial(tool_files.parse_log, scratch), [*enumerate(logs)])
    stored = [tool_files.merge(records, log) for log in parsed]
    unacknowledged = Columns.joined(
        [
            log.renumbered(each.unacknowledged, log.first_producer)
            for log, each in zip(stored, parsed, strict=True)
        ]
    )
    is_shared = np.concatenate([np.zeros(0, np.int64), *(each.is_shared for each in parsed)]) > 0
    parts = [*_parts(stored, len(records.partitions))]

    surveys = run(partial(_survey, len(records.producers)), parts)
    producers = matching.producer_facts(len(records.producers), unacknowledged, is_shared, surveys)
    sequences = np.unique(np.concatenate([each.unmatched.sequence for each in surveys]))
    acked = run(partial(_sends_numbered, sequences), parts) if len(sequences) else []
    by_partitions = {part.partitions: each for part, each in zip(parts, surveys, strict=True)}
    explanations = explain(records, producers, by_partitions, acked, unacknowledged)

    pieces = [*_pieces(records, parts, explanations, target)]
    written = run(partial(_write, producers), [*zip(parts, explanations, pieces, strict=True)])
    totals = Totals.of([each.totals for each in written])
    tables = {
        key_of(*records.partitions.names[partition]): each.table
        for part, each in zip(parts, written, strict=True)
        for partition in part.partitions
    }
    return Origin(
        format="tool-logs",
        pieces=tuple(piece.path for piece in pieces),
        lines=records.lines,
        notes=tuple(notes(records, totals)),
        missing_evidence=tuple(missing_evidence(records, totals)),
        assumed_sends=totals.earlier.lines + totals.unlogged.lines,
        explain=partial(_explain_example, records, tables, lru_cache(1)(read_longs)),
    )


def _parts(logs: Sequence[StoredLines], partitions: int) -> Iterator[_Part]:
    """Yield at least one part."""
    sizes = Counter[int]()
    for log in logs:
        sizes.update({int(log.partitions[own]): size for own, size in log.sizes.items()})
    first = lines = 0
    for partition in range(partitions):
        if lines >= PART_LINES:
            yield _Part(logs=logs, partitions=range(first, partition), lines=lines)
            first, lines = partition, 0
        lines += sizes[partition]
    yield _Part(logs=logs, partitions=range(first, partitions), lines=lines)


def _pieces(
    records: ToolRecords, parts: Sequence[_Part], explanations: Sequence[Explanation], target: str
) -> Iterator[Piece]:
    gaps, first_index = Gaps.of(records.gaps), 0
    gap_rows = np.column_stack(gaps)
    for number, (part, explanation) in enumerate(zip(parts, explanations, strict=True)):
        own = part.partitions
        own_gaps = gap_rows[(own.start <= gaps.partition) & (gaps.partition < own.stop)]
        reversals = [each for each in records.reversals if each.partition in own]
        yield Piece(
            path=f"{target}.{number}" if number else target,
            records=replace(records, gaps=array("q", own_gaps.tobytes()), reversals=reversals),
            first_index=first_index,
            first_process=len(records.producers) + number,
            process_step=len(parts),
        )
        # An op has two events. A read can need a send and a poll, and a reversal two polls.
        first_index += 4 * (part.lines + len(explanation.unacknowledged.offset) + len(reversals))


def _survey(producers: int, part: _Part) -> Survey:
    return matching.survey(part.matched(), producers)


def _sends_numbered(sequences: Longs, part: _Part) -> tuple[Longs, Columns]:
    sends = part.matched().sends
    rows = np.flatnonzero(np.isin(sends.sequence, sequences))
    return rows, sends.take(rows)


def _write(producers: matching.ProducerFacts, task: tuple[_Part, Explanation, Piece]) -> Written:
    part, explanation, piece = task
    return history.write_piece(piece, explanation.applied_to(part.matched()), producers)


def _explain_example(
    records: ToolRecords,
    tables: Mapping[str, str],
    read: Callable[[str], list[Longs]],
    example: Mapping[str, Any],
) -> dict[str, Any]:
    return history.explain_example(records, Columns(*read(tables[example["key"]])), example)
