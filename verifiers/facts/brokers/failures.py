"""The dead threads, failed coordinators and offline log directories that running nodes logged.

The messages are those of Kafka 0.10 to 4.4. A process that shuts down interrupts its threads and
closes their files, so what it logs from then on is no failure.
"""

import re
from collections.abc import Iterator, Sequence
from enum import StrEnum
from operator import attrgetter
from typing import Any, NamedTuple

from harness.core.coordinators import SHARE_TOPIC, TRANSACTIONS_TOPIC
from harness.core.support.grouping import by_key
from verifiers.facts.brokers.log_entries import OFFLINE_DIRECTORY, LogEntry, NodeLogs
from verifiers.facts.brokers.traces import Thrown, effect_of, innermost_methods
from verifiers.oracle.causes import Effect

MAX_MESSAGE_CHARS = 300


class Failure(StrEnum):
    """The anomalies of the frame `broker_failures`."""

    THREAD = "dead-thread"
    LOAD = "coordinator-load-failed"
    DIRECTORY = "log-dir-offline"


class LoggedFailure(NamedTuple):
    anomaly: Failure
    kind: str
    subject: str


_DEAD_THREADS = {
    # KafkaThread's handler. A scheduled task that throws leaves its thread alive.
    "uncaught": re.compile(r"Uncaught exception in (?:thread '(.+)'|(?!scheduled task)(\S+)):"),
    # ShutdownableThread and the coordinators' MultiThreadedEventProcessor, after the thread's name.
    "stopped": re.compile(r"\[(.+)\][:,]? (?:Error due to|Exiting with exception\.) +\("),
    "fatal-fault": re.compile(r"Encountered fatal fault: (.{0,100})"),
}
_LOGGER = re.compile(r" \((?:org\.apache\..*|\w+FaultHandler\))")
_FAILED_LOAD = re.compile(
    r"(?:(?:Failed to load metadata|Error (?:in )?loading (?:offsets|transactions)) from "
    r"(?:transaction log )?\[?|Execution of (?:Complete)?Load\(tp=)(__\w+)[-,](\d+)"
)
_AFTER_EVENT = ".recordEventProcessingTime"
"""An exception here is logged as a failure of the event, which has already run."""
_COORDINATORS = {TRANSACTIONS_TOPIC: "transaction", SHARE_TOPIC: "share"}
_NOT_LEADER = frozenset({"NotLeaderOrFollowerException", "NotLeaderForPartitionException"})
"""The broker abandoned the load, because it is no longer the coordinator."""
_LOG_CHANGED = frozenset(
    {
        "OffsetOutOfRangeException",
        "EOFException",
        "ClosedChannelException",
        "CorruptRecordException",
    }
)
"""What a reader gets if the log is truncated or deleted under it."""
_DIRECTORY = re.compile(
    rf"(?:{OFFLINE_DIRECTORY}|Failed to create or validate data directory )(\S+)"
)
_DISK_ERROR_LOGGER = "LogDirFailureChannel)"
_NO_RESOURCES = re.compile(
    r"OutOfMemoryError|No space left on device|Disk quota exceeded|Too many open files|Map failed"
    r"|Input/output error|Read-only file system|unsafe memory access"
)
"""The last is how a full disk fails a write to a mapped index."""
_ERROR_BEFORE_NS = 30 * 10**9


def failure_in(entry: LogEntry) -> LoggedFailure | None:
    if entry.is_stopping:
        return None
    for kind, pattern in _DEAD_THREADS.items():
        if match := pattern.match(entry.message):
            subject = _LOGGER.sub("", match[match.lastindex or 0])
            return LoggedFailure(Failure.THREAD, kind, subject)
    if match := _DIRECTORY.search(entry.message):
        return LoggedFailure(Failure.DIRECTORY, "failed", match[1])
    match, thrown = _FAILED_LOAD.search(entry.message), {each.simple_name for each in entry.trace}
    if match is None or thrown & _NOT_LEADER:
        return None
    if any(method.endswith(_AFTER_EVENT) for method in innermost_methods(entry.trace)):
        return None
    kind = "log-changed" if thrown & _LOG_CHANGED else _COORDINATORS.get(match[1], "group")
    return LoggedFailure(Failure.LOAD, kind, f"{match[1]}-{match[2]}")


def broker_failures(logs: NodeLogs, origin_ns: int) -> list[dict[str, Any]]:
    """Return the rows of the `broker_failures` frame."""
    entries = (entry for entry in logs.entries if entry.to_ns >= origin_ns)
    return [row for own in by_key(entries, attrgetter("node")).values() for row in _rows(own)]


def _rows(entries: Sequence[LogEntry]) -> Iterator[dict[str, Any]]:
    disk_errors: list[LogEntry] = []
    for entry in entries:
        if entry.message.endswith(_DISK_ERROR_LOGGER):
            disk_errors.append(entry)
        if (failure := failure_in(entry)) is None:
            continue
        trace = entry.trace
        if failure.anomaly is Failure.DIRECTORY:
            # The thread that met the error has logged it, and another one takes the directory down.
            recent = (e.trace for e in disk_errors if entry.from_ns - e.to_ns <= _ERROR_BEFORE_NS)
            trace, disk_errors = trace or next(recent, ()), []
        yield _row(entry, failure, trace)


def _row(entry: LogEntry, failure: LoggedFailure, trace: Sequence[Thrown]) -> dict[str, Any]:
    lacks_resources = any(_NO_RESOURCES.search(str(each)) for each in trace)
    # Only an I/O error takes a directory offline, even if the log lacks it.
    is_of_disk = failure.anomaly is Failure.DIRECTORY and not trace
    return {
        "topic": "",
        "anomaly": failure.anomaly.value,
        "kind": "resources" if lacks_resources else failure.kind,
        "node": entry.node,
        "subject": failure.subject,
        "from_ns": entry.from_ns,
        "to_ns": entry.to_ns,
        "said": entry.message[:MAX_MESSAGE_CHARS],
        "exception": str(trace[-1])[:MAX_MESSAGE_CHARS] if trace else None,
        "frames": " < ".join(innermost_methods(trace)) or None,
        "effect": (Effect.STORAGE_ERROR if is_of_disk else effect_of(trace)).value,
    }
