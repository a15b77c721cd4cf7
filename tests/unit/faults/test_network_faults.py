"""Network and host faults: parameters, selected traffic, and a negative control for each check."""

from dataclasses import dataclass, field
from itertools import count

import pytest

from fault_agent.registry import declarations
from faults.address_change import AddressChange
from faults.bandwidth import Bandwidth
from faults.broker_kill import BrokerKill
from faults.clock_jump import ClockJump
from faults.cpu_limit import CpuLimit
from faults.host_vanish import HostVanish
from faults.latency import Latency
from faults.packet_loss import PacketLoss
from faults.partition import Partition
from faults.support.partition_shapes import shaped_pairs
from harness.core.cluster import Answer, Broker, Lease, NodeLayout
from harness.core.deployment.needs import cluster_to_start, doctor_checks
from harness.core.deployment.spec import ClusterSpec
from harness.core.errors import ClusterBroken, EnvironmentBroken, UsageError
from harness.core.fault import brief, describe
from harness.provision import agent_check
from harness.provision.templates import agent_rights
from harness.run.overlaps import can_overlap
from kafka_chaos.configuration.descriptions import call, parse_fault
from tests.parsed import parse_faults
from tests.scenarios import configured
from tests.unit.fake_cluster import FakeCluster

pytestmark = pytest.mark.usefixtures("instant_time")

LEASE = Lease(fault_id="1", hold_s=6.0, limit_s=30.0)
ONE = (Broker(1, "broker-1"),)


@dataclass
class Hosts(FakeCluster):
    """Brokers 1 to 3 and controller 101. `responses` are the agent's: values, or functions."""

    controllers: tuple = (101,)
    spares: tuple = ()
    responses: dict = field(default_factory=dict)
    calls: dict = field(default_factory=dict)
    moved: dict = field(default_factory=dict)

    def layout_of(self, broker):
        is_broker = broker in self.brokers
        ports = (
            {"client": (9094,), "replication": (9092,)} if is_broker else {"controller": (9093,)}
        )
        address = f"10.0.0.{broker.node_id}"
        return NodeLayout(addresses=(address,), ports=ports, container_pid=broker.node_id)

    def ask_agent(self, broker, verb, **arguments):
        self.calls[verb] = arguments
        response = self.responses.get(verb, {"method": "NFQUEUE"})
        return response(**arguments) if callable(response) else response

    def record_address(self, broker, address):
        self.moved[broker.node_id] = address


def hosts(**responses):
    return Hosts(responses=responses).leased(LEASE)


def echoes(round_trip_ms=0.1, lost_percent=0):
    def respond(count, **_):
        arrived = round(count * (100 - lost_percent) / 100)
        return {"arrived": arrived, "round_trips_ms": [round_trip_ms] * min(arrived, 100)}

    return {"measure_echoes": respond}


def rates(incoming, outgoing, offered=3000):
    return {"measure_rates": {"offered_kbit": offered, "in_kbit": incoming, "out_kbit": outgoing}}


def usage(percent, throttled, pid=lambda _: 7):
    seconds = count()

    def respond():
        n = next(seconds)
        return {
            "pid": pid(n),
            "cpu_s": n * percent / 100,
            "throttled_periods": n * throttled,
            "at_ns": n * 10**9,
        }

    return {"cpu_usage": respond}


def offset(min_s, max_s):
    return {"clock_offset": {"min_s": min_s, "max_s": max_s}}


@pytest.mark.parametrize(
    ("fault", "responses", "is_injected", "is_healed"),
    [
        (Latency(ms=200, jitter=50), echoes(210), True, False),
        (Latency(ms=200, jitter=50), echoes(120), False, False),
        (Latency(ms=200, jitter=200), echoes(0.1), False, True),
        (Latency(), echoes(lost_percent=100), False, False),
        (PacketLoss(percent=5), echoes(lost_percent=4), True, False),
        (PacketLoss(percent=5), echoes(lost_percent=1), False, False),
        (PacketLoss(percent=5), echoes(), False, True),
        (PacketLoss(), echoes(lost_percent=100), False, False),
        (Bandwidth(kbit=1000), rates(1020, 700), True, False),
        (Bandwidth(kbit=1000), rates(1020, 3000), False, False),
        (Bandwidth(kbit=1000), rates(900, 900, offered=900), False, False),
        (Bandwidth(kbit=1000), rates(3000, 3000), False, True),
        (Bandwidth(), rates(0, 0), False, False),
        (CpuLimit(percent=5), usage(5, 10), True, False),
        (CpuLimit(percent=5), usage(40, 10), False, False),
        (CpuLimit(percent=5), usage(5, 10, pid=lambda n: n + 1), False, False),
        (CpuLimit(percent=5), usage(2, 0), False, True),
        (ClockJump(by_s=-20), offset(-20.01, -19.99), True, False),
        (ClockJump(by_s=2), offset(-0.1, 2.1), False, False),
        (ClockJump(by_s=20), offset(-0.01, 0.01), False, True),
    ],
)
def test_only_the_measurement_confirms_a_phase(fault, responses, is_injected, is_healed):
    cluster = hosts(**responses)

    assert fault.inject(cluster, ONE).observed is is_injected
    assert fault.heal(cluster, ONE).observed is is_healed


