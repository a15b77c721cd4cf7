"""The agent's mechanisms on a host with systemd, cgroup v2, AppArmor, netem and nftables."""

from itertools import count

import pytest

from faults.cpu_limit import CpuLimit
from faults.disk_slow import DiskSlow
from faults.latency import Latency
from faults.packet_loss import PacketLoss
from faults.support.loop_disks import try_writes
from harness.core.cluster import Lease
from harness.core.wait import wait_until
from harness.provision.agent_check import try_agent
from harness.provision.images import agent_image

pytestmark = pytest.mark.timeout(4 * 3600)

FAULT_IDS = count(1)


def leased(cluster, limit_s=900):
    return cluster.leased(Lease(fault_id=str(next(FAULT_IDS)), hold_s=1, limit_s=limit_s))


def output(cluster, *command):
    return b"".join(cluster.agent.stream(command)).decode().strip()


def cgroup_file(cluster, node, name):
    """Read a node's cgroup file through its own mount, not through the agent's commands."""
    return output(cluster, "cat", f"/proc/{cluster.pid(node)}/root/sys/fs/cgroup/{name}")


def cgroup_mount(cluster):
    return output(cluster, "grep", " cgroup2 ", "/proc/1/mountinfo")


def inject_and_heal(cluster, fault, node):
    cluster = leased(cluster)
    injected = fault.inject(cluster, [node])
    healed = fault.heal(cluster, [node])
    assert injected.observed, injected
    assert healed.observed, healed
    return injected


def eventually(condition, what):
    wait_until(condition, timeout_s=300, interval_s=1, what=what)


class TestWithoutDisks:
    def test_the_guest_has_nsdelegate_and_apparmor(self, plain):
        files = [f"/proc/{plain.pid(node)}/attr/current" for node in plain.nodes]

        assert "nsdelegate" in cgroup_mount(plain)
        assert output(plain, "cat", *files).splitlines() == [
            "docker-default (enforce)",
            "unconfined",
        ]

    def test_cpu_limit_throttles_a_node(self, plain):
        node = plain.nodes[0]
        busy = f"/proc/{plain.pid(node)}/root/tmp/busy"
        output(plain, "touch", busy)
        try:
            inject_and_heal(plain, CpuLimit(percent=2), node)
        finally:
            output(plain, "rm", busy)

        assert cgroup_file(plain, node, "cpu.max") == "max 100000"

    def test_a_restarted_node_gets_its_cpu_weight_back(self, plain):
        node, cluster = plain.nodes[0], leased(plain)
        before = cgroup_file(plain, node, "cpu.weight")
        old = cluster.process_of(node)

        cluster.signal(node, "SIGKILL")
        cluster.start(node)

        eventually(lambda: cluster.process_of(node) not in (None, old), "a new process")
        eventually(lambda: cgroup_file(plain, node, "cpu.weight") == before, "the usual weight")
        assert (before, cluster.exit_statuses(node)) == ("100", (137,))

    def test_the_cpu_weight_is_written_in_the_unit_of_cgroup_v2(self, plain):
        node = plain.nodes[1]

        plain.agent.ask("set_cpu_weight", container_pid=plain.pid(node), weight=800)

        assert cgroup_file(plain, node, "cpu.weight") == "800"
        plain.agent.ask("set_cpu_weight", container_pid=plain.pid(node), weight=100)

    def test_a_lease_heals_a_partition_of_an_unconfined_node(self, plain):
        first, second = plain.nodes
        cluster = leased(plain, limit_s=120)

        def reaches():
            return plain.probe([(first, second)], timeout_s=3)[1, 2].value == "refused"

        assert reaches()
        cluster.cut([(second, first)], listener="all")
        assert not reaches()
        assert cluster.dropped_packets() > 0
        eventually(lambda: not plain.agent.ask("leases")["leases"], "the lease to expire")
        assert reaches()

    def test_latency_uses_netem(self, plain):
        injected = inject_and_heal(plain, Latency(ms=1000), plain.nodes[0])

        assert injected.details["method"] == "netem"

    def test_packet_loss_drops_packets(self, plain):
        inject_and_heal(plain, PacketLoss(percent=20), plain.nodes[0])

    def test_a_mount_from_the_hosts_cgroup_namespace_keeps_the_hosts_options(self, plain):
        before = cgroup_mount(plain)

        # systemd is in that namespace, like a node with `cgroup: host`.
        plain.agent.ask("cpu_usage", container_pid=1)

        assert "nsdelegate,memory_recursiveprot" in before
        assert cgroup_mount(plain) == before


class TestWithDisks:
    @pytest.mark.parametrize("fault", [DiskSlow(), DiskSlow(iops=5)], ids=["bytes", "iops"])
    def test_disk_slow_limits_writes(self, with_disks, fault):
        node = with_disks.nodes[0]
        cluster = leased(with_disks)

        injected = fault.inject(cluster, [node])
        limits = cgroup_file(cluster, node, "io.max")
        fault.heal(cluster, [node])

        # The emulated disk may be too slow for the fault's own proof that it was fast before.
        assert ("wiops=5" if fault.iops else "wbps=262144") in limits
        assert injected.details["limited_write_s"][1] >= 0.7
        assert cgroup_file(cluster, node, "io.max") == ""

    def test_a_frozen_disk_blocks_writes(self, with_disks):
        node, cluster = with_disks.nodes[0], leased(with_disks)

        cluster.ask_agent(node, "disk_freeze")
        frozen = try_writes(cluster, node, timeout_ms=10_000)
        cluster.ask_agent(node, "disk_thaw")

        assert (frozen, try_writes(cluster, node)) == ("blocked", "written")


def test_doctor_finds_every_mechanism_working(guest):
    summary = try_agent(agent_image())

    assert "unavailable" not in summary
    assert all(name in summary for name in ("CPU limit", "disk_slow", "failpoints"))
