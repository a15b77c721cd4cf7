"""Groups by stack the logged errors that are no violations, and that no fault explains."""

import hashlib
import re
from collections.abc import Sequence
from operator import attrgetter

from harness.core.kafka.stacks import KAFKA_PACKAGES
from harness.core.support.grouping import by_key
from harness.journals.verdict import BrokerException
from verifiers.facts.brokers.failures import MAX_MESSAGE_CHARS, failure_in
from verifiers.facts.brokers.log_entries import LogEntry, NodeLogs
from verifiers.facts.brokers.traces import OF_CONNECTIONS, Thrown, innermost_methods
from verifiers.facts.causes.window import CauseWindow
from verifiers.oracle.causes import Cause

_ORDINARY = re.compile(
    # Leaders, coordinators, controllers and sessions that have moved or expired.
    r"org\.apache\.kafka\.\S*\.(?:Not(?:Leader|Controller|Coordinator|EnoughReplicas)\w*"
    r"|\w+NotAvailable|Fenced\w+Epoch|Stale\w+Epoch|Unknown(?:Topic\w+|LeaderEpoch|MemberId)"
    r"|ControllerMoved|CoordinatorLoadInProgress|RebalanceInProgress|IllegalGeneration"
    r"|DuplicateBrokerRegistration|InvalidUpdateVersion|IneligibleReplica|OffsetOutOfRange"
    r"|InconsistentTopicId|InvalidRecordState|\w*Session(?:\w*NotFound|Epoch)"
    # Producers that retry, or have been replaced.
    r"|OutOfOrderSequence|DuplicateSequence|UnknownProducerId|InvalidProducerEpoch|ProducerFenced"
    r"|ConcurrentTransactions|TransactionCoordinatorFenced|InvalidTxnState"
    r"|Timeout|Disconnect|Network)Exception"
    rf"|{OF_CONNECTIONS}|java\.util\.concurrent\.Timeout"
    r"|java\.lang\.Interrupted|org\.apache\.zookeeper\.|org\.I0Itec\.|kafka\.zookeeper\."
    r"|kafka\.common\.(?:NotLeader|NotAssignedReplica|StateChangeFailed)"
    # A deposed leader truncates the records of a response that it is still sending.
    r"|\S+\.KafkaException: Size of FileRecords \S+ has been truncated during write"
)
_ORDINARY_LINE = re.compile(
    r"(?i)timed out|time-?out|disconnect|not[ _](?:the )?(?:leader|controller|coordinator)"
    r"|not[ _]available|fenced|stale|unknown[ _](?:topic|leader)|not[ _]enough[ _]replicas"
    r"|(?:load|rebalance)_in_progress|exceptionally slow"
    # A broker logs this for every new replica of an existing topic.
    r"|to exist, but it was missing\. Creating"
)
"""The same causes in an ERROR line without an exception."""
_TEST_STORE = ".remote.storage.LocalTieredStorage"
"""Kafka's stand-in for a remote store. Retention may delete a segment's files while it is read."""
_RARE_TIMES = 10
"""A line that a run has more often describes a lasting condition, which the checkers cover."""
_VARIABLE = re.compile(r"\[.*?\]|\(.*\)|\{.*\}|\S*[\d_/=-]\S*")
_WORDS_OF_LINE = 6
_DISK_CAUSES = (Cause.DISK_FAILURE, Cause.DATA_DAMAGE)


def broker_exceptions(
    logs: NodeLogs, windows: Sequence[CauseWindow], origin_ns: int
) -> tuple[BrokerException, ...]:
    """Return the stacks and rare ERROR lines since the load began, the most suspicious first."""
    disk_faults = [window for window in windows if window.cause in _DISK_CAUSES]
    entries = sorted((e for e in logs.entries if e.to_ns >= origin_ns), key=attrgetter("to_ns"))
    unexpected = (entry for entry in entries if entry.trace and _is_unexpected(entry, disk_faults))
    stacks = [_record(same, origin_ns) for same in by_key(unexpected, _stack).values()]
    lines = by_key((e for e in entries if _is_unexpected_line(e, disk_faults)), _statement)
    stacks += [_line_record(same, origin_ns) for same in lines.values() if len(same) <= _RARE_TIMES]
    return tuple(sorted(stacks, key=lambda each: (each.rank, each.count)))


