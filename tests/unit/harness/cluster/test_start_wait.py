"""A start waits for as long as the nodes make progress."""

import os
from itertools import count

import pytest

from harness.cluster.docker import start_wait
from harness.core.errors import WaitTimeout


@pytest.fixture(autouse=True)
def without_pauses(monkeypatch):
    monkeypatch.setattr(start_wait, "wait_until", lambda ready, **_: any(ready() for _ in count()))


def start(line_of, *, ready_after_s, load=1.0):
    clock, now = count(step=20), [0]

    def clock_s():
        now[0] = next(clock)
        return now[0]

    start_wait.await_start(
        lambda: now[0] >= ready_after_s,
        "the brokers",
        lambda: [line_of(now[0]).encode()],
        clock_s,
        lambda: load * os.cpu_count(),
    )


def retry(now_s):
    return f"[12:{now_s}] WARN Connection to node 1 (broker-1/10.0.0.{now_s}:9093) failed"


def test_a_slow_start_is_awaited():
    start(lambda now_s: f"INFO step {'x ' * (now_s // 100)}", ready_after_s=1000)


def test_a_node_that_only_retries_fails_the_start_and_the_error_names_the_load():
    with pytest.raises(WaitTimeout, match=r"Waited 140 s for the brokers.*load average is \d"):
        start(retry, ready_after_s=1000)


def test_an_overloaded_machine_gets_longer_but_not_for_ever():
    start(retry, ready_after_s=500, load=50)
    with pytest.raises(WaitTimeout):
        start(retry, ready_after_s=1000, load=50)
