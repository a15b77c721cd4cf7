"""Log directories, loop devices and the agent's rights in a built-in cluster."""

import pytest

from harness.cluster.docker import cleanup
from harness.cluster.docker.loop_disks import DISKS_LABEL
from harness.cluster.docker.topology import render
from harness.core.deployment.spec import ClusterSpec
from harness.core.errors import ClusterBroken, HealFailed, UsageError
from harness.host.owner import owner as own_identity
from harness.provision.templates import read_yaml
from tests.unit.fake_engine import PROJECT, FakeEngine, FakeObject


def rendered(**settings):
    topology = render(ClusterSpec(**settings), run="r", owner="o", image="b", agent_image="a")
    properties = dict(line.split("=", 1) for line in topology.nodes[0].properties.splitlines())
    return topology, read_yaml(topology.compose), properties


@pytest.mark.parametrize("log_dirs", [1, 2])
def test_a_cluster_without_disks_has_no_additional_rights(log_dirs):
    topology, compose, properties = rendered(log_dirs=log_dirs)

    agent = compose["services"]["agent"]
    assert "device_cgroup_rules" not in agent
    assert agent["security_opt"] == ["seccomp=unconfined", "apparmor=unconfined"]
    assert DISKS_LABEL not in agent["labels"]
    assert not any(node.disks for node in topology.nodes)
    assert len(properties["log.dirs"].split(",")) == log_dirs
    assert ("metadata.log.dir" in properties) == (log_dirs > 1)


def test_every_directory_has_a_disk_that_the_node_waits_for():
    topology, compose, properties = rendered(log_dirs=2, disk_mib=100, controllers=1)

    broker, *_, controller = topology.nodes
    folders = [*properties["log.dirs"].split(","), properties["metadata.log.dir"]]
    assert [disk.folder for disk in broker.disks] == folders
    assert [disk.size_mib for disk in broker.disks] == [100, 100, 256]
    assert [disk.folder for disk in controller.disks] == [controller.data]
    assert all(f"-d {each}" in compose["services"]["broker-1"]["command"][-1] for each in folders)
    names = [disk.image.rpartition("/")[2] for node in topology.nodes for disk in node.disks]
    assert len(set(names)) == len(names)
    assert all(name.startswith(f"{topology.project}-") for name in names)
    assert compose["services"]["agent"]["device_cgroup_rules"] == ["b 7:* rmw", "c 10:237 rmw"]
    assert compose["volumes"]["broker-1"]["labels"][DISKS_LABEL] == "a"


def test_a_broker_with_zookeeper_has_no_metadata_disk():
    topology, _, properties = rendered(kafka="2.8.2", disk_mib=100)

    assert [disk.folder for disk in topology.nodes[0].disks] == [properties["log.dirs"]]
    assert "metadata.log.dir" not in properties


@pytest.mark.parametrize(
    ("settings", "message"),
    [
        ({"log_dirs": 0}, "choose 1 to 8"),
        ({"disk_mib": 10}, "too small"),
        ({"log_dirs": 2, "kafka": "3.6.2"}, "only one log directory under KRaft"),
        ({"disk_mib": 100, "compose": "c.yaml"}, "built-in cluster"),
        ({"log_dirs": 2, "config": (("metadata.log.dir", "/m"),)}, "leave it out"),
    ],
)
def test_impossible_storage_is_rejected(settings, message):
    with pytest.raises(UsageError, match=message):
        ClusterSpec(**settings)


def broker(project, owner):
    labels = {"kafka-chaos": "1", "kafka-chaos.owner": owner, DISKS_LABEL: "a", PROJECT: project}
    return FakeObject(f"{project}-broker-1", labels)


def test_clean_thaws_before_it_removes_and_spares_active_runs(monkeypatch):
    ended, active, calls = broker("kc-1", "0@0"), broker("kc-2", own_identity()), []

    def release(_engine, project, _labels, *, await_detached):
        calls.append((project, ended.gone, await_detached))
        if await_detached:
            raise ClusterBroken("still attached")

    monkeypatch.setattr(cleanup, "connect", lambda **_: FakeEngine(ended, active))
    monkeypatch.setattr(cleanup, "release_disks", release)

    with pytest.raises(HealFailed, match="still attached"):
        cleanup.clean(say=lambda _: None)

    assert calls == [("kc-1", False, False), ("kc-1", True, True)]
