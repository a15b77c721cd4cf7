"""Background work runs only on idle time, and leaves the environment of others alone."""

import os
from itertools import count

from harness.host import idle_time
from harness.host.cores import usable_cores
from harness.host.environment import overridden, users_environment
from harness.host.idle_time import IdleTime


def pauses_before_a_step(monkeypatch, idle_s, *, free_after=50):
    pauses = count(1)
    monkeypatch.setattr(idle_time, "pause", lambda *_: next(pauses) >= free_after)
    with IdleTime(idle_s).step():
        return next(pauses) - 1


def test_work_waits_on_a_busy_machine_until_it_is_freed(monkeypatch):
    assert pauses_before_a_step(monkeypatch, lambda: 7.0) == 50


def test_work_does_not_wait_on_an_idle_machine(monkeypatch):
    assert pauses_before_a_step(monkeypatch, count().__next__) == 0


def test_a_program_gets_no_variable_that_was_set_for_spark(monkeypatch):
    monkeypatch.setenv("JAVA_HOME", "/the/users")
    before = dict(os.environ)

    with overridden({"JAVA_HOME": "/sparks", "ONLY_FOR_SPARK": "1"}):
        assert os.environ["JAVA_HOME"] == "/sparks"
        assert users_environment() == before

    assert dict(os.environ) == before


def test_a_containers_quota_limits_its_cores(tmp_path):
    (quota := tmp_path / "cpu.max").write_text("50000 100000\n")
    assert usable_cores(quota) == 0.5
    quota.write_text("max 100000\n")
    assert usable_cores(quota) >= 1
