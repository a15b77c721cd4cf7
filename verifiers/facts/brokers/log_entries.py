"""The entries of the nodes' logs that have an exception or a change of state, with their times."""

import re
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from harness.journals.run_dir import RunDir
from verifiers.facts.brokers.traces import Thrown, named_in, parse_trace
from verifiers.facts.timeline.clock import BrokerClock
from verifiers.run_folder.broker_logs import broker_logs, logged_ms, utc_offset_of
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
_STARTS = re.compile(r"\b[Ss]tarting(?: controller| broker)? \(kafka\.server\.\w*Server\)")
_STOPS = re.compile(r"(?:\bshutting down|SHUTTING_DOWN) \(kafka\.server\.\w*Server\)")


@dataclass(frozen=True, slots=True, kw_only=True)
class LogEntry:
    """One entry, which was logged between `from_ns` and `to_ns` on the harness's clock.

    Attributes:
        message: its first line after the level. It ends with the logger's name in parentheses.
        trace: its exception, followed by the causes.
        is_stopping: the node's process had begun to shut down.
    """

    node: int
    from_ns: int
    to_ns: int
    message: str
    trace: tuple[Thrown, ...] = ()
    is_stopping: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class NodeLogs:
    """The `nodes` whose logs are in Kafka's default layout, and their entries in log order.

    A shared cluster's logs also have the entries of earlier runs, which end before the load.
    """

    nodes: frozenset[int] = frozenset()
    entries: Sequence[LogEntry] = ()


def read_node_logs(run: RunInput, clock: BrokerClock) -> NodeLogs:
    nodes, entries = set(), []
    for node, log in broker_logs(RunDir(run.path)):
        with log.open(encoding="utf-8", errors="replace") as lines:
            if any(map(_HEAD.match, lines)):
                nodes.add(node)
        entries += _entries(node, log, clock.of_nodes((node,)), run.origin_ns)
    return NodeLogs(nodes=frozenset(nodes), entries=entries)


def _entries(node: int, log: Path, clock: BrokerClock, origin_ns: int) -> list[LogEntry]:
    utc_offset_ms = utc_offset_of(log)
    entries: list[LogEntry] = []
    stage, previous = _RUNNING, ""
    with log.open(encoding="utf-8", errors="replace") as lines:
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
                        node=node, from_ns=span_ns[0], to_ns=span_ns[1], trace=trace,
                        message=line[head.end() :].rstrip(), is_stopping=is_stopping,
                    )
                )  # fmt: skip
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