@pytest.mark.parametrize(
    ("listener", "peers", "ports"),
    [
        ("all", [], []),
        ("client", [], [9094]),
        ("replication", ["10.0.0.2", "10.0.0.3"], [9092]),
        ("controller", ["10.0.0.101"], [9093]),
    ],
)
def test_a_listener_selects_its_peers_and_ports_and_is_measured_on_them(listener, peers, ports):
    cluster = hosts(**echoes(200))

    Latency(listener=listener).inject(cluster, ONE)

    route = cluster.calls["measure_echoes"]["route"]
    assert cluster.calls["delay_packets"]["traffic"] == {"peers": peers, "ports": ports}
    assert route["port"] in (ports or [0])
    assert route["peer_address"] in (peers or ["10.0.0.2"])


def test_a_missing_listener_fails_the_injection_but_not_the_heal():
    cluster, fault = hosts(), Latency(listener="replication")

    with pytest.raises(ClusterBroken, match="Node 101 has no known replication traffic"):
        fault.inject(cluster, cluster.nodes[-1:])
    assert not fault.heal(cluster, cluster.nodes[-1:]).observed


@pytest.mark.parametrize(
    ("resolved", "old_address", "observed"),
    [
        (["10.0.9.9"] * 4, "unreachable", True),
        (["10.0.9.9", "10.0.0.1"], "unreachable", False),
        (["10.0.9.9", None], "unreachable", False),
        (["10.0.9.9"] * 4, "refused", False),
    ],
)
def test_an_address_change_needs_every_resolver_and_a_silent_old_address(
    resolved, old_address, observed
):
    cluster = hosts(
        move_address={"host": "broker-1", "address": "10.0.9.9"},
        resolve_host={"addresses": resolved},
        probe={"answers": [old_address]},
    )

    assert AddressChange().inject(cluster, ONE).observed is observed
    assert cluster.moved == {1: "10.0.9.9"}


@pytest.mark.parametrize("unchanged", [None, "probe", "probe_from_outside", "dropped_packets"])
@pytest.mark.parametrize("crash", [False, True])
def test_a_vanished_host_needs_every_check(crash, unchanged):
    def cut(rules):
        assert rules == [{"container_pid": 1, "everything": True}]
        cluster.cuts |= {frozenset((1, 2)), frozenset((1, 3))}
        cluster.deaf.add(1)

    cluster = Hosts(controllers=(), responses={"cut": cut}).leased(LEASE)
    if unchanged:
        cluster.lie(unchanged)

    assert HostVanish(crash=crash).inject(cluster, ONE).observed is (unchanged is None)
    assert (cluster.processes[1] is None) is crash
    assert HostVanish(crash=crash).heal(cluster, ONE).observed
    assert cluster.probe_from_outside(ONE, timeout_s=1) == {1: Answer.ANSWERED}


def neighbours(shape, brokers):
    """Return the brokers that each one still reaches, itself included, with broker 2 as victim."""
    nodes = FakeCluster(spec=ClusterSpec(brokers=brokers)).brokers
    cut = {frozenset(pair) for pair in shaped_pairs(shape, nodes, nodes, nodes[1:2])}
    return {a.node_id: {b.node_id for b in nodes if frozenset((a, b)) not in cut} for a in nodes}


@pytest.mark.parametrize("brokers", range(4, 10))
def test_in_a_ring_each_broker_reaches_a_different_majority(brokers):
    reached = neighbours("ring", brokers).values()

    assert all(brokers / 2 < len(each) < brokers for each in reached)
    assert len(set(map(frozenset, reached))) == brokers


@pytest.mark.parametrize("brokers", range(3, 10))
def test_one_broker_is_the_bridge_and_the_victim_is_in_the_minority(brokers):
    (bridge,) = (
        node for node, each in neighbours("bridge", brokers).items() if len(each) == brokers
    )

    assert bridge != 2
    assert len(neighbours("majority", brokers)[2]) == (brokers - 1) // 2


