"""rolling_restart and upgrade on a fake cluster, and the agent's switch between versions."""

import base64
from dataclasses import dataclass, field, replace

import pytest

from fault_agent import AgentError, installation
from fault_agent.arguments import call
from faults.operations.rolling_restart import RollingRestart
from faults.operations.upgrade import Upgrade
from faults.support.node_version import version_of
from harness.core.changes import FeatureLevels
from harness.core.cluster import Lease
from harness.core.deployment.spec import ClusterSpec
from harness.core.errors import UsageError
from harness.run.scenario_run import ScenarioRun
from tests.scenarios import configured
from tests.unit.fake_operations import FakeOperations, OperatedCluster

PROTOCOL, FORMAT = "inter.broker.protocol.version", "log.message.format.version"
LEVELS = {"metadata.version": (21, 30), "transaction.version": (0, 2), "kraft.version": (0, 1)}


class Controller(FakeOperations):
    def features(self):
        return {
            name: FeatureLevels(finalized=level, max_supported=highest)
            for name, (level, highest) in LEVELS.items()
        }


@dataclass
class UpgradableCluster(OperatedCluster):
    """`ignores` names what a restarted node does not pick up: "jars" or "properties"."""

    ignores: str = ""
    installed: dict = field(default_factory=dict)
    switches: list = field(default_factory=list)

    def _installed_version(self, node):
        return {"version": self.installed.get(node.node_id, self.spec.kafka)}

    def _switch_version(self, node, *, version, properties):
        assert self.process_of(node) is None
        self.installed[node.node_id] = version
        self.switches.append((node.node_id, dict(line.split("=") for line in properties)))
        return {"version": version}

    def _jvm(self, node):
        version = self.spec.kafka if self.ignores == "jars" else self.installed[node.node_id]
        return {"jars": [f"/opt/kafka-versions/{version}/libs/kafka.jar", "/opt/agent.jar"]}

    def _read(self, broker, *, path, limit=None, offset=None):
        if offset is None:
            return super()._read(broker, path=path, limit=limit)
        protocol = "3.9-IV0" if self.ignores == "properties" else self.switches[-1][1][PROTOCOL]
        return {"base64": base64.b64encode(f"values:\n\t{PROTOCOL} = {protocol}\n".encode())}


def cluster_of(folder, old, new, **more):
    spec = ClusterSpec(kafka=old, upgrade_to=new)
    return UpgradableCluster(spec=spec, operations=Controller(folder, 3), **more)


def perform(operation, cluster, victims=None):
    leased = cluster.leased(Lease(fault_id="1", hold_s=0, limit_s=60))
    victims = victims or cluster.brokers
    assert operation.inject(leased, victims).observed
    return operation.heal(leased, victims)


def test_a_rolling_restart_stops_one_node_at_a_time_and_the_controller_last(tmp_path):
    cluster = cluster_of(tmp_path, "4.4.0", None)

    assert perform(RollingRestart(pause_s=0, rounds=2), cluster).details == {
        "restarted": [1, 3, 2] * 2
    }
    steps = [line for line in dict.fromkeys(cluster.log) if not line.startswith("hold_down")]
    assert steps == [f"{step} {node}" for node in (1, 3, 2) for step in ("SIGTERM", "start")]


def test_the_next_node_waits_until_the_last_one_is_in_sync(tmp_path, monkeypatch):
    monkeypatch.setattr("faults.operations.rolling_restart._CATCH_UP_S", 0.01)
    cluster = cluster_of(tmp_path, "4.4.0", None)
    states = cluster.operations.states
    states["orders", 1] = replace(states["orders", 1], isr=(2, 3))

    evidence = perform(RollingRestart(pause_s=0), cluster)

    assert not evidence.observed
    assert "broker 1 to rejoin its ISRs" in evidence.details["error"]
    assert list(cluster.exits) == [1]


@pytest.mark.parametrize(
    ("finalize", "raised", "is_final"),
    [
        ("never", [], False),
        ("metadata", [("metadata.version", (30,))], False),
        ("features", [("metadata.version", (30,)), ("transaction.version", (2,))], True),
    ],
)
def test_kraft_raises_the_requested_features(tmp_path, finalize, raised, is_final):
    cluster = cluster_of(tmp_path, "3.9.1", "4.4.0")

    evidence = perform(Upgrade("4.4.0", finalize=finalize), cluster)

    assert evidence.observed
    assert cluster.switches == [(1, {}), (3, {}), (2, {})]
    assert [(change.name, change.value) for change in cluster.operations.applied] == raised
    assert ("protocol_version" in evidence.details) is is_final


def test_nothing_is_raised_while_a_node_is_old(tmp_path):
    cluster = cluster_of(tmp_path, "3.9.1", "4.4.0")

    assert perform(Upgrade("4.4.0"), cluster, cluster.brokers[:2]).observed

    assert [version_of(cluster, node) for node in cluster.brokers] == ["4.4.0", "4.4.0", "3.9.1"]
    assert cluster.operations.applied == []


