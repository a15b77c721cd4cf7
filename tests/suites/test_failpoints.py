"""Failpoints on real clusters. test_faults.py has the one test that is in the gate."""

import json
import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from itertools import count
from random import Random

import pytest
from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition

from faults.crash_at import CrashAt
from faults.failpoints.catalog import built_in_failpoints
from faults.io_error_at import IoErrorAt
from faults.pause_at import PauseAt
from faults.scheduling.targets import (
    Controller,
    CoordinatorOf,
    FollowerOf,
    LeaderOf,
    TransactionCoordinatorOf,
)
from faults.support.checks import await_answers
from harness.core.cluster import Lease, TopicSpec
from harness.core.deployment.spec import ClusterSpec
from harness.core.errors import ClusterBroken, WaitTimeout
from harness.core.kafka.time_limits import lag_and_session
from harness.core.version import numbers
from harness.core.wait import wait_until
from kafka_chaos import launch

pytestmark = [pytest.mark.docker, pytest.mark.nightly]

VERSIONS = ["0.10.2.2", "2.8.2", "3.7.0", "3.9.1", "4.4.0"]
TWO_LOG_DIRS = "2.8.2"
TOPIC, COMPACTED = "orders", "table"
TARGETS = {
    "replica": FollowerOf(TOPIC),
    "leader": LeaderOf(TOPIC),
    "follower": FollowerOf(TOPIC),
    "controller": Controller(),
    "group_coordinator": CoordinatorOf("group"),
    "transaction_coordinator": TransactionCoordinatorOf("id"),
}
IDS = count()
newest_only = pytest.mark.parametrize("cluster", VERSIONS[-1:], indirect=True)

HARNESS = """
import json, sys, time, docker
from harness.cluster.container_agent import ContainerAgent
from harness.core.cluster import Lease
agent = ContainerAgent(docker.from_env().containers.get(sys.argv[1]))
for arguments in json.loads(sys.argv[2]):
    lease = Lease(fault_id=arguments["name"], hold_s=1, limit_s=10)
    agent.ask("failpoint_arm", lease=lease, **arguments)
print("armed", flush=True)
time.sleep(600)
"""


@pytest.fixture(scope="module")
def cluster(request, tmp_path_factory):
    kafka = request.param
    config = {**lag_and_session(kafka, lag_s=6, session_s=6), "log.roll.ms": "3000"}
    spec = ClusterSpec(
        kafka=kafka, config=tuple(config.items()), log_dirs=2 if kafka == TWO_LOG_DIRS else 1
    )
    with launch(spec, folder=tmp_path_factory.mktemp("cluster")) as started:
        started.create_topic(TopicSpec(name=TOPIC, partitions=3, replication_factor=3))
        compact = (("cleanup.policy", "compact"), ("min.cleanable.dirty.ratio", "0.01"))
        started.create_topic(
            TopicSpec(name=COMPACTED, partitions=3, replication_factor=3, config=compact)
        )
        with load(started):
            yield started


@pytest.fixture
def leader(cluster):
    cluster.await_full_isr([TOPIC], timeout_s=90)
    return wait_until(lambda: cluster.leader_of(TOPIC, 0), timeout_s=60, what="a leader")


def send(producer):
    for partition in range(3):
        producer.produce(TOPIC, b"x", partition=partition)
        producer.produce(COMPACTED, b"x", key=b"key", partition=partition)


def produce(config, stop):
    producer = Producer({**config, "message.timeout.ms": 3000})
    while not stop.wait(0.1):
        with suppress(KafkaException):
            send(producer)
        producer.poll(0)
    producer.flush(5)


def commit(config, stop):
    consumer = Consumer({**config, "group.id": "group", "enable.auto.commit": False})
    while not stop.wait(0.2):
        consumer.commit(offsets=[TopicPartition(TOPIC, 0, 1)])
    consumer.close()


def transact(config, stop):
    while not stop.wait(0.2):
        producer = Producer({**config, "transactional.id": "id"})
        with suppress(KafkaException):
            producer.init_transactions(5)
            while not stop.wait(0.2):
                producer.begin_transaction()
                send(producer)
                producer.commit_transaction(5)


