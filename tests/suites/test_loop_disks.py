"""The loop devices under the disk faults, on a cluster of one broker."""

import docker
import pytest

from faults.disk_stall import DiskStall
from harness.cluster.docker.cleanup import clean
from harness.cluster.docker.launch import launch
from harness.core.cluster import Lease
from harness.core.deployment.spec import ClusterSpec
from harness.core.errors import ClusterBroken, EnvironmentBroken
from harness.core.wait import wait_until
from harness.host.owner import owner
from tests.suites.disk_checks import host_loop_mounts, loop_images
from tests.suites.leftovers import left_behind
from tests.suites.witnesses import shell

pytestmark = pytest.mark.docker

SPEC = ClusterSpec(brokers=1, disk_mib=64)
LEASE = Lease(fault_id="1", hold_s=60, limit_s=120)


@pytest.mark.core
def test_disks_are_mounted_only_in_their_broker_and_are_removed_even_when_frozen(tmp_path):
    host_mounts = host_loop_mounts()
    cluster = launch(SPEC, run="suite-loop-disks", folder=tmp_path, say=print)
    project, (broker,) = cluster.topology.project, cluster.brokers
    try:
        (log_dir,) = cluster.layout_of(broker).log_dirs
        described = shell(broker.container, f"df -m --output=fstype,size {log_dir} | tail -1")
        kind, size_mib = described.stdout.split()
        assert kind == "ext4"
        assert 48 <= int(size_mib) <= 64
        assert len(loop_images(project)) == 2
        assert host_loop_mounts() == host_mounts
        with pytest.raises(ClusterBroken, match="not on a file system of its own"):
            cluster.leased(LEASE).ask_agent(broker, "disk_fill", folder="/var/lib/kafka/data")

        assert DiskStall().inject(cluster.leased(LEASE), [broker]).observed
    finally:
        cluster.shut_down()

    assert loop_images(project) == []
    assert left_behind(tmp_path) == []


@pytest.mark.nightly
def test_clean_releases_a_frozen_disk_whose_agent_is_gone(tmp_path):
    cluster = launch(SPEC, run="suite-loop-disks-clean", folder=tmp_path, say=print)
    (broker,) = cluster.brokers
    try:
        cluster.leased(LEASE).ask_agent(broker, "disk_freeze")
        wait_until(
            lambda: "D" in shell(broker.container, "cut -d')' -f2 /proc/*/task/*/stat").stdout,
            timeout_s=30,
            what="a thread of the broker to block on its disk",
        )
        docker.from_env().containers.get(cluster.agent.name).remove(force=True)
    finally:
        cluster.agent.close()
        clean(everything=True, owner=owner(), say=print)

    assert loop_images(cluster.topology.project) == []
    assert left_behind(tmp_path) == []


@pytest.mark.nightly
def test_disks_that_would_fill_the_host_are_rejected_before_a_broker_starts(tmp_path):
    spec = ClusterSpec(brokers=1, log_dirs=8, disk_mib=1024**3)

    with pytest.raises(EnvironmentBroken, match=r"must stay free.*lower --disk-mib"):
        launch(spec, run="suite-loop-disks-space", folder=tmp_path, say=print)

    assert left_behind(tmp_path) == []
