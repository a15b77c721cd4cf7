"""Network and host faults on one real cluster with TLS and racks."""

import os
import time
from contextlib import closing, contextmanager
from itertools import combinations
from random import Random

import pytest
from confluent_kafka import OFFSET_BEGINNING, Consumer, Producer, TopicPartition

from faults.address_change import AddressChange
from faults.bandwidth import Bandwidth
from faults.clock_jump import ClockJump
from faults.cpu_limit import CpuLimit
from faults.host_vanish import HostVanish
from faults.latency import Latency
from faults.packet_loss import PacketLoss
from faults.partition import Partition
from faults.scheduling.racks import Rack
from harness.core.cluster import Answer, Lease, TopicSpec
from harness.core.deployment.spec import ClusterSpec
from harness.core.errors import ClusterBroken
from harness.core.wait import wait_until
from kafka_chaos import Chaos, launch
from tests.suites.network_checks import (
    cpu_quota,
    handshakes_s,
    is_unimpaired,
    network_state,
    request_s,
)
from tests.suites.witnesses import shell
from workloads.clients.fetch_sources import FetchSources

pytestmark = [pytest.mark.docker, pytest.mark.nightly]

TOPIC = "network"
"""Led by broker 1, and timestamped by it."""


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    spec = ClusterSpec(brokers=4, security="ssl", racks=2, fake_clock=True)
    with launch(spec, folder=tmp_path_factory.mktemp("cluster")) as started:
        started.create_topic(
            TopicSpec(
                name=TOPIC,
                partitions=1,
                replication_factor=3,
                assignment=((1, 2, 4),),
                config=(("message.timestamp.type", "LogAppendTime"),),
            )
        )
        started.await_full_isr([TOPIC], timeout_s=60)
        yield started


@pytest.fixture
def injected(cluster):
    """Inject a fault for a block; both phases must be confirmed, and nothing may remain."""
    chaos = Chaos(cluster, seed=1)

    @contextmanager
    def inject(fault, victim):
        with chaos(fault, victim, hold_s=60):
            yield chaos.evidence[-1].details

    yield inject
    assert cluster.agent.ask("leases")["leases"] == []
    assert is_unimpaired(network_state(cluster, cluster.brokers[0]))


def send(cluster, *, size_bytes=100):
    """Send one record with acks=all, and return its delivery report."""
    producer, reports = Producer({**cluster.access.config(), "acks": "all"}), []
    producer.produce(TOPIC, os.urandom(size_bytes), on_delivery=lambda *args: reports.append(args))
    assert producer.flush(60) == 0
    ((error, message),) = reports
    assert error is None
    return message


def test_a_consumer_fetches_from_the_follower_in_its_rack(cluster):
    assert [broker.node_id for broker in Rack("b").choose(cluster, Random(0))] == [2, 4]
    assert cluster.admin.broker_config(4)["broker.rack"] == "b"
    seen = []
    sources = FetchSources(TOPIC, lambda _, source: seen.append(source))
    config = {**cluster.access.config(), **sources.config(), "group.id": "g", "client.rack": "b"}

    with closing(Consumer(config)) as consumer:
        consumer.assign([TopicPartition(TOPIC, 0, OFFSET_BEGINNING)])

        def has_source():
            send(cluster)
            consumer.consume(100, 0.3)
            return seen

        wait_until(has_source, timeout_s=60, what="records from one replica")

    assert seen[0] in ("follower 2", "follower 4")
    follower = cluster.brokers[int(seen[0][-1]) - 1]
    served = f"kafka.server:type=BrokerTopicMetrics,name=BytesOutPerSec,topic={TOPIC}"
    assert sum(cluster.jmx(follower, served, "Count").values()) > 0


@pytest.mark.parametrize("listener", ["all", "client", "replication", "controller"])
def test_latency_delays_only_its_listener(cluster, injected, listener):
    victim, peer = cluster.brokers[:2]

    with injected(Latency(ms=150, jitter=20, listener=listener), victim):
        round_trips_s = {
            "client": request_s(cluster, victim),
            "replication": min(handshakes_s(cluster, peer, victim, 9092, count=2)),
            "controller": min(handshakes_s(cluster, peer, victim, 9093, count=2)),
        }

    delayed = {name for name, seconds in round_trips_s.items() if seconds >= 0.13}
    assert delayed == (set(round_trips_s) if listener == "all" else {listener})


def test_packet_loss_drops_connection_attempts_and_records_still_arrive(cluster, injected):
    victim, peer = cluster.brokers[:2]

    with injected(PacketLoss(percent=30, listener="replication"), victim):
        # A lost SYN is sent again only after a second.
        lossy = handshakes_s(cluster, peer, victim, 9092, count=40, timeout_s=0.05)
        other = handshakes_s(cluster, peer, victim, 9093, count=20, timeout_s=0.9)
        send(cluster)

    assert 10 < len(lossy) < 40
    assert len(other) == 20


