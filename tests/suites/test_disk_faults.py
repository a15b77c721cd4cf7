"""Each disk fault on a real cluster, checked through the broker's container and its clients."""

import pickle
import subprocess
import sys
from contextlib import contextmanager
from dataclasses import replace
from itertools import count

import pytest
from confluent_kafka import Consumer, KafkaError, Producer, TopicPartition

from faults.corrupt_batch import CorruptBatch
from faults.disk_error import DiskError
from faults.disk_full import DiskFull
from faults.disk_slow import DiskSlow
from faults.disk_stall import DiskStall
from faults.disk_wipe import DiskWipe
from faults.power_loss import PowerLoss
from harness.cluster.docker.launch import launch
from harness.core.cluster import Lease, TopicSpec
from harness.core.deployment.spec import ClusterSpec
from harness.core.wait import wait_until
from harness.provision.templates import read_yaml
from tests.suites.disk_checks import loop_images, write_error
from tests.suites.witnesses import READY, await_connects, await_end, log_end, produce, shell

pytestmark = [pytest.mark.docker, pytest.mark.nightly]

RECORDS = 40
_NUMBERS = count(1)


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    timeouts = (("broker.session.timeout.ms", "3000"), ("broker.heartbeat.interval.ms", "500"))
    spec = ClusterSpec(controllers=1, log_dirs=2, disk_mib=128, config=timeouts)
    folder = tmp_path_factory.mktemp("cluster")
    started = launch(spec, run="suite-disk-faults", folder=folder, say=print)
    yield started
    started.save_logs()
    started.shut_down()
    assert loop_images(started.topology.project) == []


@pytest.fixture
def victim(cluster):
    cluster.await_full_isr([READY], timeout_s=90)
    return cluster.brokers[0]


@pytest.fixture
def topic(cluster, victim):
    """A topic of one partition that the victim leads, with RECORDS batches on every replica."""
    name = f"topic-{next(_NUMBERS)}"
    cluster.create_topic(
        TopicSpec(name=name, partitions=1, replication_factor=3, assignment=((1, 2, 3),))
    )
    cluster.await_full_isr([name], timeout_s=90)
    assert produce(cluster, name, records=RECORDS) == RECORDS
    return name


@contextmanager
def injected(cluster, fault, victim):
    leased = cluster.leased(Lease(fault_id=str(next(_NUMBERS)), hold_s=5, limit_s=120))
    try:
        evidence = fault.inject(leased, [victim])
        assert evidence.observed, evidence.details
        yield evidence.details
    finally:
        healed = fault.heal(leased, [victim])
    assert healed.observed, healed.details
    assert fault.heal(leased, [victim]).observed
    assert cluster.agent.ask("leases")["leases"] == []


def files_of(topic, suffix):
    return f"/var/lib/kafka/disks/*/data/{topic}-0/*{suffix}"


def log_dir_of(broker, topic):
    return shell(broker.container, f"dirname /var/lib/kafka/disks/*/data/{topic}-0").stdout.strip()


def digest(broker, topic):
    return shell(broker.container, f"cat {files_of(topic, '.log')} | md5sum").stdout


def assert_replicated_again(cluster, topic, end=RECORDS):
    await_end(cluster, topic, end)
    wait_until(
        lambda: len({digest(broker, topic) for broker in cluster.brokers}) == 1,
        timeout_s=60,
        what=f"identical replicas of {topic}",
    )


def send(cluster, topic, *, size, timeout_s):
    """Send one record, and return its producer if it is still unacknowledged after the timeout."""
    producer = Producer({"bootstrap.servers": cluster.bootstrap, "enable.idempotence": True})
    producer.produce(topic, bytes(size), partition=0)
    return producer if producer.flush(timeout_s) else None


def test_a_power_loss_of_the_device_loses_only_what_was_not_synced(cluster, victim, topic):
    shell(victim.container, f"sync {files_of(topic, '.log')}")
    produce(cluster, topic, records=RECORDS)

    with injected(cluster, PowerLoss(how="device"), victim) as details:
        lost = details["cut"][victim.node_id][f"{topic}-0"]
        # A journal commit also writes later records in the last synced page.
        assert RECORDS <= lost["end_after"] < lost["end_before"] == 2 * RECORDS
        assert digest(victim, topic) != digest(cluster.brokers[1], topic)

    assert_replicated_again(cluster, topic, 2 * RECORDS)


def test_a_leader_with_a_stalled_disk_acknowledges_nothing(cluster, victim, topic):
    with injected(cluster, DiskStall(), victim):
        waiting = send(cluster, topic, size=100, timeout_s=3)
        assert waiting is not None
        assert "D" in shell(victim.container, "cut -d')' -f2 /proc/*/task/*/stat").stdout

    assert waiting.flush(60) == 0
    assert_replicated_again(cluster, topic, RECORDS + 1)


def test_a_slow_disk_delays_the_leaders_appends(cluster, victim, topic):
    with injected(cluster, DiskSlow(kib_per_s=128), victim):
        # The append needs 5 s at the limit.
        waiting = send(cluster, topic, size=640 * 1024, timeout_s=3)
        assert waiting is not None

    assert waiting.flush(60) == 0
    assert_replicated_again(cluster, topic, RECORDS + 1)


def test_iops_can_be_limited(cluster, victim):
    with injected(cluster, DiskSlow(iops=20), victim) as details:
        assert details["limited_write_s"][victim.node_id] >= 0.7


