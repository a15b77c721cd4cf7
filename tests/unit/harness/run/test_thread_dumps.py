"""Thread dumps, from the JVM's text to the deadlocks that the verifier reads."""

import threading
from dataclasses import replace
from itertools import count
from types import SimpleNamespace

import pytest

from harness.cluster.evidence.thread_dumps import take_dump
from harness.cluster.node import Node
from harness.core.contract import Contract
from harness.core.errors import ClusterBroken
from harness.journals.run_info import ClusterInfo, RunInfo
from harness.journals.threads import THREADS, ThreadDump, WaitingThread
from harness.run import thread_watch
from harness.run.thread_watch import ThreadWatch
from tests.parsed import parse_faults
from tests.spark.run_events import Fault, ns
from verifiers.checks.absences import Absence, of_broker_logs, of_thread_dumps
from verifiers.facts.brokers.deadlocks import read_deadlocks
from verifiers.facts.timeline.clock import BrokerClock
from verifiers.run_folder.folder import RunInput

LOCKS = "java.util.concurrent.locks"
READ_LOCK = f"{LOCKS}.ReentrantReadWriteLock$NonfairSync"


def stack(lock=READ_LOCK, caller="kafka.A.a", park="park"):
    if lock == "java.lang.Object":
        return f"\tat {caller}(A.java:1)\n\t- waiting to lock <0x00000000f1> (a {lock})\n"
    return (
        "\tat jdk.internal.misc.Unsafe.park(java.base@17.0.15/Native Method)\n"
        f"\t- parking to wait for  <0x00000000f2> (a {lock})\n"
        f"\tat {LOCKS}.LockSupport.{park}(java.base@17.0.15/LockSupport.java:211)\n"
        f"\tat {caller}(A.java:1)\n"
    )


def thread(name, **how):
    return (
        f'"{name}" #31 daemon prio=5 os_prio=0 cpu=1.25ms elapsed=9.1s tid=0x7f nid=0x4e waiting\n'
        f"   java.lang.Thread.State: WAITING (parking)\n{stack(**how)}\n"
    )


def deadlock(*chain):
    """Each link of the chain is a thread, the holder of its lock, and its stack."""
    links = (
        f'"{name}":\n  waiting for ownable synchronizer 0xf2, (a {READ_LOCK}),\n'
        f'  which is held by "{holder}"\n\n'
        for name, holder, _ in chain
    )
    stacks = (f'"{name}":\n{frames}' for name, _, frames in chain)
    return (
        f"Found one Java-level deadlock:\n{'=' * 29}\n{''.join(links)}"
        f"Java stack information for the threads listed above:\n{'=' * 51}\n{''.join(stacks)}\n"
    )


def taken(text):
    def ask(*_, **__):
        if isinstance(text, Exception):
            raise text
        return {"pid": 9, "dump": text.strip()}

    node = Node(node_id=1, service="broker-1", container="", port=None)
    return take_dump(node, 1, SimpleNamespace(ask=ask))[0]


def test_only_threads_that_kafka_lets_wait_for_a_lock_are_recorded():
    dump = taken(
        thread("writer")
        + thread("idle", lock=f"{LOCKS}.AbstractQueuedSynchronizer$ConditionObject")
        + thread("latch", lock="java.util.concurrent.CountDownLatch$Sync")
        + thread("timed", park="parkNanos")
        + thread("acceptor", caller="org.eclipse.jetty.Server.accept")
        + thread("monitor", lock="java.lang.Object")
    )

    assert [(each.name, each.number, each.cpu_ms, each.lock) for each in dump.waiting] == [
        ("writer", 31, 1.25, READ_LOCK),
        ("monitor", 31, 1.25, "java.lang.Object"),
    ]
    assert dump.cycle == ()


def test_a_cycle_lacks_the_threads_that_only_wait_for_it_and_needs_no_timeout():
    timed = stack(park="parkNanos")
    lasting = deadlock(("tail", "a", timed), ("a", "b", stack()), ("b", "a", stack()))
    passing = deadlock(("c", "d", stack()), ("d", "c", timed))

    assert [each.name for each in taken(passing + lasting).cycle] == ["a", "b"]


def test_a_failed_dump_says_why():
    assert taken(ClusterBroken("no response")).why == "no response"


# -- the watch -------------------------------------------------------------------------------------

BLOCKED = WaitingThread(name="io", number=3, cpu_ms=1.0, lock=READ_LOCK, frames=("kafka.A.a(A:1)",))


def dump_at(at_s, *waiting, **more):
    times = {"asked_ns": ns(at_s), "answered_ns": ns(at_s)}
    return ThreadDump(node=1, service="broker-1", waiting=waiting, **times, **{"pid": 9, **more})


def finished(path, monkeypatch, dump_of):
    """Finish a watch after one earlier dump. Dumps are 5 s apart, and the last heal was at 0 s."""
    monkeypatch.setattr(thread_watch, "pause", lambda *_: False)
    times_s = count(0, 5)
    watch = ThreadWatch(lambda: [(dump_of(next(times_s)), "text")], path)
    watch._poll()
    watch.healed_s = 0.0
    watch.finish(threading.Event())
    return watch


