"""Request faults on a real cluster. test_faults.py has the one test that is in the gate."""

import signal
import subprocess
import sys
import threading
from contextlib import contextmanager
from pathlib import Path

import pytest
from confluent_kafka import Producer

from faults.broker_kill import BrokerKill
from faults.client_link import ClientLink
from faults.connection_reset import ConnectionReset
from faults.error_sweep import ErrorSweep
from faults.fetch_stall import FetchStall
from faults.handshake_failure import HandshakeFailure
from faults.request_hold import RequestHold
from faults.response_delay import ResponseDelay
from faults.response_drop import ResponseDrop
from faults.scheduling.targets import Receivers
from harness.core.cluster import Lease, TopicSpec
from harness.core.deployment.spec import ClusterSpec
from harness.core.errors import ClusterBroken
from harness.core.proxy_rule import AgentRule
from harness.core.wait import pause, wait_until
from kafka_chaos import Chaos, launch
from tests.scenarios import configured
from tests.suites.witnesses import READY, ends, packet_filter, produce

pytestmark = [pytest.mark.docker, pytest.mark.nightly]

HARNESS = """
import sys, time, docker
from harness.cluster.container_agent import ContainerAgent
from kafka_chaos.configuration.descriptions import parse_fault
from harness.core.cluster import Lease
name, fault, pid, port = sys.argv[1:]
agent = ContainerAgent(docker.from_env().containers.get(name))
route = {"lease": Lease(fault_id="killed", hold_s=1, limit_s=5), "container_pid": int(pid),
         "port": int(port)}
agent.ask("proxy_route", reset_direct=True, **route)
agent.ask("proxy_arm", node=1, rule=fault, settings=parse_fault(fault).rule_settings(), **route)
print("armed", flush=True)
time.sleep(600)
"""


@pytest.fixture(scope="module")
def cluster():
    with launch(ClusterSpec()) as started:
        yield started


@pytest.fixture
def leader(cluster):
    cluster.await_full_isr([READY], timeout_s=90)
    return wait_until(lambda: cluster.leader_of(READY, 0), timeout_s=60, what="a leader")


@contextmanager
def load(cluster):
    """Produce in the background, and yield the list of delivery errors, with None for success."""
    config = {"enable.idempotence": True, "reconnect.backoff.max.ms": 200, "log_level": 2}
    producer = Producer({**cluster.client_access.config(), **config, "client.id": "load"})
    stop, reports = threading.Event(), []

    def run():
        while not stop.wait(0.02):
            producer.produce(READY, b"x", on_delivery=lambda error, _: reports.append(error))
            producer.poll(0)

    thread = threading.Thread(target=run)
    thread.start()
    try:
        yield reports
    finally:
        stop.set()
        thread.join()
        assert producer.flush(60) == 0


def leased(cluster, name):
    return cluster.leased(Lease(fault_id=name, hold_s=5, limit_s=120))


def await_hits(fault, there, victims, count):
    wait_until(lambda: len(fault.hits(there, victims)) >= count, timeout_s=60, what="hits")


def is_direct(cluster):
    return not any("KC-" in packet_filter(cluster, node) for node in cluster.nodes)


@pytest.mark.parametrize(
    ("listener", "api"),
    [("client", "Produce"), ("replication", "Fetch"), ("controller", "BrokerHeartbeat")],
)
@pytest.mark.parametrize(
    ("kind", "reaction"),
    [
        (RequestHold, "answered_late"),
        (ResponseDrop, "reconnected"),
        (ResponseDelay, "waited"),
        (ConnectionReset, "reconnected"),
    ],
)
@pytest.mark.usefixtures("leader")
def test_each_fault_is_confirmed_on_each_listener(cluster, listener, api, kind, reaction):
    fault = kind(listener, 500) if kind is ConnectionReset else kind(api, listener=listener)
    there, victims = leased(cluster, "each"), cluster.nodes

    with load(cluster) as reports:
        injected = fault.inject(there, victims)
        try:
            # The first hit may show nothing: a controller does not reopen an idle connection.
            wait_until(
                lambda: fault.has_confirmed_hit(there, victims), timeout_s=60, what="a reaction"
            )
        finally:
            healed = fault.heal(there, victims)

    assert injected.observed, injected.details
    assert healed.observed, healed.details
    assert healed.details[reaction] > 0
    assert "kafka-chaos" not in {hit["client_id"] for hit in healed.details["hits"]}
    assert set(reports) == {None}
    assert is_direct(cluster)


