"""Exits of the nodes' processes that no fault explains."""

import math
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import chain, pairwise
from pathlib import Path
from typing import Any

from harness.journals.faults import RecordedFault
from harness.journals.processes import PROCESSES, ContainerState
from verifiers.facts.timeline.clock import BrokerClock
from verifiers.facts.timeline.disk_exits import may_exit
from verifiers.run_folder.broker_logs import (
    entries_with,
    logged_ms,
    open_log_bytes,
    rounding_ns,
    utc_offset_of,
)
from verifiers.run_folder.folder import RunInput

DELETED = "deleted"
_SIGNAL = "Terminating process due to signal"
_Row = dict[str, Any]
_BY_A_SIGNAL = 128
_KILL = _BY_A_SIGNAL + 9
_TERMINATED = frozenset({_BY_A_SIGNAL + 1, _BY_A_SIGNAL + 2, _BY_A_SIGNAL + 15})
_ERROR_LINE = re.compile(rb"\[[^\]]+\] (ERROR|FATAL) ")
_ZNODE_EXISTS = re.compile(r"NodeExists|already (?:exists|registered)")
_REGISTRATION_TIMEOUT = re.compile(
    r"unable to register with the controller quorum"
    r"|ZooKeeperClientTimeoutException|ZkTimeoutException"
)
_NO_SPACE = "No space left on device"
_ERROR_WINDOW_S = 30.0
_MAX_ERROR_LENGTH = 300


def read_processes(run: RunInput, clock: BrokerClock) -> list[_Row]:
    document = PROCESSES.read(run.path)
    if document is None:
        return []
    # Each entry explains one exit.
    stops = [(node, fault) for fault in run.decided_faults for node in _stopped_by(fault)]
    failed_disks = [
        (node, fault)
        for fault in run.decided_faults
        if fault.traits.fails_disk
        for node in affected_by(fault)
    ]
    restarts = [*stops, *failed_disks] if run.info.cluster.uses_zookeeper else []
    rows: list[_Row] = []
    for node in document.nodes:
        number = node.node
        known = {"topic": "", "node": number, "service": node.service}
        log = run.path / "cluster" / node.service / "server.log"
        rows.append({**known, "kind": None})
        for end in sorted(node.exits, key=lambda end: end.from_ns):
            span = {"from_ns": end.from_ns, "to_ns": end.to_ns}
            if span["to_ns"] < run.origin_ns or _is_explained(stops, number, **span):
                continue
            started_ns = max((e.to_ns for e in node.exits if e.from_ns < end.from_ns), default=0)
            own, status = _errors_before(log, clock, **span, since_ns=started_ns), end.status
            if _is_due_to_disk(run, failed_disks, number, status, own, span):
                continue
            is_planned = _failed_dirs(failed_disks, number, span) > 0
            # Of the errors of earlier processes, only a disk that is still full can be the reason.
            healed_ns = _disk_healed_ns(run, number, before_ns=end.from_ns)
            earlier = [] if is_planned else _errors_before(log, clock, **span, since_ns=healed_ns)
            errors = [*(each for each in earlier if _NO_SPACE in each[1]), *own]
            last_error = _worst(errors)
            # Kafka 2.8 logs this error after the one that has the reason.
            reason = _worst([each for each in errors if not each[1].startswith("Exiting Kafka. ")])
            if status == 1 and _is_early_restart(restarts, number, reason or last_error, **span):
                continue
            # A search kills a broker that hangs while it exits (KAFKA-4039).
            was_exiting = status == _KILL and any(level == "FATAL" for level, _ in own)
            # `no-space` is for a disk that filled up by accident.
            kind = _kind(1 if was_exiting else status, None if is_planned else last_error)
            if kind == "exited" and (line := _registration_timeout(own)):
                kind, last_error = "registration-timeout", line
            # Strimzi's `tini -e 143` hides the signal, for example that of a liveness probe.
            is_hidden = status == 0 and _was_signalled(log, clock, started_ns, end.to_ns)
            kind = DELETED if end.is_deleted else "terminated" if is_hidden else kind
            rows.append({**known, **span, "kind": kind, "status": status, "said": last_error})
        container = node.container
        entire_run = {**known, "from_ns": run.origin_ns, "to_ns": document.asked_ns}
        if container is None or (container.running and node.why):
            rows.append({**entire_run, "kind": "unasked", "said": node.why})
        elif not container.running:
            status, last_error = container.exit_code, _of_container(container)
            rows.append({**entire_run, "kind": "container", "status": status, "said": last_error})
    return rows


def _stopped_by(fault: RecordedFault) -> Iterable[int]:
    """Return a node id for each process that a fault may have ended."""
    if "process_state" in fault.details("inject"):
        # A pause ends no process. A liveness probe that kills it has made another experiment.
        return ()
    if not fault.traits.hits_code:
        # disk_full(restart=on) records a kill, besides the exit that the disk explains.
        has_killed = fault.traits.stops_process or "process_before" in fault.details("inject")
        again = fault.details("inject").get("restarted", fault.victims)
        return [*fault.victims, *(again if fault.traits.stops_twice else ())] if has_killed else ()
    if fault.is_healed:
        # An exit after an I/O error is not listed, because only some are permitted.
        return [int(node) for node in fault.details("heal").get("ended", ())]
    # Without evidence, allow for a kill before log recovery and for the failpoint itself.
    return [*fault.victims] * 2 if fault.traits.stops_process else ()