def test_bandwidth_limits_a_tls_producer_and_admits_no_second_queue(cluster, injected):
    victim = cluster.brokers[0]

    with injected(Bandwidth(kbit=800, listener="client"), victim):
        # Two seconds at the limit.
        assert send(cluster, size_bytes=200_000).latency() > 1.8
        other = cluster.leased(Lease(fault_id="second", hold_s=1, limit_s=30))
        with pytest.raises(ClusterBroken, match="only one latency or bandwidth"):
            Latency().inject(other, [victim])


def test_latency_and_packet_loss_combine(cluster, injected):
    victim = cluster.brokers[0]

    with injected(Latency(ms=50), victim), injected(PacketLoss(percent=10), victim) as details:
        assert 5 < details["lost_percent"][1] < 15
        assert request_s(cluster, victim) >= 0.05


def test_cpu_limit_sets_and_restores_the_containers_quota(cluster, injected):
    victim = cluster.brokers[1]

    with injected(CpuLimit(percent=1), victim):
        assert cpu_quota(victim.container) == "1000"

    assert cpu_quota(victim.container) in ("max", "-1")


class Ineffective:
    """A cluster on which the commands that inject do nothing."""

    def __init__(self, cluster):
        self._cluster = cluster

    def __getattr__(self, name):
        return getattr(self._cluster, name)

    def ask_agent(self, broker, verb, **arguments):
        if verb in (
            "delay_packets",
            "lose_packets",
            "limit_rate",
            "cpu_limit",
            "shift_clock",
            "cut",
        ):
            return {"method": "none"}
        return self._cluster.ask_agent(broker, verb, **arguments)


@pytest.mark.parametrize(
    "fault", [Latency(), PacketLoss(), Bandwidth(), HostVanish(), CpuLimit(), ClockJump()], ids=str
)
def test_a_fault_without_effect_is_not_confirmed(cluster, fault, monkeypatch):
    for timeout in ("support.checks._TRAFFIC_S", "cpu_limit._TIMEOUT_S", "clock_jump._TIMEOUT_S"):
        monkeypatch.setattr(f"faults.{timeout}", 1.0)
    leased = cluster.leased(Lease(fault_id="control", hold_s=1, limit_s=60))

    assert not fault.inject(Ineffective(leased), cluster.brokers[:1]).observed


@pytest.mark.parametrize("by_s", [5, -5])
def test_clock_jump_shifts_the_brokers_append_time(cluster, injected, by_s):
    def append_offset_s():
        before_ns = cluster.sample_clock().host_ns
        appended_s = send(cluster).timestamp()[1] / 1000
        return appended_s - cluster.sample_clock().host_ns / 1e9, appended_s - before_ns / 1e9

    with injected(ClockJump(by_s=by_s), cluster.leader_of(TOPIC, 0)):
        least_s, most_s = append_offset_s()

    assert least_s <= by_s <= most_s


@pytest.mark.parametrize(
    ("shape", "cut"),
    [
        ("bridge", {(2, 4), (3, 4)}),
        ("ring", {(2, 4), (1, 3)}),
        ("majority", {(1, 4), (2, 4), (3, 4)}),
    ],
)
def test_a_shape_cuts_exactly_its_links(cluster, injected, shape, cut):
    with injected(Partition(shape=shape, quiet=True), cluster.brokers[3]):
        probes = cluster.probe(list(combinations(cluster.brokers, 2)), timeout_s=1)

    assert {link for link, answer in probes.items() if answer is Answer.UNREACHABLE} == cut


@pytest.mark.parametrize("crash", [False, True])
def test_a_vanished_host_neither_responds_nor_resets(cluster, injected, crash):
    victim, peer = cluster.brokers[3], cluster.brokers[0]
    before = cluster.process_of(victim)
    request = closing(cluster.metadata_of(victim, timeout_s=1))

    with request as metadata:
        assert metadata.partitions()
        with injected(HostVanish(crash=crash), victim):
            assert handshakes_s(cluster, peer, victim, 9092, count=1, timeout_s=1) == []
            begin_s = time.monotonic()
            assert metadata.partitions() is None
            assert time.monotonic() - begin_s >= 0.9, "a reset would have ended the request early"

    assert (cluster.process_of(victim).pid != before.pid) == crash


def test_a_broker_returns_at_each_new_address_and_later_faults_find_it(cluster, injected):
    victim, peer = cluster.brokers[3], cluster.brokers[0]
    addresses = list(cluster.layout_of(victim).addresses)

    for _ in range(2):
        with injected(AddressChange(), victim):
            addresses += shell(peer.container, "getent hosts broker-4").stdout.split()[:1]

    assert len(set(addresses)) == 3
    assert cluster.layout_of(victim).addresses == (addresses[-1],)
    cluster.await_full_isr([TOPIC], timeout_s=120)
    assert request_s(cluster, victim) > 0
    with injected(Partition(groups=((1,), (4,))), peer):
        assert handshakes_s(cluster, peer, victim, 9092, count=1, timeout_s=0.5) == []