def test_a_fault_without_a_matching_request_is_not_confirmed(cluster, leader):
    # The harness's own Metadata requests do not count.
    fault = ResponseDrop("Metadata", every=1)

    with pytest.raises(AssertionError, match="not confirmed"), Chaos(cluster, 1)(fault, leader):
        cluster.await_full_isr([READY], timeout_s=60)

    assert is_direct(cluster)


def test_a_broker_that_was_stopped_is_hit_after_its_restart(cluster, leader):
    fault, there = ResponseDrop("Fetch", listener="replication"), leased(cluster, "returning")

    def is_hit():
        return any(hit.node == leader.node_id for hit in fault.hits(there, victims))

    with Chaos(cluster, 1)(BrokerKill(), leader):
        victims = Receivers().choose(cluster, None)
        injected = fault.inject(there, victims)
    try:
        # The restarted broker leads one of these partitions, so its followers fetch from it.
        cluster.create_topic(TopicSpec(name="returning", partitions=3, replication_factor=3))
        wait_until(is_hit, timeout_s=60, what="a hit on the restarted broker")
    finally:
        healed = fault.heal(there, victims)

    assert injected.observed, injected.details
    assert healed.observed, healed.details
    assert is_direct(cluster)


def test_packet_filters_also_apply_to_proxied_connections(cluster, leader):
    prepared, chaos = leased(cluster, "prepare"), Chaos(cluster, 1)
    ConnectionReset("replication").prepare(prepared)
    ports = [(node, *cluster.layout_of(node).ports["client"]) for node in cluster.nodes]
    AgentRule(prepared, ports).route(reset_direct=False)
    pair, stalled = ends(cluster, leader), leased(cluster, "stall")
    try:
        with load(cluster) as reports:
            wait_until(lambda: reports, timeout_s=60, what="an acknowledgement")
            with chaos(ClientLink(), leader):
                pass
            assert FetchStall().inject(stalled, pair).observed
            assert FetchStall().heal(stalled, pair).observed
    finally:
        cluster.agent.heal_all()

    assert [evidence.observed for evidence in chaos.evidence] == [True, True]
    assert is_direct(cluster)


def test_the_proxy_does_not_bypass_an_active_packet_filter(cluster, leader):
    leased(cluster, "cut").cut_clients([leader], direction="both")
    try:
        with pytest.raises(ClusterBroken, match="would bypass"):
            ResponseDrop("Produce").inject(leased(cluster, "drop"), [leader])
    finally:
        cluster.agent.heal_all()


@pytest.mark.parametrize(
    "fault",
    [
        "request_hold(Produce, every=1, ms=600000)",
        "response_drop(Produce, every=1)",
        "response_delay(Produce, every=1, ms=600000)",
        "connection_reset(every_ms=10)",
    ],
)
def test_the_lease_heals_a_fault_after_the_harness_is_killed(cluster, leader, fault):
    (port,) = cluster.layout_of(leader).ports["client"]
    arguments = [cluster.agent.name, fault, str(cluster.pid(leader)), str(port)]

    with load(cluster) as reports:
        with subprocess.Popen(
            [sys.executable, "-c", HARNESS, *arguments], stdout=subprocess.PIPE, text=True
        ) as harness:
            try:
                assert harness.stdout.readline() == "armed\n"
            finally:
                harness.send_signal(signal.SIGKILL)
        wait_until(lambda: not cluster.agent.ask("leases")["leases"], timeout_s=60, what="expiry")

    assert cluster.agent.ask("proxy_journal", rule=fault)["journal"]["hit_count"] > 0
    assert set(reports) == {None}
    assert is_direct(cluster)
    cluster.await_full_isr([READY], timeout_s=60)


