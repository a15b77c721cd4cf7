"""Messages about what tool logs do not show."""

from collections.abc import Iterator, Sequence

import numpy as np

from verifiers.facts.cycles.arrays import Longs
from verifiers.op_history.formats.tool_matching import Matching
from verifiers.op_history.formats.tool_records import NONE, Session, ToolRecords

LIMITS = (
    "These logs cannot show faults, replicas, transactions, committed offsets, or a loss after "
    "the last read."
)


def missing_evidence(records: ToolRecords, matching: Matching, undecided: Longs) -> Iterator[str]:
    """Yield the reasons why the logs cannot be VALID. `undecided` is that of `Coverage`."""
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
    if len(matching.repeated):
        yield (
            f"Acknowledgements that repeat an earlier one: {len(matching.repeated):,}, the first "
            f"at {records.location(matching.repeated[0])}. If these lines are not copies, the "
            "offsets were used twice and the earlier records are lost."
        )
    if len(undecided):
        yield (
            f"Records that were read, but that another read of the partition lacks: "
            f"{len(undecided):,}, such as {records.location(matching.reads.where[undecided[0]])}. "
            "The logs do not show whether they are lost. Add the output of a last `kcat -C -J -e`, "
            "with its stderr, as the last file."
        )
    if matching.earlier and records.sends:
        yield (
            f"Unexpected records before the first acknowledged offset: {len(matching.earlier):,}, "
            f"such as {records.location(matching.reads.where[matching.earlier[0]])}. They may be "
            "from an earlier run: add its producer log, or use a new topic."
        )
    if matching.unlogged:
        yield (
            f"Unexpected records that an incomplete producer log may lack: "
            f"{len(matching.unlogged):,}, such as "
            f"{records.location(matching.reads.where[matching.unlogged[0]])}. A producer that is "
            "killed does not log its last sends."
        )
    if len(shared := np.flatnonzero(matching.copies[matching.sends.client] > 1)):
        first = records.location(matching.sends.where[shared[0]])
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


def notes(records: ToolRecords, matching: Matching, *, compacted: int) -> Iterator[str]:
    """Yield facts that do not affect the verdict."""
    for name in records.not_verbose:
        yield f"{name} has polls but no records: run the consumer with --verbose."
    for where in records.truncated:
        yield f"The truncated last line {records.location(where)} was ignored."
    if repeated := len(matching.read_rows) - len(matching.reads.offset):
        yield f"Repeated reads of an offset, which are not duplicates: {repeated:,}."
    if compacted:
        yield f"Missing records that compaction may have removed: {compacted:,}."
    yield LIMITS
