"""Rolling restarts, upgrades and --kafka-dist on real clusters."""

import json
import subprocess
import sys

import docker
import pytest

from faults.operations.node_upgrade import NodeUpgrade
from faults.operations.rolling_restart import RollingRestart
from faults.operations.upgrade import Upgrade
from faults.scheduling.targets import AllBrokers
from faults.support.node_version import running_version, version_of
from harness.cluster.container_agent import ContainerAgent
from harness.cluster.docker import cleanup
from harness.core.builds.distribution import read_distribution
from harness.core.cluster import Lease
from harness.core.deployment.spec import ClusterSpec
from harness.core.version import DEFAULT_KAFKA
from harness.core.wait import wait_until
from harness.journals.run_dir import read_lines
from kafka_chaos import Chaos, launch
from tests.suites.leftovers import labels_of
from tests.suites.release_tarball import release_tarball
from tests.suites.witnesses import READY, end_offset, produce

pytestmark = [pytest.mark.docker, pytest.mark.nightly]

RUN = (sys.executable, "-m", "kafka_chaos", "run", "--seed", "1", "--rate", "200")


@pytest.fixture(scope="module")
def tarball():
    return release_tarball(DEFAULT_KAFKA)


def leased(cluster, name):
    return cluster.leased(Lease(fault_id=name, hold_s=60, limit_s=120))


def running(cluster):
    return [running_version(leased(cluster, "read"), node) for node in cluster.brokers]


def perform(cluster, operation, target):
    chaos = Chaos(cluster, seed=1)
    with chaos(operation, target, hold_s=300):
        pass
    return chaos.evidence[-1].details


class WithoutSwitch:
    """A cluster whose agent acknowledges `switch_version` and does nothing."""

    def __init__(self, cluster):
        self._cluster = cluster

    def __getattr__(self, name):
        return getattr(self._cluster, name)

    def ask_agent(self, node, verb, **arguments):
        if verb == "switch_version":
            return arguments
        return self._cluster.ask_agent(node, verb, **arguments)


def test_a_kraft_cluster_is_upgraded_to_a_build_in_steps(tarball, tmp_path):
    old, new = "3.9.1", read_distribution(tarball).label
    upgrade = Upgrade(str(tarball), mixed_s=0, finalize="features")
    with launch(ClusterSpec(kafka=old, upgrade_to=str(tarball)), folder=tmp_path) as cluster:
        first, second, _ = cluster.brokers
        written = produce(cluster, READY, records=20)
        before = cluster.operations.features()["metadata.version"].finalized

        control, unchanged = NodeUpgrade(new), WithoutSwitch(leased(cluster, "control"))
        assert control.inject(unchanged, [second]).observed
        assert not control.heal(unchanged, [second]).observed
        cluster.await_full_isr([READY], timeout_s=90)

        assert "features_after" not in perform(cluster, upgrade, first)
        assert cluster.operations.features()["metadata.version"].finalized == before
        with Chaos(cluster, seed=1)("broker_kill", first):
            assert version_of(leased(cluster, "read"), first) == new
        assert running(cluster) == [new, old, old]
        cluster.await_full_isr([READY], timeout_s=90)

        details = perform(cluster, upgrade, AllBrokers())

        assert sorted(details["restarted"]) == [2, 3]
        assert running(cluster) == [new] * 3
        assert details["features_before"]["metadata.version"] == before
        assert details["features_after"]["metadata.version"] > before
        assert details["features_after"]["transaction.version"] >= 2
        assert details["protocol_version"] == new
        assert end_offset(cluster, READY) == written


def test_brokers_before_message_format_v2_are_upgraded_and_restarted(tmp_path):
    spec = ClusterSpec(kafka="0.10.2.2", upgrade_to="2.8.2", brokers=2)
    with launch(spec, folder=tmp_path) as cluster:
        details = perform(cluster, Upgrade("2.8.2", mixed_s=0), AllBrokers())
        controller = cluster.controller()
        restarted = perform(cluster, RollingRestart(pause_s=0), AllBrokers())["restarted"]

        assert details["protocol"] == "2.8"
        assert "protocol_version" not in details
        assert restarted[-1] == controller.node_id
        assert running(cluster) == ["2.8.2"] * 2
        assert all(len(cluster.exit_statuses(broker)) == 3 for broker in cluster.brokers)


@pytest.mark.parametrize("fault", ["upgrade", "rolling_restart"])
def test_no_node_stays_down_after_the_harness_is_killed(tarball, tmp_path, fault):
    kafka = ("--kafka", "3.9.1") if fault == "upgrade" else ("--kafka-dist", str(tarball))
    flags = (*kafka, "--faults", fault, "--duration", "60s", "--lease-margin", "15s")
    run_dir, engine = tmp_path / "latest", docker.from_env()

    def is_restarting():
        journal = run_dir / "faults.jsonl"
        return journal.exists() and any(each.get("parent") for each in read_lines(journal))

    with subprocess.Popen([*RUN, "--store", str(tmp_path), *flags]) as harness:
        try:
            wait_until(is_restarting, timeout_s=600, what="the first restart", interval_s=0.02)
            labels = labels_of(run_dir)
            (own,) = engine.containers.list(filters={"label": [*labels, "kafka-chaos.agent"]})
            agent = ContainerAgent(own)
            nodes = [
                each for each in engine.containers.list(filters={"label": labels}) if each != own
            ]
            pids = [node.attrs["State"]["Pid"] for node in nodes]
            wait_until(lambda: is_stopping(agent), timeout_s=120, what="a SIGTERM", interval_s=0.02)
        finally:
            harness.kill()
    try:
        wait_until(lambda: not agent.ask("leases")["leases"], timeout_s=120, what="lease expiry")

        healed = b"".join(agent.stream(["cat", "/run/kafka-chaos/healed.jsonl"])).splitlines()
        assert "start" in {json.loads(entry)["action"].split()[0] for entry in healed}
        probes = [{"container_pid": pid, "host": "127.0.0.1", "port": 9092} for pid in pids]

        def all_respond():
            return set(agent.ask("probe", probes=probes, timeout_ms=1000)["answers"]) == {
                "answered"
            }

        wait_until(all_respond, timeout_s=120, what="every node to respond")
    finally:
        agent.close()
        cleanup.clean(owner=labels[1].partition("=")[2], say=print)


def is_stopping(agent):
    """Return whether a lease holds the restart of a JVM that was signalled."""
    leases = agent.ask("leases")["leases"]
    return any(
        action["kind"] == "start" and action["pid"] for each in leases for action in each["actions"]
    )