def test_a_healthy_run_ends_with_one_dump_and_records_nothing_later(tmp_path, monkeypatch):
    watch = finished(tmp_path, monkeypatch, dump_at)
    watch._poll()

    assert (len(THREADS.read(tmp_path)), watch.has_stuck_threads) == (2, False)
    assert not list(tmp_path.glob("cluster/*/threads-*.txt"))


def test_a_blocked_thread_is_watched_until_it_counts_as_deadlocked(tmp_path, monkeypatch):
    watch = finished(tmp_path, monkeypatch, lambda at_s: dump_at(at_s, BLOCKED))

    (row,) = read_deadlocks(run_in(tmp_path))
    assert (row["kind"], row["to_ns"], watch.has_stuck_threads) == ("blocked", ns(50), True)
    assert (tmp_path / row["dump"]).read_text() == "text"


# -- the verifier ----------------------------------------------------------------------------------


def run_in(path, dumps=(), faults=(), **cluster):
    (path / "cluster").mkdir(exist_ok=True)
    THREADS.append(path, dumps)
    journal = parse_faults([line for fault in faults for line in fault.lines(1)])
    info = RunInfo(cluster=ClusterInfo(**cluster))
    return RunInput(path=path, info=info, contract=Contract(), journal=tuple(journal), origin_ns=0)


STILL = [dump_at(at_s, BLOCKED) for at_s in (0, 30, 60)]
WAKING = [
    dump_at(5 * n, replace(BLOCKED, lock="java.lang.Object", cpu_ms=1 + 0.15 * n))
    for n in range(13)
]
"""The JVM regularly wakes the only waiter of a monitor."""
OURS = replace(BLOCKED, frames=("kafkachaos.DerivedState.sample(D:1)",))


@pytest.mark.parametrize(
    ("dumps", "faults", "kinds"),
    [
        (STILL, [], ["blocked"]),
        (
            STILL,
            [
                Fault("stall", 1, 10, (2,), {}),
            ],
            ["blocked"],
        ),
        (STILL, [Fault("stall", 1, 20, (2,), {})], ["unfinished"]),
        ([*STILL, dump_at(65, pid=10)], [Fault("stall", 1, 59, (2,), {})], ["unfinished"]),
        ([*STILL, dump_at(65)], [Fault("stall", 1, 20, (2,), {})], []),
        (STILL[1:], [Fault("stall", 1, 40, (2,), {})], []),
        (WAKING, [], ["blocked"]),
        ([*STILL[:2], dump_at(60, replace(BLOCKED, frames=("kafka.B.b(B:1)",)))], [], []),
        ([*STILL[:2], dump_at(60, replace(BLOCKED, number=4))], [], []),
        (STILL, [Fault("kill", 61, 70, (1,), {})], ["blocked"]),
        (STILL, [Fault("clients", 1, 59, (1,), {"cuts_clients": True})], ["blocked"]),
        ([STILL[0], dump_at(30, pid=None), STILL[2]], [], ["blocked"]),
        ([STILL[0], dump_at(30), STILL[2]], [], []),
        ([*STILL[:2], dump_at(60, replace(BLOCKED, cpu_ms=2.01))], [], []),
        ([*STILL[:2], dump_at(60, BLOCKED, pid=10)], [], []),
        ([dump_at(at_s, replace(BLOCKED, cpu_ms=None)) for at_s in (0, 60)], [], []),
        ([dump_at(5, cycle=(BLOCKED,)), dump_at(9, pid=10)], [Fault("any", 1, 20)], ["cycle"]),
        ([dump_at(5, cycle=(BLOCKED, OURS))], [], ["instrumented"]),
    ],
)
def test_a_deadlock_needs_a_cycle_or_a_long_wait_without_faults(tmp_path, dumps, faults, kinds):
    assert [row["kind"] for row in read_deadlocks(run_in(tmp_path, dumps, faults))] == kinds


FAILED = dump_at(9, pid=None, why="no response")


@pytest.mark.parametrize(
    ("dumps", "cluster", "is_missing"),
    [
        ([], {}, False),
        ([dump_at(5), FAILED], {}, True),
        ([dump_at(5, pid=None)], {}, True),
        ([FAILED, dump_at(15)], {}, None),
        ([FAILED], {"image": "theirs"}, False),
    ],
)
def test_a_built_in_cluster_needs_its_last_dumps(tmp_path, dumps, cluster, is_missing):
    absence = of_thread_dumps(SimpleNamespace(run=run_in(tmp_path, dumps, **cluster)))

    assert (absence and absence.is_missing) is is_missing


def test_a_node_that_ran_needs_its_log_and_its_clock(tmp_path):
    timeline = SimpleNamespace(timeline=SimpleNamespace(clock=BrokerClock()))
    facts = SimpleNamespace(run=run_in(tmp_path, [dump_at(5)]), timeline=timeline)

    assert of_broker_logs(facts) == Absence("the log of node 1 was not saved", is_missing=True)
    (tmp_path / "cluster/broker-1").mkdir()
    (tmp_path / "cluster/broker-1/server.log").touch()
    assert of_broker_logs(facts) == Absence("the brokers' clock was not sampled", is_missing=True)
