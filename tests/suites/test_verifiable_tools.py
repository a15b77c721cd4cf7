"""Verifies the real output of Kafka's verifiable tools after an acks=1 loss."""

import json
import re
import subprocess
import sys
from random import Random

import pytest

from harness.cluster.node import REPLICATION_PORT
from kafka_chaos import (
    BrokerKill,
    Chaos,
    ClusterSpec,
    LeaderOf,
    Partition,
    TopicSpec,
    launch,
    wait_until,
)

pytestmark = [pytest.mark.docker, pytest.mark.nightly]

REPLICATED, UNREPLICATED, AFTER_FAILOVER = 100, 300, 500


def run_tool(broker, tool, arguments, output):
    command = (
        "java -Xmx96m -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -cp '/opt/kafka/libs/*' "
        f"org.apache.kafka.tools.{tool} --topic orders {arguments} "
        f"--bootstrap-server broker-{broker.node_id}:{REPLICATION_PORT}"
    )
    with output.open("wb") as file:
        subprocess.run(
            ["docker", "exec", broker.container, "sh", "-c", command],
            stdout=file,
            stderr=subprocess.STDOUT,
            check=True,
            timeout=90,
        )


def values_in(paths, name):
    text = "".join(path.read_text() for path in paths)
    return set(re.findall(rf'"name":"{name}".*?"value":"([0-9.]+)"', text))


def test_an_acks_1_loss_is_invalid_with_the_right_count(tmp_path):
    produced = [tmp_path / f"producer-{prefix}.log" for prefix in range(3)]
    consumed = tmp_path / "consumer.log"

    def produce(broker, prefix, records, acks):
        arguments = f"--value-prefix {prefix} --max-messages {records} --acks {acks}"
        run_tool(broker, "VerifiableProducer", arguments, produced[prefix])

    with launch(ClusterSpec(config=(("replica.lag.time.max.ms", "60000"),))) as cluster:
        leader, follower, _ = cluster.brokers
        cluster.admin.create_topic(
            TopicSpec(name="orders", partitions=1, replication_factor=3, assignment=((1, 2, 3),))
        )
        cluster.await_full_isr(["orders"], timeout_s=60)
        produce(leader, 0, REPLICATED, acks=-1)
        chaos = Chaos(cluster, seed=1)
        with chaos(Partition(listener="replication", quiet=True), leader, hold_s=120):
            produce(leader, 1, UNREPLICATED, acks=1)
            with chaos(BrokerKill(), leader, hold_s=90):
                wait_until(
                    lambda: any(
                        broker.node_id != leader.node_id
                        for broker in LeaderOf("orders", 0).choose(cluster, Random(1))
                    ),
                    timeout_s=60,
                    what="a new leader",
                )
                produce(follower, 2, AFTER_FAILOVER, acks=1)
        readable = len(values_in(produced[::2], "producer_send_success"))
        arguments = f"--group-id g --reset-policy earliest --verbose --max-messages {readable}"
        run_tool(follower, "VerifiableConsumer", arguments, consumed)

    done = subprocess.run(
        [
            sys.executable,
            "-m",
            "kafka_chaos",
            "verify",
            "--json",
            "--produced",
            *produced,
            "--consumed",
            consumed,
        ],
        capture_output=True,
        text=True,
        check=False,
    )

    lost = values_in(produced, "producer_send_success") - values_in([consumed], "record_data")
    assert len(lost) == UNREPLICATED
    assert done.returncode == 1, done.stderr
    document = json.loads(done.stdout)
    assert document["error-types"] == ["inconsistent-offsets", "lost-write"]
    assert document["anomalies"]["lost-write"]["count"] == len(lost)
    assert {e["record"] for e in document["anomalies"]["lost-write"]["examples"]} <= lost
