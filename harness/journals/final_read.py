"""history/ends.json: how far the final read of each partition got."""

from dataclasses import dataclass
from pathlib import Path

from harness.journals.files import JsonFile


@dataclass(frozen=True, slots=True, kw_only=True)
class FinalReadRange:
    """How far the final read of one partition got. An unknown offset is -1.

    `low` and `high` are the log's start and end offsets when the read began. `high` is at least the
    leader's `log_end`. `reached` is the offset after the last record read, and `complete` is true
    if that was the end of the log.
    """

    topic: str
    partition: int
    low: int
    high: int
    reached: int
    log_end: int = -1
    complete: bool


ENDS = JsonFile(
    "history/ends.json", "does not say how far the final read got", tuple[FinalReadRange, ...]
)


def read_ends(run_dir: Path) -> tuple[FinalReadRange, ...]:
    """Return how far the final read of each partition got; empty if there was no final read."""
    return ENDS.read(run_dir) or ()