@pytest.mark.parametrize(
    ("old", "new", "rolls"),
    [
        ("2.8.2", "3.9.1", [{PROTOCOL: "2.8"}, {PROTOCOL: "3.9"}]),
        ("2.8.1", "2.8.2", [{PROTOCOL: "2.8"}]),
        ("0.10.2.2", "0.11.0.3", [{PROTOCOL: "0.10.2", FORMAT: "0.10.2"}, {PROTOCOL: "0.11.0"}]),
    ],
)
def test_zookeeper_mode_raises_the_protocol_in_a_second_roll(tmp_path, old, new, rolls):
    cluster = cluster_of(tmp_path, old, new)

    assert perform(Upgrade(new), cluster).observed
    assert cluster.switches == [(node, roll) for roll in rolls for node in (1, 3, 2)]


@pytest.mark.parametrize("ignores", ["jars", "properties"])
def test_a_node_that_returns_unchanged_ends_the_upgrade_unconfirmed(tmp_path, ignores):
    cluster = cluster_of(tmp_path, "2.8.2", "3.9.1", ignores=ignores)

    assert not perform(Upgrade("3.9.1"), cluster).observed
    assert list(cluster.exits) == [1]
    assert len(cluster.running()) == 3


def test_a_cluster_with_one_version_is_not_touched(tmp_path):
    cluster = cluster_of(tmp_path, "3.9.1", None)

    with pytest.raises(UsageError, match=r"start it with upgrade_to='4\.4\.0'"):
        perform(Upgrade("4.4.0"), cluster)
    assert cluster.log == []


@pytest.mark.parametrize(
    ("cluster", "faults", "message"),
    [
        ({"kafka": "4.4.0"}, ["upgrade(4.4.0)"], "already runs"),
        ({"kafka": "4.4.0"}, ["upgrade(3.9.1)"], "does not downgrade"),
        ({"kafka": "2.8.2"}, ["upgrade(4.4.0)"], "only KRaft"),
        ({"kafka": "3.9.1", "metadata": "zookeeper"}, ["upgrade(4.0.0)"], "only KRaft"),
        ({"kafka": "3.9.1", "features": [("metadata.version", 6)]}, ["upgrade"], "3.3. or later"),
        ({"kafka": "2.3.1"}, ["upgrade(3.6.0)"], "KIP-902"),
        ({"kafka": "3.9.1", "image": "mine"}, ["upgrade"], "built-in image"),
        ({"kafka": "3.9.1"}, ["upgrade(4.3.1)", "upgrade(4.4.0)"], "one version only"),
        ({"kafka": "3.9.1", "brokers": 4}, ["upgrade", "broker_replace"], "cannot be combined"),
        ({}, ["rolling_restart(rounds=0)"], "at least 1 round"),
        ({"kafka": "3.9.1"}, ["upgrade(mixed_s=-1)"], "0 or more"),
        ({"kafka": "3.9.1"}, ["upgrade(latest)"], "Cannot read the Kafka build latest"),
    ],
)
def test_an_unsupported_upgrade_is_rejected_before_the_start(cluster, faults, message):
    with pytest.raises(UsageError, match=message):
        configured("mixed", cluster=cluster, faults=tuple(faults))


@pytest.mark.parametrize(
    ("old", "new"), [("2.4.0", "3.9.1"), ("2.3.1", "3.5.2"), ("3.3.2", "4.4.0")]
)
def test_a_supported_upgrade_installs_both_versions(old, new):
    scenario = configured("mixed", cluster={"kafka": old}, faults=(f"upgrade({new})",))

    assert ScenarioRun(scenario).cluster == replace(scenario.cluster, upgrade_to=new)


@pytest.fixture
def container(tmp_path, monkeypatch):
    for folder in ("opt/kafka-versions/old", "opt/kafka-versions/new", "etc/kafka-chaos"):
        (tmp_path / folder).mkdir(parents=True)
    (tmp_path / "opt/kafka").symlink_to("kafka-versions/old")
    (tmp_path / "etc/kafka-chaos/server.properties").write_text("a=1\nb=2\n")
    monkeypatch.setattr(installation, "path_inside", lambda _, path: tmp_path / path[1:])
    monkeypatch.setattr(installation, "require_container", lambda _: None)
    monkeypatch.setattr(installation, "jvm_of", lambda pid: pid == 2 or None)
    return tmp_path


def test_the_agent_switches_the_link_and_replaces_properties(container):
    call(installation.switch_version, {"container_pid": 1, "version": "new", "properties": ["a=3"]})

    assert installation.installed_version(1) == {"version": "new"}
    assert (container / "etc/kafka-chaos/server.properties").read_text() == "b=2\na=3\n"


@pytest.mark.usefixtures("container")
@pytest.mark.parametrize(
    ("pid", "version", "message"), [(2, "new", "while the JVM runs"), (1, "..", "not installed")]
)
def test_the_agent_refuses_a_running_node_and_an_unknown_version(pid, version, message):
    with pytest.raises(AgentError, match=message):
        installation.switch_version(pid, version)

    assert installation.installed_version(1) == {"version": "old"}