@contextmanager
def load(cluster):
    config = {**cluster.access.config(), "log_level": 0, "reconnect.backoff.max.ms": 500}
    stop = threading.Event()
    tasks = [produce, commit] + [transact] * (numbers(cluster.spec.kafka) >= (0, 11))
    threads = [threading.Thread(target=task, args=(config, stop), daemon=True) for task in tasks]
    for thread in threads:
        thread.start()
    try:
        yield
    finally:
        stop.set()
        for thread in threads:
            thread.join(10)


def leased(cluster):
    return cluster.leased(Lease(fault_id=f"test-{next(IDS)}", hold_s=5, limit_s=240))


def healed_after_hit(fault, there, victims, timeout_s=40):
    with suppress(WaitTimeout):
        wait_until(
            lambda: fault.hits(there, victims), timeout_s=timeout_s, what="a hit", interval_s=0.5
        )
    return fault.heal(there, victims)


def fired(fault, cluster, victims):
    there = leased(cluster)
    try:
        fault.inject(there, victims)
    except ClusterBroken:
        fault.heal(there, victims)
        raise
    return healed_after_hit(fault, there, victims)


def create_topic(cluster):
    """Make every broker become a leader and a follower of empty logs."""
    cluster.create_topic(TopicSpec(name=f"new-{next(IDS)}", partitions=3, replication_factor=3))


@pytest.mark.parametrize("cluster", VERSIONS, indirect=True)
@pytest.mark.usefixtures("leader")
def test_every_point_of_the_version_fires(cluster, record_property):
    points = [
        point
        for point in built_in_failpoints().values()
        if PauseAt(point.name).unmet_requirement(cluster.spec) is None
        and point.name != "last_epoch_prepared"  # See tests/experiments/transactions.py.
    ]
    steady = [point for point in points if point.reached_by not in ("event", "restart")]
    after_events = [point.name for point in points if point.reached_by == "event"]

    def fire(point):
        victims = wait_until(
            lambda: TARGETS[point.role].choose(cluster, Random(0)), timeout_s=60, what=point.role
        )
        return fired(PauseAt(point.name), cluster, victims)

    # A JVM arms one point at a time, so more threads would only wait.
    with ThreadPoolExecutor(3) as executor:
        evidence = dict(zip([p.name for p in steady], executor.map(fire, steady), strict=True))
    cluster.await_full_isr([TOPIC], timeout_s=90)
    controller = wait_until(cluster.controller, timeout_s=30, what="a controller")
    restarted = next(broker for broker in cluster.brokers if broker != controller)
    others = [broker for broker in cluster.brokers if broker != restarted]
    # Each thread is released as soon as it has stalled, so one restart serves all these points.
    with ThreadPoolExecutor(len(after_events)) as executor:
        heals = {}
        for name in after_events:
            there = leased(cluster)
            PauseAt(name).inject(there, others)
            heals[name] = executor.submit(healed_after_hit, PauseAt(name), there, others, 150)
        evidence["log_recovery"] = fired(PauseAt("log_recovery"), cluster, [restarted])
        create_topic(cluster)
        evidence |= {name: heal.result() for name, heal in heals.items()}

    for name, healed in evidence.items():
        record_property(name, healed.details.get("stalled_in"))
    assert set(evidence) == {point.name for point in points}
    assert {name: healed for name, healed in evidence.items() if not healed.observed} == {}
    assert [cluster.exit_statuses(broker) for broker in others] == [(), ()]


@pytest.mark.parametrize("cluster", [TWO_LOG_DIRS], indirect=True)
def test_an_io_error_takes_one_of_two_log_directories_offline(cluster, leader):
    healed = fired(IoErrorAt("log_append"), cluster, [leader])

    assert healed.observed, healed
    assert healed.details["offline_dirs"] == {leader.node_id: 1}
    cluster.await_full_isr([TOPIC], timeout_s=90)