def _is_unexpected_line(entry: LogEntry, disk_faults: Sequence[CauseWindow]) -> bool:
    if not entry.is_error or entry.trace or entry.is_stopping or failure_in(entry):
        return False
    has_disk_fault = any(
        window.node == entry.node and window.overlaps(entry.from_ns, entry.to_ns)
        for window in disk_faults
    )
    is_ordinary = has_disk_fault or _ORDINARY_LINE.search(entry.message)
    return _is_of_kafka(_logger(entry)) and not is_ordinary


def _is_of_kafka(name: str) -> bool:
    # A logger's name may lack its package.
    return name.startswith((*KAFKA_PACKAGES, "state.change.")) or "." not in name


def _logger(entry: LogEntry) -> str:
    return entry.message.rpartition("(")[2].removesuffix(")")


def _statement(entry: LogEntry) -> tuple[str, ...]:
    """Identify the statement that logged a line: its logger, and its first words without ids."""
    words = _VARIABLE.sub(" ", entry.message.rpartition("(")[0]).split()
    return _logger(entry), *words[:_WORDS_OF_LINE]


def _is_unexpected(entry: LogEntry, disk_faults: Sequence[CauseWindow]) -> bool:
    thrown, (_, frames) = _thrown(entry), _stack(entry)
    if not _is_of_kafka(frames[0]) or failure_in(entry):
        return False
    if thrown.is_programming_error:
        return True
    if thrown.simple_name == "NoSuchFileException" and _TEST_STORE in frames[0]:
        return False
    # A follower logs the storage error in its leader's response, which has no stack.
    is_response = thrown.simple_name == "KafkaStorageException" and not thrown.methods
    has_disk_fault = any(
        (is_response or window.node == entry.node) and window.overlaps(entry.from_ns, entry.to_ns)
        for window in disk_faults
    )
    is_of_disk = has_disk_fault and thrown.is_of_disk
    return not (entry.is_stopping or is_of_disk or _ORDINARY.match(str(thrown)))


def _thrown(entry: LogEntry) -> Thrown:
    """Return the root cause, unless a programming error wraps one that faults do not cause."""
    root = entry.trace[-1]
    if _ORDINARY.match(str(root)):
        return root
    return next((each for each in reversed(entry.trace) if each.is_programming_error), root)


def _stack(entry: LogEntry) -> tuple[str, tuple[str, ...]]:
    thrown = _thrown(entry)
    return thrown.name, thrown.methods or innermost_methods(entry.trace) or (_logger(entry),)


def _record(entries: Sequence[LogEntry], origin_ns: int) -> BrokerException:
    first = entries[0]
    thrown, (name, frames) = _thrown(first), _stack(first)
    return BrokerException(
        id=f"{thrown.simple_name}-{_digits(name, *frames)}",
        exception=name,
        frames=frames,
        count=len(entries),
        nodes=tuple(sorted({entry.node for entry in entries})),
        first_s=round((first.to_ns - origin_ns) / 1e9, 3),
        message=f"{first.message[:MAX_MESSAGE_CHARS]}: {thrown.message[:MAX_MESSAGE_CHARS]}",
        is_programming_error=thrown.is_programming_error,
        only_in_shutdown=all(entry.is_stopping for entry in entries),
    )


def _line_record(entries: Sequence[LogEntry], origin_ns: int) -> BrokerException:
    first = entries[0]
    return BrokerException(
        id=f"ERROR-{_digits(*_statement(first))}",
        exception="",
        frames=(_logger(first),),
        count=len(entries),
        nodes=tuple(sorted({entry.node for entry in entries})),
        first_s=round((first.to_ns - origin_ns) / 1e9, 3),
        message=first.message[:MAX_MESSAGE_CHARS],
    )


def _digits(*parts: str) -> str:
    return hashlib.sha256(" ".join(parts).encode()).hexdigest()[:8]
