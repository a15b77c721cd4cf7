"""External brokers: a cluster that the run has not started, with faults from commands."""

import json
import os
import signal
import stat
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from harness.cluster.docker.docker_cluster import DockerCluster
from harness.core.wait import wait_until
from kafka_chaos import ClusterSpec, launch

pytestmark = [pytest.mark.docker, pytest.mark.nightly]

FLAGS = ("--rate", "200", "--seed", "5", "--json")
# The brokers run as root, so an ordinary user signals them from a container that shares their pids.
KILL = """docker exec $(cat agent) sh -c 'kill "$@"' -"""
FREEZE = f"for id; do {KILL} -STOP $(cat pid-$id) || exit 1; done"
THAW = f"{KILL} -CONT $(cat pid-*)"
LOOK = "for id; do grep '^State:.*stopped' /proc/$(cat pid-$id)/status || exit 1; done"


@pytest.fixture(scope="module")
def cluster() -> Iterator[DockerCluster]:
    with launch(ClusterSpec(brokers=3)) as cluster:
        yield cluster


@pytest.fixture
def commands(cluster: DockerCluster, tmp_path: Path) -> str:
    """Return a fault that freezes brokers, given their pids."""
    (tmp_path / "agent").write_text(cluster.agent.name, encoding="utf-8")
    for broker in cluster.brokers:
        process = cluster.process_of(broker)
        assert process is not None
        (tmp_path / f"pid-{broker.node_id}").write_text(f"{process.pid}\n", encoding="utf-8")
    return _fault(tmp_path, FREEZE, THAW, LOOK)


def _fault(folder: Path, *lines: str) -> str:
    paths = []
    for name, line in zip(("break", "heal", "look"), lines, strict=True):
        path = folder / f"{name}.sh"
        path.write_text(f"#!/bin/sh\ncd {folder}\n{line}\n", encoding="utf-8")
        path.chmod(path.stat().st_mode | stat.S_IXUSR)
        paths.append(str(path))
    return f"own_command({', '.join(paths)}, like=broker_pause)"


def _command(cluster: DockerCluster, store: Path, *flags: str) -> list[str]:
    return [
        *(sys.executable, "-m", "kafka_chaos.cli.main", "run", "--bootstrap", cluster.bootstrap),
        *(*flags, *FLAGS, "--store", str(store)),
    ]


def _run(cluster: DockerCluster, store: Path, *flags: str) -> dict[str, Any]:
    done = subprocess.run(
        _command(cluster, store, *flags),
        capture_output=True,
        text=True,
        timeout=900,
        check=False,
        env={**os.environ, "CI": "1"},
    )
    assert done.stdout, done.stderr[-3000:]
    verdict: dict[str, Any] = json.loads(done.stdout)
    return verdict


# This test comes first, so that its cluster is gone before the shared one starts.
def test_brokers_that_create_topics_automatically_can_be_tested(tmp_path):
    flag = tmp_path / "flag"
    fault = _fault(tmp_path, f"touch {flag}", f"rm -f {flag}", f"test -e {flag}")
    flags = ("--faults", fault, "--hold", "1s-2s", "--duration", "10s")

    with launch(ClusterSpec(brokers=3, config=(("auto.create.topics.enable", "true"),))) as cluster:
        verdict = _run(cluster, tmp_path / "runs", *flags)

        assert verdict["verdict"] == "UNKNOWN", verdict
        assert verdict["counts"]["acked"] > 1000
        assert not [topic for topic, _ in cluster.admin.partitions() if "orders" in topic]


def test_faults_by_commands_are_proven_and_felt(
    cluster: DockerCluster, commands: str, tmp_path: Path
) -> None:
    # Without the cluster's metadata log only the clients tell what was felt. Sends must be five
    # times slower than in the quiet phase, where they take over a second on a busy machine.
    flags = ("--faults", commands, "--targets", "leader_of", "--hold", "15s-17s")

    verdict = _run(cluster, tmp_path / "runs", *flags, "--duration", "45s")

    assert verdict["verdict"] == "UNKNOWN"
    assert any("replicas are not compared" in reason for reason in verdict["reasons"])
    codes = {reason["code"] for reason in verdict["reason_details"]}
    assert codes <= {"replicas-not-compared", "rule-broken"}, verdict["reasons"]
    assert verdict["counts"]["acked"] > 1000
    faults = verdict["faults"]
    assert faults
    assert all(fault["proven"] and fault["felt"] == "felt" for fault in faults), faults
    # What was made there is gone again.
    assert not cluster.partition_count("kafka-chaos-orders")


def test_lost_records_are_found(cluster: DockerCluster, tmp_path: Path) -> None:
    script, flag = tmp_path / "replace_topic.py", tmp_path / "flag"
    script.write_text(
        "from kafka_chaos import TopicSpec\n"
        "from harness.cluster.protocol.admin import Admin\n"
        "from harness.security.access import Access\n"
        "from harness.core.wait import wait_until\n"
        f"admin = Admin(Access({cluster.bootstrap!r}))\n"
        "admin.delete_topics(['kafka-chaos-orders'])\n"
        "wait_until(lambda: not admin.partitions('kafka-chaos-orders'), timeout_s=30, what='end')\n"
        "admin.create_topic(TopicSpec(name='kafka-chaos-orders', partitions=9,\n"
        "    replication_factor=3, config=(('min.insync.replicas', '2'),)))\n",
        encoding="utf-8",
    )
    lines = f"{sys.executable} {script} && touch {flag}", f"rm -f {flag}", f"test -e {flag}"
    fault = _fault(tmp_path, *lines)

    verdict = _run(
        cluster, tmp_path / "runs", "--faults", fault, "--hold", "3s-4s", "--duration", "10s"
    )

    assert verdict["verdict"] == "INVALID"
    assert verdict["anomalies"]["lost-write"]["count"] > 0


def test_a_killed_harness_leaves_no_broker_frozen(
    cluster: DockerCluster, commands: str, tmp_path: Path
) -> None:
    store = tmp_path / "runs"
    flags = ("--faults", commands, "--hold", "60s-61s", "--duration", "90s")
    with subprocess.Popen(
        _command(cluster, store, *flags), stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL
    ) as child:
        wait_until(lambda: bool(_frozen(cluster)), timeout_s=120, what="a broker to be frozen")
        os.kill(child.pid, signal.SIGKILL)

    wait_until(lambda: not _frozen(cluster), timeout_s=30, what="the guard to heal")
    cluster.admin.delete_topics(["kafka-chaos-orders"])


def _frozen(cluster: DockerCluster) -> list[int]:
    states = {broker.node_id: cluster.process_of(broker) for broker in cluster.brokers}
    return [node_id for node_id, process in states.items() if process and process.state == "T"]
