"""Every client has worked before the first fault, or the run names what keeps it from working."""

import math
import threading
from itertools import count
from pathlib import Path
from types import SimpleNamespace

import pytest

from harness.core.errors import ClusterBroken, UsageError
from harness.core.settings.record import settings
from harness.run import steady
from kafka_chaos.configuration.configure import configure

OFFSETS = "offsets.topic.replication.factor"
ONE_BROKER = {"brokers": 1, "replication_factor": 1, "min_isr": 1, "faults": ()}


def scenario(workload, *properties, **more):
    config = tuple(tuple(each.split("=")) for each in properties)
    return configure(settings(workload_name=workload, config=config, **ONE_BROKER | more))


@pytest.mark.parametrize(
    ("workload", "stated", "more"),
    [
        *((name, f"{OFFSETS}=3", {}) for name in ("send_poll", "consumer_group", "share_group")),
        ("transactional", f"{OFFSETS}=3", {"subscribers": 0}),
        ("transactional", "transaction.state.log.replication.factor=3", {}),
        ("transactional", "transaction.state.log.min.isr=2", {"kafka": "3.6.2"}),
        ("transactional", "transaction.max.timeout.ms=1000", {}),
        ("share_group", "share.coordinator.state.topic.replication.factor=3", {}),
        ("share_group", "transaction.state.log.replication.factor=3", {"transactions": True}),
        ("share_group", "group.share.max.size=2", {}),
        ("consumer_group", "group.max.size=1", {}),
        ("consumer_group", "group.min.session.timeout.ms=30000", {}),
    ],
)
def test_a_setting_with_which_a_client_cannot_work_is_refused(workload, stated, more):
    with pytest.raises(UsageError, match=f"^{stated} "):
        scenario(workload, stated, **more)


@pytest.mark.parametrize(
    ("workload", "stated", "more"),
    [
        ("send_poll", f"{OFFSETS}=3", {"subscribers": 0}),
        ("send_poll", f"{OFFSETS}=3", {"brokers": 3}),
        ("send_poll", f"{OFFSETS}=3", {"kafka": "0.10.2.2"}),
        ("send_poll", "transaction.state.log.replication.factor=3", {}),
        ("transactional", "transaction.state.log.min.isr=2", {}),
        ("consumer_group", "group.min.session.timeout.ms=30000", {"assignor": "consumer"}),
    ],
)
def test_a_setting_that_no_client_depends_on_is_accepted(workload, stated, more):
    assert tuple(stated.split("=")) in scenario(workload, stated, **more).cluster.config


class Client:
    def __init__(self, spec, **counts):
        self.spec, self.counts = spec, counts

    def failure(self):
        return None


def working(workload, **more):
    own = scenario(workload, **more)
    work = {"limit_s": 60, "owned": None if workload == "share_group" else [0], "commits": 1}
    return [Client(spec, ok=1, polled=1, work=work) for spec in own.workload.clients(own.contract)]


@pytest.mark.parametrize(
    "workload", ["send_poll", "consumer_group", "share_group", "transactional", "compacted"]
)
def test_no_client_can_stand_in_for_another(workload):
    clients = working(workload)
    assert steady.idle_clients(clients, {"orders": 6}) == []

    for client in clients:
        counts, client.counts = client.counts, {}
        assert steady.idle_clients(clients, {"orders": 6}), client.spec.process
        client.counts = counts


def test_a_member_needs_no_record_if_the_others_have_every_partition():
    clients = working("consumer_group", subscribers=3)
    clients[-1].counts = {"polled": 0, "work": {"limit_s": 60, "owned": []}}

    assert steady.idle_clients(clients, {"orders": 2}) == []
    assert "has got no partition" in steady.idle_clients(clients, {"orders": 3})[0]


def test_a_group_must_have_committed():
    clients = working("consumer_group")
    clients[-1].counts["work"]["commits"] = 0

    assert "no commit" in steady.idle_clients(clients, {"orders": 6})[0]


@pytest.mark.parametrize("has_topic", [False, True])
def test_the_run_names_the_setting_of_a_cluster_on_which_a_group_cannot_form(
    monkeypatch, has_topic
):
    clients = working("send_poll")
    clients[-1].counts = {}
    state = SimpleNamespace(replicas=(1,))
    admin = SimpleNamespace(
        addresses=lambda: {1: ("localhost", 9092)},
        broker_config=lambda _: {OFFSETS: "3"},
        partitions=lambda topic: {(topic, 0): state} if has_topic else {},
        topic_config=lambda _: {},
    )
    cluster = SimpleNamespace(
        admin=admin, spec=SimpleNamespace(kafka="4.4.0"), partition_count=lambda _: 6
    )
    context = SimpleNamespace(
        clients=clients,
        cluster=cluster,
        topics=("orders",),
        report_counts=list,
        stop=threading.Event(),
        wait_limit_s=0.001 if has_topic else math.inf,
        run_dir=SimpleNamespace(path=Path("run")),
    )
    monkeypatch.setattr(steady, "time", SimpleNamespace(monotonic=count(step=20).__next__))

    with pytest.raises(ClusterBroken, match="orders-subscribers has received no record") as raised:
        steady.await_steady(context)

    assert (f"{OFFSETS}=3 needs as many brokers" in str(raised.value)) != has_topic
    hints = [hint.partition("=")[0] for hint in steady.unusable_features(admin, "4.4.0")]
    assert hints == ([] if has_topic else [f"If it uses a group: {OFFSETS}"])
