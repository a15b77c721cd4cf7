"""Racks: the brokers' properties, the target, and the replica that a consumer fetches from."""

import json
from random import Random

import pytest
import yaml

from faults.scheduling.racks import Rack
from harness.cluster.docker.topology import render
from harness.core.deployment.spec import ClusterSpec
from harness.core.errors import UsageError
from tests.scenarios import configured
from tests.unit.fake_cluster import FakeCluster
from workloads.clients.fetch_sources import FetchSources


def rendered(**spec):
    return render(ClusterSpec(**spec), run="r", owner="o", image="i", agent_image="a")


@pytest.mark.parametrize(("kafka", "has_selector"), [("4.4.0", True), ("2.3.1", False)])
def test_brokers_rotate_over_the_racks(kafka, has_selector):
    nodes = rendered(kafka=kafka, brokers=3, racks=2).nodes[:3]

    for node, rack in zip(nodes, "aba", strict=True):
        assert f"broker.rack={rack}\n" in node.properties
        assert ("RackAwareReplicaSelector" in node.properties) is has_selector


def test_a_default_cluster_has_no_rack_or_fake_clock():
    compose = rendered().compose

    assert not any(word in compose for word in ("rack", "faketime"))


def test_a_fake_clock_reaches_the_brokers_read_only():
    services = yaml.safe_load(rendered(fake_clock=True).compose)["services"]

    assert "faketime:/opt/kafka-chaos/faketime:ro" in services["broker-1"]["volumes"]
    assert services["broker-1"]["environment"]["PATH"].startswith("/opt/kafka-chaos/faketime:")


def test_the_target_is_one_whole_rack():
    cluster = FakeCluster(spec=ClusterSpec(brokers=5, racks=3))

    chosen = {tuple(b.node_id for b in Rack().choose(cluster, Random(n))) for n in range(30)}

    assert chosen == {(1, 4), (2, 5), (3,)}
    assert [broker.node_id for broker in Rack("b").choose(cluster, Random(0))] == [2, 5]


@pytest.mark.parametrize(
    ("cluster", "target", "message"),
    [
        ({}, "rack", "needs a built-in cluster with --racks"),
        ({"racks": 2}, "rack(c)", "the racks are a, b"),
        ({"racks": 6}, "rack", "6 racks for 5 brokers"),
        ({"racks": 2, "config": [("broker.rack", "x")]}, "rack", "--racks sets broker.rack"),
    ],
)
def test_impossible_racks_are_rejected(cluster, target, message):
    with pytest.raises(UsageError, match=message):
        configured("mixed", cluster=cluster, targets=(target,))


def test_a_source_is_reported_once_it_has_served_records():
    seen = []
    sources = FetchSources("orders", lambda *change: seen.append(change))

    for broker, records in [(-1, 0), (1, 0), (1, 5), (2, 9), (2, 9), (3, 9), (3, 12), (3, 20)]:
        state = {"partition": 0, "broker": broker, "leader": 1, "rxmsgs": records}
        sources.read_statistics(json.dumps({"topics": {"orders": {"partitions": {"0": state}}}}))

    assert seen == [(0, "leader 1"), (0, "follower 3")]
