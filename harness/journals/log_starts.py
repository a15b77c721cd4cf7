"""log-starts.jsonl: samples of log start offsets, and DeleteRecords requests."""

from dataclasses import dataclass
from pathlib import Path
from typing import Literal

from harness.journals.files import LinesFile
from harness.journals.records import optional

LogStartEvent = Literal["leader", "replica", "delete-requested", "delete-confirmed"]


@dataclass(frozen=True, slots=True, kw_only=True)
class LogStart:
    """A broker's log start offset at some moment between two times, or a request to advance it."""

    event: LogStartEvent
    topic: str
    partition: int
    offset: int
    asked_ns: int
    answered_ns: int
    broker: int | None = optional()


LOG_STARTS = LinesFile("log-starts.jsonl", "a log start offset", (LogStart,))


def read_log_starts(run: Path) -> list[LogStart]:
    """Return the lines in the order of their responses; empty if the run has none."""
    return sorted(LOG_STARTS.read(run), key=lambda line: line.answered_ns)
