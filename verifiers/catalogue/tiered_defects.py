"""The findings of docs/findings.md in which tiered storage overestimates the size of a log."""

import re

from harness.core.version import Versions
from verifiers.catalogue.defect import Defect, Sign
from verifiers.catalogue.evidence import RunEvidence
from verifiers.run_folder.broker_logs import logged_ms
from verifiers.run_folder.result import ViolationExample

_VERSIONS = Versions(since="3.6")
_CLEANUP_PASS_MS = 500
"""The longest time between a pass's calculation of the log size and its first deletion."""


def _uploads(evidence: RunEvidence, example: ViolationExample) -> list[tuple[int, int | None]]:
    """Return the base offset of each uploaded segment, and the broker's local time in ms."""
    return [
        (int(base), logged_ms(line, utc_offset_ms=0))
        for line in evidence.logged_about(".log to remote storage with segment-id", example)
        for base in re.findall(r"Copied (\d+)\.log", line)
    ]


def _uploads_were_counted_twice(evidence: RunEvidence, example: ViolationExample) -> bool:
    """Size retention deleted remote segments of a partition that has a segment uploaded twice."""
    segments = [base for base, _ in _uploads(evidence, example)]
    deletions = evidence.logged_about("About to delete remote log segment", example)
    by_size = any("due to retention size" in line for line in deletions)
    return by_size and len(set(segments)) < len(segments)


def _pass_by_size(evidence: RunEvidence, example: ViolationExample) -> re.Match[str] | None:
    """Find the deletions by size that advanced the log start, and the line before them."""
    lines = "\n".join(evidence.logged_about(" due to ", example))
    start = re.escape(example.detail.get("log_start", "?"))
    one_pass = (
        r"^(?:(?P<before>.*)\n)??(?P<deletions>(?:.*due to retention size.*\n)+)"
        rf".*Incremented log start offset to {start} due to segment deletion"
    )
    return re.search(one_pass, lines, re.MULTILINE)


def _deleted_segments_were_counted(evidence: RunEvidence, example: ViolationExample) -> bool:
    """The pass that advanced to this log start deleted by log start offset, and then by size."""
    found = _pass_by_size(evidence, example)
    return found is not None and "due to log-start-offset" in (found["before"] or "")


def _upload_was_also_counted_as_local(evidence: RunEvidence, example: ViolationExample) -> bool:
    """A segment's upload ended during the pass, and its size explains the pass's excess."""
    found = _pass_by_size(evidence, example)
    deletions = found["deletions"] if found else ""
    sizes_after = re.findall(r"Log size after deletion will be (\d+)", deletions)
    deleted_ms = logged_ms(deletions, utc_offset_ms=0)
    if not (sizes_after and deleted_ms and "later_bytes" in example.detail):
        return False
    excess = int(sizes_after[-1]) - int(example.detail["later_bytes"])
    uploaded = {
        base
        for base, at_ms in _uploads(evidence, example)
        if at_ms is not None and abs(at_ms - deleted_ms) <= _CLEANUP_PASS_MS
    }
    return any(
        int(base) in uploaded and 0 < excess <= int(size)
        for line in evidence.logged_about("LogSegment(baseOffset=", example)
        for base, size in re.findall(r"baseOffset=(\d+), size=(\d+)", line)
    )


def _early_deletion(sign: Sign) -> dict[str, Sign]:
    """Return the signs of an early deletion, and of the consumers that reset to its log start."""

    def reset_to_its_log_start(evidence: RunEvidence, example: ViolationExample) -> bool:
        deletions = evidence.report.anomalies.get("unjustified-deletion")
        place = example.topic, example.partition, str(example.offset)
        return any(
            (each.topic, each.partition, each.detail.get("log_start")) == place
            and sign(evidence, each)
            for each in (deletions.examples_of("leader") if deletions else ())
        )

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