@pytest.mark.parametrize(
    ("fault", "affected"),
    [
        (Partition(), {1}),
        (Partition(shape="majority"), {1, 2}),
        (Partition(shape="bridge"), {1, 2, 4, 5}),
        (Partition(shape="ring"), {1, 2, 3, 4, 5}),
        (Partition(groups=((3,), (4,))), {1, 3, 4}),
    ],
)
def test_the_verifier_counts_every_node_that_a_partition_affects(fault, affected):
    evidence = fault.inject(FakeCluster(spec=ClusterSpec(brokers=5)).leased(LEASE), ONE)
    lines = [
        {"id": "1", "event": "decided", "time_ns": 1, "victims": [1]},
        {"id": "1", "event": "injected", "time_ns": 2, "evidence": {"details": evidence.details}},
    ]

    assert evidence.observed
    assert parse_faults(lines)[0].victims == affected


def test_groups_are_written_and_read_as_text():
    fault = parse_fault("partition(groups=1+2/3+4+5)")

    assert fault == Partition(groups=((1, 2), (3, 4, 5)))
    assert parse_fault(call(describe(fault))) == fault


def test_a_number_is_named_where_its_position_would_mislead():
    assert brief(Latency(ms=200, jitter=50)) == "latency(jitter=50)"
    assert brief(Latency(ms=80, jitter=50)) == "latency(80, 50)"
    assert brief(HostVanish(crash=True)) == "host_vanish(crash=on)"


@pytest.mark.parametrize(
    ("fault", "cluster", "message"),
    [
        ("latency(ms=0)", {}, "ms=0 is invalid"),
        ("latency(ms=20,jitter=30)", {}, "jitter=30 is invalid"),
        ("packet_loss(100)", {}, "percent=100 is invalid"),
        ("bandwidth(1)", {}, "kbit=1 is invalid"),
        ("bandwidth", {"brokers": 1}, "needs a second node"),
        ("cpu_limit(0)", {}, "percent=0 is invalid"),
        ("clock_jump(90000)", {}, "by_s=90000 is invalid"),
        ("clock_jump", {"image": "mine"}, "needs the built-in broker image"),
        ("clock_jump(-600)", {"config": [("log.retention.minutes", "15")]}, "minutes=15 expire"),
        ("address_change", {"brokers": 1}, "No other node"),
        ("partition(shape=ring)", {"brokers": 3}, "needs 4 brokers"),
        ("partition(shape=ring,groups=1/2)", {}, "either a shape or groups"),
        ("partition(groups=1+/2)", {}, "write node ids as in"),
        ("partition(groups=1/9)", {}, r"no nodes \[9\]"),
    ],
)
def test_invalid_settings_are_rejected_before_the_start(fault, cluster, message):
    with pytest.raises(UsageError, match=message):
        configured("mixed", faults=(fault,), cluster=cluster)


def test_only_runs_with_these_faults_change_the_cluster_and_check_the_machine():
    default = configured("mixed")
    names = ("latency", "packet_loss", "bandwidth", "cpu_limit", "clock_jump", "address_change")
    chosen = configured("mixed", faults=names)

    assert (cluster_to_start(default), doctor_checks(default)) == (default.cluster, set())
    assert cluster_to_start(chosen).fake_clock
    assert len(doctor_checks(chosen) & declarations().optional_checks) == len(names)


@pytest.mark.parametrize("has_disks", [False, True])
def test_every_agent_is_unconfined_and_only_one_with_disks_gets_loop_devices(has_disks):
    rights = agent_rights(has_disks=has_disks)

    assert "apparmor=unconfined" in rights["security_opt"]
    assert bool(rights["device_cgroup_rules"]) is has_disks


def test_a_machine_without_the_mechanism_is_rejected(monkeypatch):
    response = b'{"checks": [{"name": "rate limit", "required": false, "error": "No ifb."}]}'
    monkeypatch.setattr(agent_check, "ensure_agent_image", lambda say: "agent")
    monkeypatch.setattr(agent_check, "_self_check", lambda *_, only: response)

    with pytest.raises(EnvironmentBroken, match="lacks rate limit: No ifb"):
        agent_check.require_checks({"rate limit"}, say=print)


@pytest.mark.parametrize(
    ("active", "new", "on_same_node", "on_another"),
    [
        (Latency(), PacketLoss(), True, True),
        (Latency(), BrokerKill(), True, True),
        (Latency(), Bandwidth(), False, True),
        (PacketLoss(), Bandwidth(), False, True),
        (Latency(), Partition(), False, True),
        (Partition(), Latency(), False, True),
        (CpuLimit(), CpuLimit(percent=9), False, True),
        (ClockJump(), ClockJump(by_s=9), False, True),
        (Partition(), AddressChange(), False, False),
        (AddressChange(), Partition(), False, True),
    ],
)
def test_which_faults_overlap(active, new, on_same_node, on_another):
    assert can_overlap(active.traits, new.traits, shares_victim=True) is on_same_node
    assert can_overlap(active.traits, new.traits, shares_victim=False) is on_another
