"""The agent dumps only a JVM that can respond, and a JVM that a fault ends is no error."""

from dataclasses import replace

import pytest

from fault_agent import AgentError, attach, thread_dumps
from fault_agent.processes import Process

JVM = Process(pid=11, start_ticks=1, state="S", parent=10, command="java")
FROZEN = replace(JVM, state="T")


def dump(monkeypatch, *jvms, is_initialised=True):
    """The JVM is `jvms[0]` at first. If there is a second, the attach command fails."""

    def command(*_):
        if jvms[1:]:
            raise AgentError("closed")
        return "text"

    states = iter(jvms)
    monkeypatch.setattr(thread_dumps, "jvm_of", lambda _: next(states))
    monkeypatch.setattr(attach, "is_initialised", lambda _: is_initialised)
    monkeypatch.setattr(attach, "command", command)
    return thread_dumps.thread_dump(10)


def test_only_a_running_and_initialised_jvm_is_dumped(monkeypatch):
    assert dump(monkeypatch, JVM) == {"pid": 11, "dump": "text"}
    assert dump(monkeypatch, JVM, is_initialised=False)["pid"] is None
    for jvms in ([None], [FROZEN], [JVM, None], [JVM, FROZEN], [JVM, replace(JVM, pid=12)]):
        assert dump(monkeypatch, *jvms)["pid"] is None


def test_a_running_jvm_that_does_not_respond_is_an_error(monkeypatch):
    with pytest.raises(AgentError, match="closed"):
        dump(monkeypatch, JVM, JVM)
