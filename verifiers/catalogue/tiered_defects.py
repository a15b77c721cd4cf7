"""The findings in which tiered storage overestimates the size of a log.

See docs/results/findings.md.
"""

import re
from collections import Counter
from dataclasses import dataclass

from harness.core.support.grouping import by_key
from harness.core.version import Versions
from harness.journals.verdict import ViolationExample
from verifiers.catalogue.defect import Defect, Sign
from verifiers.catalogue.evidence import (
    SECOND_NS,
    Event,
    Place,
    RunEvidence,
    between,
    first,
    number,
    once,
    place_of,
)
from verifiers.catalogue.logs import logged_about

_VERSIONS = Versions(since="3.6")
_CLEANUP_PASS_NS = SECOND_NS // 2
"""The longest time between a pass's calculation of the log size and its first deletion."""
_NEW_START = re.compile(r"Incremented log start offset to (\d+) due to (segment deletion)?")
_SIZE_AFTER = re.compile(r"due to retention size.*Log size after deletion will be (\d+)")


@dataclass(frozen=True, slots=True, kw_only=True)
class _Pass:
    """A cleanup pass that deleted remote segments by size.

    Attributes:
        deletion: its first deletion by size.
        size_after_bytes: the size that it calculated for the log after its last deletion.
        before: what the broker had logged about the partition's deletions just before.
    """

    deletion: Event
    size_after_bytes: int
    before: Event | None


@once
def _passes(evidence: RunEvidence, place: Place) -> dict[int, _Pass]:
    """Return a partition's passes by the log start offset that they advanced to."""
    passes = {}
    lines = logged_about(evidence, " due to ", place)
    for of_broker in by_key(lines, lambda line: line.node).values():
        before: Event | None = None
        deletions: list[tuple[Event, int]] = []
        for line in of_broker:
            if size := _SIZE_AFTER.search(line.text):
                deletions.append((line, int(size[1])))
            elif (start := _NEW_START.search(line.text)) or "About to delete" in line.text:
                if start and start[2] and deletions:
                    passes[int(start[1])] = _Pass(
                        deletion=deletions[0][0], size_after_bytes=deletions[-1][1], before=before
                    )
                before, deletions = line, []
    return passes


def _pass_of(evidence: RunEvidence, violation: ViolationExample) -> _Pass | None:
    start = number(violation, "log_start")
    return None if start is None else _passes(evidence, place_of(violation)).get(start)


def _uploaded(evidence: RunEvidence, place: Place, from_ns: int, to_ns: int) -> list[int]:
    """Return the base offset of each segment that was uploaded in an interval."""
    uploads = logged_about(evidence, ".log to remote storage with segment-id", place)
    lines = between(uploads, from_ns, to_ns)
    return [int(base) for line in lines for base in re.findall(r"Copied (\d+)\.log", line.text)]


@once
def _segment_bytes(evidence: RunEvidence, place: Place) -> Counter[int]:
    """Return the largest size that a broker logged for a segment, by base offset."""
    sizes = Counter[int]()
    for line in logged_about(evidence, "LogSegment(baseOffset=", place):
        for base, size in re.findall(r"baseOffset=(\d+), size=(\d+)", line.text):
            sizes[int(base)] = max(sizes[int(base)], int(size))
    return sizes


def _is_excess_within(violation: ViolationExample, cleanup: _Pass, size_bytes: int) -> bool:
    """Return whether the pass overestimated the remaining log, by at most `size_bytes`."""
    later_bytes = number(violation, "later_bytes")
    return later_bytes is not None and 0 < cleanup.size_after_bytes - later_bytes <= size_bytes


def _uploads_were_counted_twice(evidence: RunEvidence, violation: ViolationExample) -> Event | None:
    """Segments that were uploaded twice before the pass, and outlasted it, explain its excess."""
    cleanup, place = _pass_of(evidence, violation), place_of(violation)
    if cleanup is None:
        return None
    # The pass stops as soon as the size fits, which may be between the two copies of a segment.
    uploads = Counter(_uploaded(evidence, place, 0, cleanup.deletion.at_ns))
    start = number(violation, "log_start") or 0
    lowest = max((base for base in uploads if base < start), default=start)
    sizes = _segment_bytes(evidence, place)
    surplus_bytes = sum((n - 1) * sizes[base] for base, n in uploads.items() if base >= lowest)
    return cleanup.deletion if _is_excess_within(violation, cleanup, surplus_bytes) else None


def _deleted_segments_were_counted(
    evidence: RunEvidence, violation: ViolationExample
) -> Event | None:
    """The pass that advanced to this log start deleted by log start offset, and then by size."""
    cleanup = _pass_of(evidence, violation)
    if cleanup is None or cleanup.before is None:
        return None
    is_same_pass = cleanup.deletion.at_ns - cleanup.before.at_ns <= _CLEANUP_PASS_NS
    is_by_offset = "due to log-start-offset" in cleanup.before.text
    return cleanup.deletion if is_same_pass and is_by_offset else None


def _upload_was_also_counted_as_local(
    evidence: RunEvidence, violation: ViolationExample
) -> Event | None:
    """A segment's upload ended during the pass, and its size explains the pass's excess."""
    cleanup, place = _pass_of(evidence, violation), place_of(violation)
    if cleanup is None:
        return None
    at_ns, sizes = cleanup.deletion.at_ns, _segment_bytes(evidence, place)
    return first(
        cleanup.deletion
        for base in _uploaded(evidence, place, at_ns - _CLEANUP_PASS_NS, at_ns + _CLEANUP_PASS_NS)
        if _is_excess_within(violation, cleanup, sizes[base])
    )


@once
def _early_deletions(evidence: RunEvidence) -> dict[tuple[Place, int | None], ViolationExample]:
    deletions = evidence.violations("unjustified-deletion", "leader")
    return {(place_of(each), number(each, "log_start")): each for each in deletions}


def _early_deletion(sign: Sign) -> dict[str, Sign]:
    """Return the signs of an early deletion, and of the consumers that reset to its log start."""

    def reset_to_its_log_start(evidence: RunEvidence, violation: ViolationExample) -> Event | None:
        deletion = _early_deletions(evidence).get((place_of(violation), violation.offset))
        return sign(evidence, deletion) if deletion else None

    return {
        "unjustified-deletion(leader)": sign,
        "wrong-offset-reset(earliest)": reset_to_its_log_start,
    }


TIERED_DEFECTS = (
    Defect(
        id="finding-20",
        finding=20,
        title="Segments that two leaders uploaded count twice towards retention.bytes",
        versions=_VERSIONS,
        advice="With tiered storage, leave room in retention.bytes for duplicate segments, or "
        "limit the topic by time only.",
        signs=_early_deletion(_uploads_were_counted_twice),
    ),
    Defect(
        id="finding-23",
        finding=23,
        title="Remote segments below the log start offset count towards retention.bytes",
        versions=_VERSIONS,
        advice="Do not use DeleteRecords on a tiered topic that is near its retention.bytes.",
        signs=_early_deletion(_deleted_segments_were_counted),
    ),
    Defect(
        id="finding-25",
        finding=25,
        title="A segment counts twice towards retention.bytes while it is uploaded",
        versions=_VERSIONS,
        advice="With tiered storage, leave room for one more segment in retention.bytes.",
        signs=_early_deletion(_upload_was_also_counted_as_local),
    ),
)
