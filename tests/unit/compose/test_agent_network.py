"""The parts of the agent's network and host mechanisms that need no kernel."""

from ipaddress import IPv4Network
from random import Random

import pytest

from fault_agent import AgentError, actions, leases, packet_queue, queues
from fault_agent.addresses import free_address, with_host
from fault_agent.cgroups import membership, v2_options
from fault_agent.packet_queue import DelayLine
from fault_agent.processes import Process
from fault_agent.traffic import Traffic

LEASE = {"id": "1", "limit_s": 30}


def test_a_delay_line_releases_nothing_early_and_keeps_the_order():
    line = DelayLine(200, 50, Random(1))
    for packet_id in range(1, 101):
        line.add(packet_id, packet_id / 1000)

    assert line.pop_due(0.150) is None
    released = [line.pop_due(ms / 1000) for ms in range(151, 351)]

    in_order = [packet_id for packet_id in released if packet_id]
    assert in_order == sorted(in_order)
    assert in_order[-1] == 100
    assert len(in_order) > 3


def test_a_packet_between_two_selected_ports_meets_one_loss_rule():
    by_source, by_destination = Traffic(ports=(9092, 9093)).iptables_matches()

    assert by_source.endswith('>>16=9092,9093"')
    assert ">>16=0:9091,9094:65535 && " in by_destination


def test_all_traffic_excludes_loopback():
    assert Traffic().iptables_matches() == ["! -i lo"]


def test_a_peer_is_the_source_of_incoming_packets_and_the_destination_of_outgoing_ones():
    traffic = Traffic(peers=("10.0.0.2",))

    lines = queues.tc_commands(["eth0"], traffic, "tbf", ["ingress", "egress"]).splitlines()

    assert "ingress protocol ip prio 1 u32 match ip src 10.0.0.2/32 " in lines[-2]
    assert "egress protocol ip prio 1 u32 match ip dst 10.0.0.2/32 " in lines[-1]


@pytest.mark.parametrize(("has_netem", "method"), [(True, "netem"), (False, "NFQUEUE")])
def test_a_delay_uses_netem_if_the_kernel_accepts_it(monkeypatch, tmp_path, has_netem, method):
    def run(_, argv, stdin=""):
        if "netem" in stdin and not has_netem:
            raise AgentError("Specified qdisc kind is unknown.")
        inputs.append(stdin)
        return "[]"

    inputs = []
    container = Process(pid=7, start_ticks=1, state="S", parent=1, command="supervisor")
    monkeypatch.setattr(leases, "FOLDER", tmp_path)
    monkeypatch.setattr(actions, "require_container", lambda _: container)
    monkeypatch.setattr(actions, "is_living", lambda *_: True)
    monkeypatch.setattr(packet_queue, "start", lambda *_, **__: 1)
    for module in ("queues", "traffic"):
        monkeypatch.setattr(f"fault_agent.{module}.run_in_network", run)

    assert queues.delay_packets(7, {}, 200, LEASE, 50) == {"method": method}

    assert ("delay 200ms 50ms" if has_netem else "-j NFQUEUE --queue-num 1") in inputs[-1]
    assert len(leases.Leases().get("1").actions) == 1
    with pytest.raises(AgentError, match="only one"):
        queues.limit_rate(7, {}, 500, {**LEASE, "id": "2"})


def test_a_new_address_is_never_one_that_was_used_before():
    network = IPv4Network("172.19.0.0/16")

    assert free_address(network, ["172.19.0.2", "fe80::1"]) == "172.19.255.254"
    assert free_address(network, ["172.19.0.2", "172.19.255.250"]) == "172.19.255.249"
    with pytest.raises(AgentError, match="no address left"):
        free_address(network, ["172.19.128.1"])


def test_a_host_has_one_entry():
    hosts = "127.0.0.1\tlocalhost\n172.19.0.2\tbroker-1\n172.19.9.9\tbroker-10\n"

    assert with_host(hosts, "broker-1", "172.19.255.254") == (
        "127.0.0.1\tlocalhost\n172.19.9.9\tbroker-10\n172.19.255.254\tbroker-1\n"
    )


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("3:cpuset:/x\n2:cpu,cpuacct:/docker/a\n0::/y\n", ("cpu,cpuacct", "/docker/a")),
        ("0::/\n", ("", "/")),
    ],
)
def test_a_controller_is_found_in_either_cgroup_version(text, expected):
    assert membership(text, "cpu") == expected


@pytest.mark.parametrize(
    ("options", "expected"),
    [
        ("rw,nsdelegate,memory_recursiveprot", "nsdelegate,memory_recursiveprot"),
        ("rw,seclabel,nsdelegate", "nsdelegate"),
        ("rw", ""),
    ],
)
def test_cgroup_v2_is_mounted_with_the_options_of_the_host(options, expected):
    mountinfo = (
        "22 27 0:21 / /sys rw,nosuid shared:7 - sysfs sysfs rw\n"
        f"31 22 0:26 / /sys/fs/cgroup rw,nosuid,nodev shared:9 - cgroup2 cgroup2 {options}\n"
    )

    assert v2_options(mountinfo) == expected
