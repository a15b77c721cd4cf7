"""Injected failures of nodes: deadlocks, dead threads, failed loads and directories, no leader."""

from dataclasses import replace

from harness.journals.processes import PROCESSES
from harness.journals.quorum import QUORUM
from harness.journals.run_dir import RunDir
from harness.journals.samples import SAMPLES, ClockSample, samples_of
from harness.journals.threads import THREADS, ThreadDump, WaitingThread
from verifiers.facts.brokers.leaderless import LEADERLESS_S
from verifiers.run_folder.broker_logs import broker_logs, in_utc, utc_offset_of
from verifiers.self_test.injection import InjectedChange, injected, injection
from verifiers.self_test.run_contents import AnomalyRow, NotInjectable, first_of
from verifiers.self_test.run_copy import RunCopy

_STARTED = "INFO Registered signal handlers for TERM, INT, HUP (kafka.SelfTest)"
_TRACE = "\njava.lang.IllegalStateException: injected\n\tat kafka.SelfTest.run(SelfTest.scala:1)"


@injection("deadlock")
def lock_cycle(copy: RunCopy) -> InjectedChange:
    """Add a thread dump in which the JVM has found a cycle."""
    node, at_ns = _some_node(copy), copy.contents.after_ns
    cycle = tuple(WaitingThread(name=name, lock="java.lang.Object", frames=()) for name in "ab")
    dump = ThreadDump(node=node, service="", asked_ns=at_ns, answered_ns=at_ns, pid=1, cycle=cycle)
    if not (copy.path / THREADS.name).exists():
        copy.write(THREADS.name, b"")
    copy.add_lines(THREADS, [dump])
    return injected(
        f"two threads of node {node} waited for each other",
        AnomalyRow(anomaly="deadlock", kind="cycle", detail={"node": str(node), "threads": "a, b"}),
    )


@injection("dead-thread")
def stopped_fetcher(copy: RunCopy) -> InjectedChange:
    line = f"ERROR [fetcher-0]: Error due to (kafka.server.ReplicaFetcherThread){_TRACE}"
    return _log_failure(copy, line, "dead-thread", "stopped", thread="fetcher-0")


@injection("coordinator-load-failed")
def failed_load(copy: RunCopy) -> InjectedChange:
    line = f"ERROR Error loading offsets from __consumer_offsets-0 (kafka.SelfTest){_TRACE}"
    return _log_failure(copy, line, "coordinator-load-failed", "group", log="__consumer_offsets-0")


@injection("log-dir-offline")
def offline_directory(copy: RunCopy) -> InjectedChange:
    line = "WARN Stopping serving replicas in dir /injected (kafka.server.ReplicaManager)"
    return _log_failure(copy, line, "log-dir-offline", "failed", directory="/injected")


@injection("quorum-leaderless")
def endless_election(copy: RunCopy) -> InjectedChange:
    """Let every voter become a candidate, long before the run ends."""
    quorum, processes = QUORUM.read(copy.path), PROCESSES.read(copy.path)
    if quorum is None or processes is None:
        raise NotInjectable("the run does not record the voters and their processes")
    faults = copy.contents.run.decided_faults
    if not all(f.is_healed for f in faults) or not all(n.container for n in processes.nodes):
        raise NotInjectable("a fault is active at the end, or a node's state is unknown")
    for voter in quorum.voters:
        _log(copy, voter.node, "INFO Completed transition to CandidateState(epoch=1) (kafka.Raft)")
    ended_ns = copy.contents.after_ns + round(10 * LEADERLESS_S * 1e9)
    copy.edit_record(PROCESSES, lambda old: replace(old, asked_ns=ended_ns))
    return injected(
        f"the voters elected no leader for {10 * LEADERLESS_S:g} s",
        AnomalyRow(anomaly="quorum-leaderless", detail={"was_elected": "false"}),
    )


def _log_failure(
    copy: RunCopy, line: str, anomaly: str, kind: str, **detail: str
) -> InjectedChange:
    node = _some_node(copy)
    _log(copy, node, line)
    return injected(
        f'node {node} logged "{line.partition(" (")[0]}"',
        AnomalyRow(anomaly=anomaly, kind=kind, detail={"node": str(node), **detail}),
    )


def _some_node(copy: RunCopy) -> int:
    return first_of(dict(broker_logs(RunDir(copy.contents.path))), "the run has no broker log")


def _log(copy: RunCopy, node: int, line: str) -> None:
    """Append an entry to a node's log, as a running node would after everything else in the run."""
    contents = copy.contents
    log = dict(broker_logs(RunDir(contents.path))).get(node)
    samples = samples_of(ClockSample, SAMPLES.read(contents.path))
    if log is None or not samples:
        raise NotInjectable(f"the run lacks the log or the clock of node {node}")
    at_ms = (samples[-1].host_ns + contents.after_ns - samples[-1].asked_ns) // 1_000_000
    stamp = in_utc(at_ms + utc_offset_of(log))
    added = f"\n[{stamp}] {_STARTED}\n[{stamp}] {line}\n"
    copy.edit_bytes(contents.name_within(log), lambda old: old + added.encode())