def affected_by(fault: RecordedFault) -> Iterable[int]:
    """Return a fault's victims, without those on which its failpoint was never reached."""
    if fault.traits.hits_code and fault.is_healed:
        return {hit.node for hit in fault.hits}
    return fault.victims


def _is_early_restart(
    restarts: list[tuple[int, RecordedFault]],
    node: int,
    last_error: str | None,
    from_ns: int,
    to_ns: int,
) -> bool:
    """Return whether a restarted broker exited because its old znode still existed.

    The ZooKeeper session of the killed process lasts until its timeout.
    """
    is_restarted = any(
        victim == node and fault.decided_ns <= from_ns and to_ns <= fault.end_ns
        for victim, fault in restarts
    )
    return is_restarted and (last_error is None or _ZNODE_EXISTS.search(last_error) is not None)


def _is_explained(
    stops: list[tuple[int, RecordedFault]], node: int, from_ns: int, to_ns: int
) -> bool:
    """Return whether a fault explains an exit, and if so remove it from `stops`."""
    for stop in stops:
        victim, fault = stop
        if victim == node and fault.decided_ns <= to_ns and from_ns <= fault.end_ns:
            stops.remove(stop)
            return True
    return False


def _is_due_to_disk(
    run: RunInput,
    failed_disks: list[tuple[int, RecordedFault]],
    node: int,
    status: int,
    errors: Sequence[tuple[str, str]],
    span: Mapping[str, int],
) -> bool:
    """Return whether a failed disk explains an exit, and if so remove its fault from the list.

    Either the node could not continue, or the heal killed it to bring the directory online.
    """
    failed_dirs = _failed_dirs(failed_disks, node, span)
    is_possible = status == _KILL or (
        status < _BY_A_SIGNAL
        and may_exit(run, node, failed_dirs=failed_dirs, errors=(line for _, line in errors))
    )
    return is_possible and _is_explained(failed_disks, node, **span)


def _failed_dirs(
    failed_disks: Sequence[tuple[int, RecordedFault]], node: int, span: Mapping[str, int]
) -> int:
    return sum(
        victim == node and fault.decided_ns <= span["to_ns"] and span["from_ns"] <= fault.end_ns
        for victim, fault in failed_disks
    )


def _disk_healed_ns(run: RunInput, node: int, *, before_ns: int) -> float:
    """Return the end of the last disk fault on a node that ended before the given time."""
    ends_ns = (
        fault.end_ns
        for fault in run.decided_faults
        if fault.traits.fails_disk and node in affected_by(fault) and fault.end_ns < before_ns
    )
    return max(ends_ns, default=-math.inf)


def _kind(status: int, last_error: str | None) -> str:
    if status == _KILL:
        return "killed"
    if status in _TERMINATED:
        return "terminated"
    if last_error is not None and _NO_SPACE in last_error:
        return "no-space"
    return "crashed" if status > _BY_A_SIGNAL else "exited"


def _was_signalled(log: Path, clock: BrokerClock, since_ns: int, to_ns: int) -> bool:
    lines = entries_with(_SIGNAL, log) if log.is_file() else ()
    spans = (clock.span_ns(logged_ms(line, utc_offset_of(log)) or 0) for line in lines)
    return any(at and since_ns < at[1] and at[0] <= to_ns + rounding_ns(log) for at in spans)


def _registration_timeout(errors: Sequence[tuple[str, str]]) -> str | None:
    return next((line for _, line in errors if _REGISTRATION_TIMEOUT.search(line)), None)


def _of_container(state: ContainerState) -> str:
    words = [f"its container exited at {state.finished_at}"]
    words += ["out of memory"] if state.oom_killed else []
    words += [state.error] if state.error else []
    return ", ".join(words)


def _errors_before(
    log: Path, clock: BrokerClock, from_ns: int, to_ns: int, since_ns: float
) -> list[tuple[str, str]]:
    """Return the level and text of the errors that a node logged in its last 30 s."""
    if not log.is_file():
        return []
    since_ns = max(since_ns, from_ns - _ERROR_WINDOW_S * 1e9)
    to_ns += rounding_ns(log)
    timed = ((level, clock.span_ns(at_ms), line) for level, at_ms, line in _logged_errors(log))
    return [
        (level, line)
        for level, at_ns, line in timed
        if at_ns and at_ns[1] >= since_ns and at_ns[0] <= to_ns
    ]


def _worst(errors: Sequence[tuple[str, str]]) -> str | None:
    """Return the most severe, then the latest, error."""
    ranked = sorted(errors, key=lambda error: (_NO_SPACE in error[1], error[0] == "FATAL"))
    return ranked[-1][1] if ranked else None


def _logged_errors(log: Path) -> Iterator[tuple[str, int, str]]:
    """Yield the level, time (ms since the epoch) and text of each error, with its exception."""
    utc_offset_ms = utc_offset_of(log)
    with open_log_bytes(log) as content:
        for line, following in pairwise(chain(content, [b"["])):
            error = _ERROR_LINE.match(line)
            if error and (at_ms := logged_ms(_text(line), utc_offset_ms)) is not None:
                follows = "" if following.startswith(b"[") else f" {_text(following)}"
                text = _text(line[error.end() :]) + follows
                yield error[1].decode(), at_ms, text[:_MAX_ERROR_LENGTH]


def _text(line: bytes) -> str:
    return line.decode(errors="replace").strip()
