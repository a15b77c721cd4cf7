"""The ISRs are full only if no broker reports otherwise."""

from types import SimpleNamespace

import pytest

from harness.cluster.outside_cluster import OutsideCluster
from harness.cluster.protocol.admin import Admin
from harness.core.changes import Change
from harness.core.cluster import TopicSpec
from harness.core.deployment.spec import ClusterSpec
from harness.core.view import PartitionState
from harness.security.access import Access


def view(*isr, topic="orders"):
    return {(topic, 0): PartitionState(leader=1, isr=isr, replicas=(1, 2))}


@pytest.fixture
def cluster_with(tmp_path, monkeypatch):
    """Return a cluster with these views by broker, whose admin clients see a full ISR."""
    monkeypatch.setattr("harness.cluster.protocol.admin.AdminClient", lambda *_, **__: None)
    responses = {
        "addresses": dict.fromkeys((1, 2), ("127.0.0.1", 1)),
        "broker_ids": {1, 2},
        "broker_config": {},
        "partitions": view(1, 2),
    }
    for name, response in responses.items():
        monkeypatch.setattr(Admin, name, lambda *_, response=response, **__: response)

    def create(views):
        spec = ClusterSpec(kafka="unknown", bootstrap="127.0.0.1:1")
        cluster = OutsideCluster(spec, tmp_path, Access(spec.bootstrap), responses["addresses"])
        cluster._created_topics["orders"] = TopicSpec(
            name="orders", partitions=1, replication_factor=2
        )
        cluster.metadata_of = lambda broker, **_: SimpleNamespace(
            partitions=lambda: views[broker.node_id], close=lambda: None
        )
        return cluster

    return create


@pytest.mark.parametrize(
    ("other", "is_full"),
    [(view(1), False), (view(1, 2), True), (None, True), (view(1, topic="other"), True)],
    ids=["shrunk", "full", "no response", "another topic"],
)
def test_a_stale_full_isr_does_not_hide_another_brokers_view(cluster_with, other, is_full):
    cluster = cluster_with({1: other, 2: view(1, 2)})

    assert cluster.has_full_isr(["orders"]) is is_full
    assert cluster.operations.is_replicated() is is_full


def test_an_operations_topic_counts_only_on_request(cluster_with, monkeypatch):
    views = view(1, 2) | view(1, topic="added")
    monkeypatch.setattr(Admin, "partitions", lambda *_, **__: views)
    client = cluster_with({1: views, 2: views}).operations
    added = SimpleNamespace(change=Change(kind="topic", topic="added", value=(1,)))
    monkeypatch.setattr(client.journal, "current", lambda: [added])

    assert client.is_replicated()
    assert not client.is_replicated(with_added_topics=True)


def test_a_broker_that_is_left_down_is_not_asked(cluster_with):
    assert cluster_with({1: view(1)}).has_full_isr(["orders"], without=[2])
