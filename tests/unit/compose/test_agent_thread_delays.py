"""The fault agent's commands for thread delays, with files in place of a JVM."""

import shutil

import pytest

from fault_agent import attach, failpoints, thread_delays
from tests.unit.compose.test_agent_failpoints import LEASE, done, folder  # noqa: F401 (fixtures)
from tests.unit.compose.test_agent_program import _add_process


@pytest.fixture
def armed(folder, monkeypatch):  # noqa: F811
    monkeypatch.setattr(thread_delays.subprocess, "Popen", lambda *_, **__: None)
    monkeypatch.setattr(thread_delays, "pid_inside", lambda pid: pid)
    thread_delays.delay_threads(
        10, LEASE, name="one", classes="Log", class_count=1, longest_ms=5, seed=0
    )
    return folder


@pytest.mark.parametrize("state", ["active", "ended"])
def test_a_killed_jvm_adds_its_hits_and_is_not_active(armed, state):
    (armed / "delays-9").write_text("active 1000000000\nLog.a:1:lock 2\nLog.b:2:file 0\n")
    (armed / "delays-11").write_text(f"{state} 500000000\nLog.a:1:lock 3\n")

    report = thread_delays.thread_delays(10, "one")

    assert (report["hits"], report["delayed_s"], report["jvms"]) == ({"Log.a:1:lock": 5}, 1.5, 2)
    assert report["state"] == state


def test_each_jvm_is_attached_until_the_delays_are_disarmed(armed, tmp_path, monkeypatch):
    attached = []

    def load(jvm, *_):
        attached.append(jvm.pid)
        if jvm.pid == 11:
            shutil.rmtree(tmp_path / "proc/11")
            _add_process(tmp_path / "proc", 12, 10, "java", "java kafka.Kafka")
        else:
            failpoints.failpoint_disarm(10, LEASE)

    monkeypatch.setattr(attach, "load", load)
    monkeypatch.setattr(attach, "await_initialised", lambda _: None)
    monkeypatch.setattr(thread_delays, "_POLL_S", 0)

    thread_delays.attach_while_armed(10, "one")

    assert attached == [11, 12]
