"""The findings of docs/findings.md in which tiered storage overestimates the size of a log."""

import re
from datetime import datetime, timedelta

from harness.core.version import Versions
from verifiers.catalogue.defect import Defect, Sign
from verifiers.catalogue.evidence import RunEvidence
from verifiers.run_folder.result import ViolationExample

_VERSIONS = Versions(since="3.6")
_LOGGED_AT = r"^\[(\d{4}-\d\d-\d\d \d\d:\d\d:\d\d,\d{3})\]"
_CLEANUP_PASS = timedelta(seconds=0.5)
"""The longest time between a pass's calculation of the log size and its first deletion."""


def _uploads_were_counted_twice(evidence: RunEvidence, example: ViolationExample) -> bool:
    """Size retention deleted remote segments of a partition that has a segment uploaded twice."""
    uploads = evidence.logged_about(".log to remote storage with segment-id", example)
    segments = [name for line in uploads for name in re.findall(r"Copied (\d+)\.log", line)]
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
    deleted_at = _logged_at(deletions)
    if not (sizes_after and deleted_at and "later_bytes" in example.detail):
        return False
    excess = int(sizes_after[-1]) - int(example.detail["later_bytes"])
    uploaded = {
        int(base)
        for line in evidence.logged_about(".log to remote storage with segment-id", example)
        if (at := _logged_at(line)) and abs(at - deleted_at) <= _CLEANUP_PASS
        for base in re.findall(r"Copied (\d+)\.log", line)
    }
    return any(
        int(base) in uploaded and 0 < excess <= int(size)
        for line in evidence.logged_about("LogSegment(baseOffset=", example)
        for base, size in re.findall(r"baseOffset=(\d+), size=(\d+)", line)
    )


def _logged_at(line: str) -> datetime | None:
    found = re.match(_LOGGED_AT, line)
    return datetime.fromisoformat(found[1]) if found else None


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
