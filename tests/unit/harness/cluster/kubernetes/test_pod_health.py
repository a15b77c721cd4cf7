"""The checks before a fault on a cluster that stays, and the clocks of its machines."""

from dataclasses import replace
from types import SimpleNamespace

import pytest

from harness.cluster.kubernetes.health import Health
from harness.cluster.kubernetes.node_clocks import NodeClocks
from harness.cluster.kubernetes.node_shell import Output
from harness.cluster.protocol.quorum import QuorumState
from harness.core.errors import ClusterBroken

S = 10**9


def partition(*isr, replicas=(0, 1, 2)):
    return SimpleNamespace(leader=isr[0] if isr else None, isr=isr, replicas=replicas)


def quorum(*ends):
    return QuorumState(leader=0, high_watermark=100, log_ends=dict(enumerate(ends)))


HEALTHY = Health(
    unready=frozenset(),
    partitions={("theirs", 0): partition(0, 1, 2)},
    quorum=quorum(100, 100, 99),
)


@pytest.mark.parametrize(
    ("change", "problem"),
    [
        ({"unready": frozenset({2})}, "the pod of node 2 is not ready"),
        ({"quorum": quorum(100, 100, 50)}, "voter 2 of the KRaft quorum is behind"),
        ({"partitions": {("theirs", 0): partition(0, 1)}}, "or a full ISR: 1"),
    ],
)
def test_only_a_node_under_a_fault_may_have_a_problem(change, problem):
    health = replace(HEALTHY, **change)

    assert HEALTHY.problem() == health.problem(down={2}) == ""
    assert health.problem().endswith(problem)
    assert health.problem(down={1}).endswith(problem)


def test_a_quorum_without_a_leader_is_never_healthy():
    assert replace(HEALTHY, quorum=None).problem(down={2}) == "the KRaft quorum has no leader"


def test_a_fault_must_leave_other_topics_writable():
    single = replace(HEALTHY, partitions={("theirs", 0): partition(1, replicas=(1,))})

    assert HEALTHY.harm({0}, {"theirs": 2}) == single.harm({0}, {"theirs": 2}) == ""
    assert HEALTHY.harm({0}, {"theirs": 3}).endswith("would accept no writes: 1")
    assert single.harm({1}, {"theirs": 1}).endswith("would accept no writes: 1")
    assert HEALTHY.harm({0, 1}, {}) == "the KRaft quorum would lose its majority"


def reading(text, asked_s, answered_s):
    return Output(
        text=text, is_ok=True, asked_ns=round(asked_s * S), answered_ns=round(answered_s * S)
    )


def test_a_sample_holds_for_the_clock_of_every_node():
    clocks = NodeClocks()
    clocks.add(0, reading("1000.0", 10, 10.001))
    clocks.add(1, reading("1000,3", 10, 10.001))

    sample = clocks.sample()

    for offset_s in (990.0, 990.3):
        assert sample.asked_ns <= sample.host_ns - offset_s * S + 10**6
        assert sample.host_ns - offset_s * S <= sample.answered_ns
    assert clocks.skew_s == pytest.approx(0.3, abs=0.01)


def test_a_slow_reading_is_neither_skew_nor_a_wide_sample():
    clocks = NodeClocks()
    for node in (0, 1):
        clocks.add(node, reading("1000.0", 10, 10.001))
    clocks.add(1, reading("1001.0", 11, 16))

    sample = clocks.sample()

    assert clocks.skew_s == 0
    assert sample.answered_ns - sample.asked_ns < S / 20


def test_a_clock_that_prints_no_number_is_an_error():
    with pytest.raises(ClusterBroken, match="clock of node 0"):
        NodeClocks().add(0, reading("1000.%N", 10, 11))
