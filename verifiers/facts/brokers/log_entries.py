"""The entries of the nodes' logs that have an exception or a change of state, with their times."""

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path

from harness.journals.faults import RecordedFault
from harness.journals.run_dir import RunDir
from verifiers.facts.brokers.traces import Thrown, named_in, parse_trace
from verifiers.facts.timeline.clock import BrokerClock
from verifiers.run_folder.broker_logs import (
    broker_logs,
    logged_ms,
    open_log,
    rounding_ns,
    utc_offset_of,
)
from verifiers.run_folder.folder import RunInput

TRANSITION = "Completed transition to "
"""QuorumState logs this for each change of a node's role in the KRaft quorum."""
OFFLINE_DIRECTORY = "Stopping serving replicas in dir "
"""ReplicaManager logs this for a failed log directory (KIP-112)."""
TXN_COORDINATOR = " as the txn coordinator for partition "
"""TransactionCoordinator logs this when it is elected and when it resigns."""
INVALID_END_TXN = ", but received transaction marker result"
"""It logs this when it responds to EndTxn with INVALID_TXN_STATE."""

_KEPT = (TRANSITION, OFFLINE_DIRECTORY, TXN_COORDINATOR, INVALID_END_TXN)
_HEAD = re.compile(r"\[\d{4}-[^\]]+\] ([A-Z]+) +")
_TO_THE_SECOND = slice(len("["), len("[2000-01-01 00:00:00"))
_RUNNING, _STOPPING, _SIGNALLED = range(3)
_NEW_PROCESS = re.compile(r"Registered (?:signal handlers|.*Log4jController)")
_SIGNAL = "Terminating process due to signal"
_SERVER = r"\((?:kafka\.server\.)?\w*Server\)"
"""Strimzi's layout has the loggers' names without their packages."""
_STARTS = re.compile(rf"\b[Ss]tarting(?: controller| broker)? {_SERVER}")
_STOPS = re.compile(rf"(?:\bshutting down|SHUTTING_DOWN) {_SERVER}")
_OTHER_HEAD = re.compile(r"(?=\S).*\b(?:INFO|WARN(?:ING)?|ERROR)\b")


@dataclass(frozen=True, slots=True, kw_only=True)
class LogEntry:
    """One entry, which was logged between `from_ns` and `to_ns` on the harness's clock.

    Attributes:
        message: its first line after the level. It ends with the logger's name in parentheses.
        trace: its exception, followed by the causes.
        is_stopping: the node's process had begun to shut down.
        is_error: its level is ERROR.
    """

    node: int
    from_ns: int
    to_ns: int
    message: str
    trace: tuple[Thrown, ...] = ()
    is_stopping: bool = False
    is_error: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class NodeLogs:
    """The `nodes` whose logs have a known layout, and their entries in log order.

    A shared cluster's logs also have the entries of earlier runs, which end before the load.
    `unreadable` has the number of lines of each log in another layout, by node.
    """

    nodes: frozenset[int] = frozenset()
    entries: Sequence[LogEntry] = ()
    unreadable: Mapping[int, int] = field(default_factory=dict)


def read_node_logs(run: RunInput, clock: BrokerClock) -> NodeLogs:
    nodes, entries, unreadable = set(), [], {}
    for node, log in broker_logs(RunDir(run.path)):
        if lines := _lines_in_unknown_layout(log):
            unreadable[node] = lines
        elif log.stat().st_size:
            nodes.add(node)
        own = _entries(node, log, clock.of_nodes((node,)), run.origin_ns)
        entries += _with_unlogged_stops(own, [f for f in run.decided_faults if node in f.victims])
    return NodeLogs(nodes=frozenset(nodes), entries=entries, unreadable=unreadable)


def _lines_in_unknown_layout(log: Path) -> int:
    """Return the length of a log if most of its entries cannot be read; otherwise 0.

    A container's output also has lines of its start scripts, in any layout.
    """
    count = known = unknown = 0
    with open_log(log) as lines:
        for line in lines:
            count += 1
            if _HEAD.match(line):
                known += 1
            elif _OTHER_HEAD.match(line):
                unknown += 1
    return count if unknown > known or not known else 0


def _with_unlogged_stops(
    entries: list[LogEntry], faults: Sequence[RecordedFault]
) -> list[LogEntry]:
    """Take a controlled shutdown from its fault if the log lacks it, as at the level WARN."""
    for fault in faults:
        if not entries or fault.traits.ends_lead_by != "shutdown":
            continue
        until_ns = fault.started_ns(entries[0].node) or fault.end_ns
        during = {e for e in entries if fault.decided_ns <= e.to_ns and e.from_ns <= until_ns}
        if not any(entry.is_stopping for entry in during):
            entries = [replace(e, is_stopping=True) if e in during else e for e in entries]
    return entries


def _entries(node: int, log: Path, clock: BrokerClock, origin_ns: int) -> list[LogEntry]:
    utc_offset_ms, rounded_ns = utc_offset_of(log), rounding_ns(log)
    entries: list[LogEntry] = []
    stage, previous = _RUNNING, ""
    with open_log(log) as lines:
        for head, following in _split(lines):
            line, was_stopping = head.string, stage != _RUNNING
            stage = _stage_after(line, stage)
            is_stopping = stage != _RUNNING
            trace = parse_trace(following) if following else ()
            trace = trace or (named_in(line) if head[1] == "ERROR" else ())
            is_kept = bool(trace) or head[1] == "ERROR" or is_stopping > was_stopping
            is_kept = is_kept or any(text in line for text in _KEPT)
            goes_back, previous = line[_TO_THE_SECOND] < previous, line[_TO_THE_SECOND]
            at_ms = logged_ms(line, utc_offset_ms) if is_kept or goes_back else None
            if at_ms is None or (span_ns := clock.span_ns(at_ms)) is None:
                continue
            if goes_back and span_ns[1] < origin_ns:
                # An earlier run had set the clock forward, so its lines may seem to be of this run.
                entries = [_not_after(each, span_ns[1]) for each in entries]
            if is_kept:
                entries.append(
                    LogEntry(
                        node=node,
                        from_ns=span_ns[0] - rounded_ns,
                        to_ns=span_ns[1],
                        trace=trace,
                        message=line[head.end() :].rstrip(),
                        is_stopping=is_stopping,
                        is_error=head[1] == "ERROR",
                    )
                )
    return entries


def _stage_after(line: str, stage: int) -> int:
    if "Registered " in line and _NEW_PROCESS.search(line):
        return _RUNNING
    # A process that is signalled while it starts goes on to log that its servers are starting.
    if stage == _SIGNALLED or _SIGNAL in line:
        return _SIGNALLED
    if "Server)" not in line:
        return stage
    return _STOPPING if _STOPS.search(line) else _RUNNING if _STARTS.search(line) else stage


def _split(lines: Iterable[str]) -> Iterator[tuple[re.Match[str], list[str]]]:
    """Yield the match of each entry's first line, and its other lines."""
    head, following = None, list[str]()
    for line in lines:
        if next_head := _HEAD.match(line):
            if head:
                yield head, following
            head, following = next_head, []
        else:
            following.append(line)
    if head:
        yield head, following


def _not_after(entry: LogEntry, at_ns: int) -> LogEntry:
    if entry.to_ns <= at_ns:
        return entry
    return replace(entry, from_ns=min(entry.from_ns, at_ns), to_ns=at_ns)
