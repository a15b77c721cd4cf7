"""Messages about what tool logs do not show."""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from typing import NamedTuple

from verifiers.facts.cycles.arrays import Longs
from verifiers.op_history.formats.tool_logs.records import NONE, Session, ToolRecords

LIMITS = (
    "These logs cannot show faults, replicas, transactions, committed offsets, or a loss after "
    "the last read."
)


class Tally(NamedTuple):
    """A number of lines, and the first of them."""

    lines: int
    first: int

    @classmethod
    def of(cls, where: Longs) -> "Tally":
        return cls(len(where), int(where.min()) if len(where) else NONE)

    @classmethod
    def total(cls, tallies: Iterable["Tally"]) -> "Tally":
        found = [each for each in tallies if each.lines]
        first = min((each.first for each in found), default=NONE)
        return cls(sum(each.lines for each in found), first)


@dataclass(frozen=True, slots=True, kw_only=True)
class Totals:
    """What `Matching` and `Coverage` found. `shared` are sends whose order was not checked."""

    repeated: Tally
    undecided: Tally
    earlier: Tally
    unlogged: Tally
    shared: Tally
    repeated_reads: int
    compacted: int

    @classmethod
    def of(cls, parts: Sequence["Totals"]) -> "Totals":
        return cls(
            repeated=Tally.total(each.repeated for each in parts),
            undecided=Tally.total(each.undecided for each in parts),
            earlier=Tally.total(each.earlier for each in parts),
            unlogged=Tally.total(each.unlogged for each in parts),
            shared=Tally.total(each.shared for each in parts),
            repeated_reads=sum(each.repeated_reads for each in parts),
            compacted=sum(each.compacted for each in parts),
        )


def missing_evidence(records: ToolRecords, totals: Totals) -> Iterator[str]:
    """Yield the reasons why the logs cannot be VALID."""
    if not (records.sends and (records.reads or records.not_verbose)):
        yield (
            f"The logs have no record of a {'consumer' if records.sends else 'producer'}. To join "
            "several files, use --produced FILE --consumed FILE."
        )
    if records.damaged:
        yield (
            f"Damaged lines were skipped: {len(records.damaged):,}, the first at "
            f"{records.location(records.damaged[0])}."
        )
    if incomplete := _with_unlogged_acks(records.sessions):
        yield (
            f"Acknowledgements that a producer's summary counts, but that have no line: "
            f"{sum(session.unlogged_acks for session in incomplete):,}, first in the summary at "
            f"{records.location(incomplete[0].summary_where)}. Pass the producer's complete output."
        )
    if totals.repeated.lines:
        yield (
            f"Acknowledgements that repeat an earlier one: {totals.repeated.lines:,}, the first "
            f"at {records.location(totals.repeated.first)}. If these lines are not copies, the "
            "offsets were used twice and the earlier records are lost."
        )
    if totals.undecided.lines:
        yield (
            f"Records that were read, but that another read of the partition lacks: "
            f"{totals.undecided.lines:,}, such as {records.location(totals.undecided.first)}. "
            "The logs do not show whether they are lost. Add the output of a last `kcat -C -J -e`, "
            "with its stderr, as the last file."
        )
    if totals.earlier.lines and records.sends:
        yield (
            f"Unexpected records before the first acknowledged offset: {totals.earlier.lines:,}, "
            f"such as {records.location(totals.earlier.first)}. They may be "
            "from an earlier run: add its producer log, or use a new topic."
        )
    if totals.unlogged.lines:
        yield (
            f"Unexpected records that an incomplete producer log may lack: "
            f"{totals.unlogged.lines:,}, such as "
            f"{records.location(totals.unlogged.first)}. A producer that is "
            "killed does not log its last sends."
        )
    if totals.shared.lines:
        first = records.location(totals.shared.first)
        yield (
            f"The send order was not checked from {first} on, where several producers send the "
            "same values. Give each its own file or --value-prefix."
        )


def _with_unlogged_acks(sessions: Sequence[Session]) -> list[Session]:
    """Return the sessions whose summary counts more acknowledgements than they have lines."""
    lacking = [session for session in sessions if session.unlogged_acks > 0]
    # The last file of a rotated log has the summary and no start, and the others have no summary.
    elsewhere = -sum(each.unlogged_acks for each in sessions if each.summary_where == NONE)
    continued = sum(each.unlogged_acks for each in lacking if not each.has_start)
    return [each for each in lacking if each.has_start or continued > elsewhere]


def notes(records: ToolRecords, totals: Totals) -> Iterator[str]:
    """Yield facts that do not affect the verdict."""
    for name in records.not_verbose:
        yield f"{name} has polls but no records: run the consumer with --verbose."
    for where in records.truncated:
        yield f"The truncated last line {records.location(where)} was ignored."
    if repeated := totals.repeated_reads:
        yield f"Repeated reads of an offset, which are not duplicates: {repeated:,}."
    if compacted := totals.compacted:
        yield f"Missing records that compaction may have removed: {compacted:,}."
    yield LIMITS