def test_a_proxy_that_dies_leaves_the_path_and_confirms_nothing(cluster, leader):
    fault, there = ResponseDrop("Produce"), leased(cluster, "dies")
    assert fault.inject(there, [leader]).observed
    # The control socket's peer credentials name the process that serves it.
    kill = (
        "import os, socket; s = socket.socket(socket.AF_UNIX); "
        "s.connect('/run/kafka-chaos/proxy.sock'); "
        "os.kill(s.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED), 9)"
    )

    list(cluster.agent.stream(["python3", "-c", kill]))

    wait_until(lambda: is_direct(cluster), timeout_s=30, what="the redirection to end")
    assert produce(cluster, READY, records=1) > 0
    assert not fault.heal(there, [leader]).observed


def test_requests_are_recognised_after_sasl_authentication():
    with launch(ClusterSpec(brokers=1, security="sasl_plaintext")) as secured:
        fault, there = ResponseDrop("Produce"), leased(secured, "sasl")
        with load(secured) as reports:
            assert fault.inject(there, secured.brokers).observed
            await_hits(fault, there, secured.brokers, 2)
            healed = fault.heal(there, secured.brokers)

    assert healed.observed, healed.details
    assert set(reports) == {None}


def assert_confirmed(cluster, fault):
    """Inject a fault on every broker under load, and return its hits."""
    there = leased(cluster, "confirmed")
    with load(cluster) as reports:
        assert fault.inject(there, cluster.brokers).observed
        await_hits(fault, there, cluster.brokers, 2)
        healed = fault.heal(there, cluster.brokers)
    assert healed.observed, healed.details
    assert set(reports) == {None}
    return healed.details["hits"]


def test_the_gateway_reads_tls_and_spares_observers_in_zookeeper_mode():
    spec = ClusterSpec(kafka="3.9.1", metadata="zookeeper", brokers=2, security="ssl")
    with launch(spec) as secured:
        assert_confirmed(secured, ResponseDrop("Fetch", listener="replication"))
        secured.open_entrance()
        fault, there = ConnectionReset(every_ms=50), leased(secured, "tls")
        assert fault.inject(there, secured.brokers).observed
        # Both kinds of observer: librdkafka's admin client, and plain sockets.
        for _ in range(20):
            wait_until(lambda: secured.has_full_isr([READY]), timeout_s=60, what="metadata")
            assert secured.leader_known_by(secured.brokers[0], READY, 0)
            pause(0.05)
        assert not fault.hits(there, secured.brokers)

        assert_confirmed(secured, ResponseDrop("Produce"))
        assert_confirmed(secured, ConnectionReset(every_ms=500))
        assert_confirmed(secured, HandshakeFailure())
        assert_confirmed(secured, HandshakeFailure(how="silence"))


def test_request_faults_work_on_a_users_compose_file(foreign_image, monkeypatch):
    monkeypatch.setenv("KAFKA_IMAGE", foreign_image)
    example = Path(__file__).parents[2] / "examples" / "compose.yaml"
    spec = configured("mixed", cluster={"compose": (str(example),)}).cluster
    with launch(spec) as custom:
        assert_confirmed(custom, RequestHold("Produce"))
        assert_confirmed(custom, ResponseDrop("Fetch", listener="replication"))


def test_a_sweep_without_a_client_is_not_confirmed(cluster, leader):
    fault = ErrorSweep()

    with pytest.raises(AssertionError, match="not confirmed"), Chaos(cluster, 1)(fault, leader):
        cluster.await_full_isr([READY], timeout_s=60)

    assert is_direct(cluster)
