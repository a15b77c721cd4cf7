"""log-starts.jsonl: samples of log start offsets, and DeleteRecords requests."""

from dataclasses import dataclass
from pathlib import Path
from typing import Literal

from harness.journals.run_dir import read_lines
from harness.journals.topic_cleanup import LOG_STARTS
from verifiers.run_folder.parsing import as_unreadable, parse


@dataclass(frozen=True, slots=True, kw_only=True)
class LogStart:
    """A broker's log start offset at some moment between two times, or a request to advance it."""

    event: Literal["leader", "replica", "delete-requested", "delete-confirmed"]
    topic: str
    partition: int
    offset: int
    asked_ns: int
    answered_ns: int
    broker: int | None = None


def read_log_starts(run: Path) -> list[LogStart]:
    """Return the lines in the order of their responses; empty if the run has none."""
    with as_unreadable(f"{run / LOG_STARTS} is damaged"):
        lines = [parse(LogStart, line) for line in read_lines(run / LOG_STARTS)]
    return sorted(lines, key=lambda line: line.answered_ns)