@newest_only
@pytest.mark.parametrize("point", [n for n, p in built_in_failpoints().items() if p.io_error])
def test_an_io_error_ends_a_broker_with_one_log_directory(cluster, leader, point):
    there, fault = leased(cluster), IoErrorAt(point)

    fault.inject(there, [leader])
    if point == "leader_epoch_checkpoint":
        # The leader of one new partition dies before it can respond.
        with suppress(ClusterBroken, WaitTimeout):
            create_topic(cluster)
    healed = healed_after_hit(fault, there, [leader])

    assert healed.observed, healed
    assert healed.details["exit_status"] == {leader.node_id: 1}


@newest_only
def test_a_crash_with_a_power_loss_truncates_once(cluster, leader):
    there, fault = leased(cluster), CrashAt("leader_after_append", skip=2, power_loss=True)

    fault.inject(there, [leader])
    healed = healed_after_hit(fault, there, [leader])
    again = fault.heal(there, [leader])

    assert healed.observed, healed
    assert healed.details["hits"][0]["partition"] in healed.details["cut"][leader.node_id]
    assert again.details["process"][leader.node_id]["pid"] == cluster.process_of(leader).pid
    assert again.details["cut"] == healed.details["cut"]


@newest_only
@pytest.mark.parametrize("kind", [CrashAt, PauseAt, IoErrorAt])
def test_a_point_that_is_not_reached_is_not_confirmed(cluster, leader, kind):
    there, fault = leased(cluster), kind("leader_epoch_checkpoint", topic="absent")
    exits = cluster.exit_statuses(leader)

    fault.inject(there, [leader])
    create_topic(cluster)
    healed = fault.heal(there, [leader])

    assert not healed.observed
    assert healed.details["hit_count"] == 0
    assert cluster.exit_statuses(leader) == exits


def custom(**site):
    sites = [{"class": "kafka.server.KafkaApis", "method": "handleProduceRequest", **site}]
    return PauseAt("own", definition={"meaning": "Own.", "reached_by": "writes", "sites": sites})


@newest_only
def test_a_custom_point_fires_and_its_mistakes_are_reported(cluster, leader):
    assert fired(custom(), cluster, [leader]).observed
    for site, error in [
        ({"class": "kafka.Absent"}, "has no class kafka.Absent"),
        ({"method": "absent"}, "has no method absent"),
        ({"condition": "$1 =="}, "Byteman rejected the rule"),
    ]:
        there = leased(cluster)
        with pytest.raises(ClusterBroken, match=error):
            custom(**site).inject(there, [leader])
        assert not custom(**site).heal(there, [leader]).observed
    there, fault = leased(cluster), custom(condition="$1.absent()")
    fault.inject(there, [leader])
    assert "invalid method absent" in fault.heal(there, [leader]).question


@newest_only
@pytest.mark.usefixtures("leader")
def test_leases_heal_each_fault_after_the_harness_is_killed(cluster):
    sites = built_in_failpoints()["log_append"].sites_in(cluster.spec.kafka, cluster.spec.mode)
    victims = dict(zip(("pause", "crash", "io_error"), cluster.brokers, strict=True))
    exits = {action: len(cluster.exit_statuses(victim)) for action, victim in victims.items()}
    commands = [
        {
            "container_pid": cluster.pid(victim),
            "name": action,
            "action": action,
            "sites": [site.rule for site in sites],
        }
        for action, victim in victims.items()
    ]

    def new_exits():
        return {a: cluster.exit_statuses(victim)[exits[a] :] for a, victim in victims.items()}

    def stalled_frames():
        return leased(cluster).ask_agent(victims["pause"], "failpoint_stack", name="pause")[
            "frames"
        ]

    program = [sys.executable, "-c", HARNESS, cluster.agent.name, json.dumps(commands)]
    with subprocess.Popen(program, stdout=subprocess.PIPE, text=True) as harness:
        try:
            assert harness.stdout.readline() == "armed\n"
            wait_until(stalled_frames, timeout_s=30, what="a stalled thread")
        finally:
            harness.kill()
    wait_until(lambda: not cluster.agent.ask("leases")["leases"], timeout_s=60, what="the leases")

    await_answers(cluster, cluster.brokers, timeout_s=90)
    cluster.await_full_isr([TOPIC], timeout_s=90)
    assert new_exits() == {"pause": (), "crash": (137,), "io_error": (1,)}
    assert stalled_frames() == []
