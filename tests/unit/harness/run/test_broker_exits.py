"""Brokers that ended by themselves: whether it is in vain to wait for them."""

from dataclasses import replace

import pytest

from harness.run.broker_exits import BrokerExits
from tests.unit.fake_cluster import FakeCluster


@pytest.mark.parametrize(
    ("dead", "left_down", "comes_back", "is_vain"),
    [
        ((), (), False, False),
        ((3,), (), False, True),
        ((3,), (3,), False, False),
        ((3,), (), True, False),
    ],
    ids=["all run", "one has ended", "on purpose", "it comes back"],
)
def test_a_broker_that_has_ended_by_itself_is_not_waited_for(
    instant_time: list[float],
    dead: tuple[int, ...],
    left_down: tuple[int, ...],
    comes_back: bool,
    is_vain: bool,
) -> None:
    cluster = FakeCluster()
    for node_id in dead:
        cluster.processes[node_id] = None
    ended = BrokerExits(cluster, set(left_down))

    looks = []
    for second in range(30):
        if comes_back and second == 8:
            cluster.processes[3] = FakeCluster().processes[3]
        instant_time[0] += 1
        looks.append(ended.is_permanent())

    assert any(looks) is is_vain
    assert not any(looks[:10])


def test_a_broker_that_never_comes_to_the_end_of_its_shutdown_is_not_waited_for(
    instant_time: list[float],
) -> None:
    cluster = FakeCluster()
    cluster.exiting = {3}
    ended = BrokerExits(cluster)

    looks = []
    for _ in range(30):
        instant_time[0] += 1
        looks.append(ended.is_permanent())

    assert any(looks)
    assert ended.nodes == (3,)


def test_a_lane_leaves_a_killed_broker_to_its_search(instant_time: list[float]) -> None:
    cluster = FakeCluster()
    cluster.spec, cluster.processes[3] = replace(cluster.spec, is_shared=True), None
    ended = BrokerExits(cluster)

    for _ in range(30):
        instant_time[0] += 1
        assert not ended.is_permanent()


def test_an_old_fault_does_not_explain_an_exit(instant_time: list[float]) -> None:
    cluster = FakeCluster()
    cluster.processes[3] = None
    ended = BrokerExits(cluster)
    assert not ended.is_permanent()

    instant_time[0] += 60

    assert not ended.is_permanent()
