"""The fault agent's failpoint commands and leases, with files in place of a JVM."""

import shutil
import socket

import pytest

from fault_agent import AgentError, attach, failpoints, leases, processes, watch
from fault_agent.leases import Leases
from tests.unit.compose.test_agent_program import _add_process

LEASE = {"id": "1", "limit_s": 30}
SITES = ({"class": "a.B", "method": "c"},)
DUMP = """Full thread dump

"handler-0 [kafka-chaos-failpoint-one]" #50 daemon
   java.lang.Thread.State: WAITING (parking)
\tat kafkachaos.Failpoint.stall(Failpoint.java:154)
\tat org.jboss.byteman.rule.Rule.execute(Rule.java:789)
\tat kafka.cluster.Partition.makeLeader(Partition.scala:7)

"handler-1" #51 daemon
\tat org.jboss.byteman.rule.Rule.execute(Rule.java:789)
\tat kafka.log.Log.append(Log.scala:9)
"""


@pytest.fixture
def done(tmp_path, monkeypatch):
    """Set up a container with a JVM, and return the list of signals and starts."""
    proc, done = tmp_path / "proc", []
    proc.mkdir()
    _add_process(proc, 10, 1, "supervisor")
    _add_process(proc, 11, 10, "java", "java kafka.Kafka")
    (proc / "10/root/tmp").mkdir(parents=True)
    monkeypatch.setattr(processes, "PROC", proc)
    monkeypatch.setattr(leases, "FOLDER", tmp_path / "run")
    monkeypatch.setattr(attach, "copy_jar", lambda *_: "")
    monkeypatch.setattr(attach, "load", lambda *_: "")
    monkeypatch.setattr(failpoints, "send", lambda _, signal: done.append(signal))
    monkeypatch.setattr(failpoints, "start_jvm", lambda _: done.append("start") or True)
    return done


@pytest.fixture
def folder(tmp_path, done):
    return tmp_path / "proc/10/root/tmp/kafka-chaos-failpoint-one"


def arm(action, **changes):
    failpoints.failpoint_arm(
        10, LEASE, **{"name": "one", "action": action, "sites": SITES, **changes}
    )


def hit(folder):
    (folder / "hit").write_text("7\norders-0\nhandler-0")


def test_a_hit_is_reported_with_its_time_partition_and_thread(folder):
    arm("pause", skip=4)
    assert (folder / "armed").read_text().splitlines()[2:] == [
        "skip=4",
        "0.class=a.B",
        "0.method=c",
    ]
    assert failpoints.failpoint_hit(10, "one")["hit"] is None

    hit(folder)

    expected = {"at_ns": 7, "partition": "orders-0", "thread": "handler-0"}
    assert failpoints.failpoint_hit(10, "one")["hit"] == expected


@pytest.mark.parametrize("action", ["crash", "pause", "io_error"])
def test_an_expired_lease_disarms_a_point_and_leaves_the_broker_alone(folder, done, action):
    arm(action)

    watch.heal_lease(Leases(), "1")

    assert [path.name for path in folder.iterdir()] == ["hit"]
    assert failpoints.failpoint_hit(10, "one")["hit"] is None
    assert (done, Leases().all()) == ([], [])


@pytest.mark.parametrize(
    ("action", "has_exited", "is_shutdown", "expected"),
    [
        ("pause", False, False, []),
        ("crash", True, False, ["start"]),
        ("io_error", False, False, ["SIGKILL", "start"]),
        ("crash", True, True, []),
    ],
)
def test_an_expired_lease_undoes_a_hit(
    tmp_path, folder, done, action, has_exited, is_shutdown, expected
):
    arm(action)
    hit(folder)
    if has_exited:
        shutil.rmtree(tmp_path / "proc/11")

    watch.heal_lease(Leases(), "1", is_shutdown=is_shutdown)

    assert not (folder / "armed").exists()
    assert done == expected


@pytest.mark.parametrize("is_hit", [False, True])
def test_after_disarming_the_lease_still_restarts_a_crashed_broker(folder, is_hit):
    arm("crash")
    if is_hit:
        hit(folder)

    failpoints.failpoint_disarm(10, LEASE)

    assert [a.kind for lease in Leases().all() for a in lease.actions] == ["start"] * is_hit


@pytest.mark.parametrize(
    "changes",
    [{"name": "../x"}, {"sites": ()}, {"sites": ({"class": "a.B\n0.method=c"},)}],
    ids=["name", "no site", "line break"],
)
def test_bad_arguments_change_nothing(folder, changes):
    with pytest.raises(AgentError):
        arm("crash", **changes)

    assert (list(folder.parent.iterdir()), Leases().all()) == ([], [])


def test_only_the_failpoint_s_own_thread_counts_as_stalled():
    assert failpoints.stalled_frames(DUMP, "one") == [
        "kafka.cluster.Partition.makeLeader(Partition.scala:7)"
    ]
    assert failpoints.stalled_frames(DUMP, "two") == []


def test_a_silent_jvm_is_not_reported_as_a_closed_connection(tmp_path, done, monkeypatch):
    monkeypatch.chdir(tmp_path)  # the path of a Unix socket must be short
    monkeypatch.setattr(attach, "_listening_socket", lambda _: "jvm")
    monkeypatch.setattr(attach, "COMMAND_S", 0.05)

    with socket.socket(socket.AF_UNIX) as jvm:
        jvm.bind("jvm")
        jvm.listen()
        with pytest.raises(AgentError, match=r"The JVM 11 did not respond within 0\.05 s"):
            attach.command(processes.require_jvm(10), "threaddump")
