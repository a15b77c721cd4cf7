"""Waits longer than 10 s are reported, in every phase of a run."""

import queue
import threading
from types import SimpleNamespace

import pytest

from harness.core import wait
from harness.core.errors import WaitTimeout
from harness.core.support.progress import Progress
from harness.core.wait import LongWaits, report_long_waits, wait_until, waiting_for
from harness.journals.run_dir import RunDir
from harness.run.context import Phases
from verifiers.verdict import job


@pytest.fixture(autouse=True)
def clock(monkeypatch):
    clock = SimpleNamespace(now_s=0.0)
    monkeypatch.setattr(wait, "time", SimpleNamespace(monotonic=lambda: clock.now_s))
    monkeypatch.setattr(wait, "_waits", [])
    return clock


def test_a_wait_is_reported_after_10_s_and_then_every_20_s():
    long_waits = LongWaits()
    with waiting_for("a leader", timeout_s=1200):
        reported = {at_s: long_waits.messages(at_s) for at_s in range(60)}
    assert {at_s: lines for at_s, lines in reported.items() if lines} == {
        at_s: [f"waiting for a leader ({at_s} s so far, timeout 1,200 s)"] for at_s in (10, 30, 50)
    }
    assert long_waits.messages(100) == []


def test_only_the_innermost_long_wait_of_a_thread_is_reported(clock):
    long_waits = LongWaits()
    with waiting_for("the cluster"):
        with waiting_for("broker 1"):
            assert long_waits.messages(10) == ["waiting for broker 1 (10 s so far)"]
        assert long_waits.messages(11) == []
        clock.now_s = 25
        with waiting_for("broker 2"):
            assert long_waits.messages(30) == ["waiting for the cluster (30 s so far)"]


def test_a_wait_that_timed_out_is_no_longer_reported():
    with pytest.raises(WaitTimeout):
        wait_until(lambda: False, timeout_s=0, what="nothing")
    assert LongWaits().messages(100) == []


def test_wait_until_is_reported_while_its_condition_blocks(clock, monkeypatch):
    monkeypatch.setattr(wait, "_CHECK_EVERY_S", 0.001)
    messages = queue.Queue()

    def blocks_until_reported():
        clock.now_s = 12
        return messages.get(timeout=60)

    with report_long_waits(messages.put):
        message = wait_until(blocks_until_reported, timeout_s=90, what="a full ISR")
    assert message == "waiting for a full ISR (12 s so far, timeout 90 s)"
    assert "long waits" not in [thread.name for thread in threading.enumerate()]


@pytest.mark.parametrize(
    ("name", "what"),
    [
        ("start", "the cluster to start"),
        ("steady", "the clients to start"),
        ("heal", "all faults to be healed"),
        ("recover", "the cluster to recover and the clients to finish"),
        ("final", "the final read"),
        ("stop", "logs to be collected and the cluster to be released"),
    ],
)
def test_a_long_phase_is_reported_whatever_it_blocks_on(tmp_path, name, what):
    phase = Phases(RunDir.create(tmp_path, scenario="mixed", seed=1), Progress())
    with phase(name):
        assert LongWaits().messages(10) == [f"waiting for {what} (10 s so far)"]


def test_a_long_verification_is_reported(tmp_path, monkeypatch):
    messages = []

    def load_run(*_):
        messages.extend(LongWaits().messages(10))
        raise WaitTimeout("Stop before Spark starts.")

    monkeypatch.setattr(job, "load_run", load_run)
    job.verify_all([tmp_path])
    assert messages == ["waiting for Spark to verify the history (10 s so far)"]