@pytest.mark.parametrize(
    ("fault", "error"), [(DiskFull, "No space left on device"), (DiskError, "Input/output error")]
)
def test_a_failed_directory_goes_offline_and_the_broker_keeps_the_other(
    cluster, victim, topic, fault, error
):
    log_dirs = list(cluster.layout_of(victim).log_dirs)
    failing = log_dir_of(victim, topic)
    before = cluster.process_of(victim)

    with injected(cluster, fault(log_dir=log_dirs.index(failing) + 1), victim):
        assert [bool(write_error(victim.container, d)) for d in log_dirs].count(True) == 1
        assert error in write_error(victim.container, failing)
        assert send(cluster, topic, size=64 * 1024, timeout_s=60) is None
        wait_until(
            lambda: cluster.leader_of(topic, 0) not in (None, victim),
            timeout_s=60,
            what="another leader",
        )
        assert cluster.process_of(victim).pid == before.pid
        assert f"Stopping serving logs in dir {failing}" in cluster.server_log(victim)

    assert write_error(victim.container, failing) == ""
    assert_replicated_again(cluster, topic, RECORDS + 1)


def test_a_wiped_broker_returns_empty_and_replicates_everything_again(cluster, victim, topic):
    with injected(cluster, DiskWipe(), victim) as details:
        lost = details["cut"][victim.node_id][f"{topic}-0"]
        assert (lost["end_after"], lost["end_before"]) == (0, RECORDS)
        listed = shell(victim.container, "find /var/lib/kafka/disks/disk-*/data -mindepth 1")
        assert (listed.returncode, listed.stdout) == (0, "")

    assert_replicated_again(cluster, topic)
    assert log_end(cluster, victim, topic) == RECORDS


def test_log_recovery_truncates_at_a_corrupt_batch(cluster, victim, topic):
    with injected(cluster, CorruptBatch(topic=topic), victim) as details:
        assert details["cut"][victim.node_id][f"{topic}-0"]["end_after"] == RECORDS // 2
        assert digest(victim, topic) != digest(cluster.brokers[1], topic)

    assert f"Found invalid messages in log segment {log_dir_of(victim, topic)}/{topic}-0" in (
        cluster.server_log(victim)
    )
    assert_replicated_again(cluster, topic)


def test_log_recovery_rebuilds_a_truncated_index(cluster, victim, topic):
    with injected(cluster, CorruptBatch(file="index", topic=topic), victim):
        size = shell(victim.container, f"stat -c %s {files_of(topic, '.index')}").stdout
        assert int(size) == 3

    assert_replicated_again(cluster, topic)


def test_a_running_leader_serves_a_corrupt_batch_which_the_consumer_rejects(cluster, victim, topic):
    def error_at(offset):
        config = {"bootstrap.servers": cluster.bootstrap, "group.id": "-", "check.crcs": True}
        consumer = Consumer(config)
        try:
            consumer.assign([TopicPartition(topic, 0, offset)])
            error = consumer.poll(30).error()
            return error and error.code()
        finally:
            consumer.close()

    with injected(cluster, CorruptBatch(live=True, topic=topic), victim):
        assert error_at(RECORDS // 2) == KafkaError._BAD_MSG

    assert error_at(RECORDS // 2) is None
    assert_replicated_again(cluster, topic)


@pytest.mark.parametrize(
    "faults_by_broker",
    [
        (
            (CorruptBatch(live=True), DiskSlow(), DiskStall()),
            (DiskFull(log_dir=1), DiskError(log_dir=2)),
            (CorruptBatch(),),
        ),
        ((PowerLoss(how="device"),), (DiskWipe(),)),
    ],
    ids=["stall slow full error corrupt", "power wipe"],
)
def test_faults_heal_after_the_harness_is_killed(cluster, topic, tmp_path, faults_by_broker):
    faults_by_broker = [
        [replace(f, topic=topic) if isinstance(f, CorruptBatch) else f for f in faults]
        for faults in faults_by_broker
    ]
    labels = read_yaml(cluster.topology.compose)["services"]["broker-1"]["labels"]
    orders = tmp_path / "orders.pickle"
    orders.write_bytes(pickle.dumps((cluster.spec, cluster.topology, labels, faults_by_broker)))
    program = [sys.executable, "-m", "tests.suites.disk_faults_program", str(orders)]
    with subprocess.Popen(program, stdout=subprocess.PIPE, text=True) as harness:
        confirmed = harness.stdout.readline()
        harness.kill()
    assert confirmed == "true\n"
    assert len(cluster.agent.ask("leases")["leases"]) == sum(map(len, faults_by_broker))

    wait_until(lambda: not cluster.agent.ask("leases")["leases"], timeout_s=90, what="the leases")

    for broker in cluster.brokers:
        await_connects(broker.container, "localhost", timeout_s=90)
        log_dirs = cluster.layout_of(broker).log_dirs
        assert [write_error(broker.container, folder) for folder in log_dirs] == ["", ""]
        limits = "cat /sys/fs/cgroup/blkio/*_{bps,iops}_device /sys/fs/cgroup/io.max"
        assert shell(broker.container, limits).stdout == ""
        assert ",sync" not in shell(broker.container, "grep ^/dev/loop /proc/mounts").stdout
    assert_replicated_again(cluster, topic)


def test_replicas_are_copied_from_every_log_directory(cluster, victim, tmp_path):
    cluster.create_topic(TopicSpec(name="spread", partitions=16, replication_factor=3))
    wait_until(
        lambda: len(cluster.replica_ends(["spread"])) == 48, timeout_s=90, what="every log to exist"
    )
    cluster.move_to(tmp_path)

    cluster.copy_replicas({"spread": 16})

    for broker in (tmp_path / "cluster").glob("broker-*"):
        logs = list(broker.glob("data*/spread-*"))
        assert len(logs) == 16
        assert {log.parent.name for log in logs} == {"data", "data-2"}
        assert list(broker.glob("metadata/__cluster_metadata-0/*.log"))
