"""Reproducers of docs/results/findings.md that need exact steps."""

import json
import subprocess
from contextlib import nullcontext
from pathlib import Path

import pytest
from confluent_kafka import KafkaException, Producer, TopicPartition
from confluent_kafka.admin import AdminClient

from harness.cluster.node_storage import VOLUME
from harness.core.clients.library import ClientLibrary
from harness.core.wait import wait_until
from harness.provision.client_packages import ensure_client
from kafka_chaos import BrokerKill, LeaderOf, ResponseDrop, TopicSpec

pytestmark = [pytest.mark.docker, pytest.mark.nightly]

CHECKPOINT_SOON = {
    "log.flush.start.offset.checkpoint.interval.ms": "100",
    "log.initial.task.delay.ms": "100",
}


@pytest.mark.chaos(brokers=1, config=CHECKPOINT_SOON)
@pytest.mark.parametrize("deletes", [True, False], ids=["finding 22", "control"])
def test_a_broker_that_recovers_only_a_marker_rejects_the_next_batch(kafka_cluster, chaos, deletes):
    config = (("segment.ms", "1000"), ("retention.ms", "-1"))
    topic = TopicSpec(name="orders", partitions=1, replication_factor=1, config=config)
    kafka_cluster.admin.create_topic(topic)
    kafka_cluster.await_full_isr(["orders"], timeout_s=60)
    servers = {"bootstrap.servers": kafka_cluster.bootstrap}
    admin, producer = AdminClient(servers), Producer({**servers, "transactional.id": "writer"})
    producer.init_transactions(60)

    def commit_one_record():
        producer.begin_transaction()
        # The record is older than segment.ms, so its marker starts a new segment.
        producer.produce("orders", b"record", timestamp=1)
        producer.commit_transaction(60)

    commit_one_record()
    if deletes:
        (deletion,) = admin.delete_records([TopicPartition("orders", 0, 1)]).values()
        assert deletion.result(60).low_watermark == 1
        wait_until(
            lambda: b"orders 0 1" in log_start_checkpoint(kafka_cluster),
            timeout_s=60,
            what="a checkpoint of the log start offset",
        )
    with chaos(BrokerKill(), LeaderOf("orders", 0)):
        pass

    rejected = pytest.raises(KafkaException, match="OUT_OF_ORDER_SEQUENCE_NUMBER")
    with rejected if deletes else nullcontext():
        commit_one_record()


def log_start_checkpoint(cluster):
    pid = cluster.pid(cluster.brokers[0])
    return cluster.agent.read(pid, f"{VOLUME}/log-start-offset-checkpoint")


@pytest.mark.chaos(brokers=1)
@pytest.mark.parametrize(
    ("is_purged", "records", "expected"),
    [(True, 2, [0, 1]), (True, 1, "OUT_OF_ORDER_SEQUENCE_NUMBER"), (False, 1, [3])],
    ids=["finding 10, lost", "finding 10, fatal", "control"],
)
def test_a_purged_retry_gives_its_sequence_numbers_to_the_next_transaction(
    kafka_cluster, chaos, is_purged, records, expected
):
    kafka_cluster.admin.create_topic(TopicSpec(name="orders", partitions=1, replication_factor=1))
    statistics, offsets = {}, []
    # Only the control's retry is due before the abort.
    backoff_ms = 30_000 if is_purged else 100

    def retry_is_queued():
        producer.poll(0)
        queue = statistics.get("topics", {}).get("orders", {}).get("partitions", {}).get("0")
        return queue and queue["txmsgs"] == 2 == queue["msgq_cnt"] + queue["xmit_msgq_cnt"]

    def commit():
        producer.begin_transaction()
        for _ in range(records):
            producer.produce("orders", b"new", on_delivery=lambda _, m: offsets.append(m.offset()))
        producer.commit_transaction(120)

    with chaos(ResponseDrop("Produce", limit=1), LeaderOf("orders", 0)):
        producer = Producer(
            {
                "bootstrap.servers": kafka_cluster.bootstrap,
                "transactional.id": "writer",
                "transaction.timeout.ms": 300_000,
                "linger.ms": 2000,
                "retry.backoff.ms": backoff_ms,
                "retry.backoff.max.ms": backoff_ms,
                "statistics.interval.ms": 100,
                "stats_cb": lambda s: statistics.update(json.loads(s)),
            }
        )
        producer.init_transactions(120)
        producer.begin_transaction()
        for _ in range(2):
            producer.produce("orders", b"aborted")
        if is_purged:
            wait_until(retry_is_queued, timeout_s=120, what="the queued retry")
        else:
            assert producer.flush(120) == 0
        producer.abort_transaction(120)

        if isinstance(expected, str):
            with pytest.raises(KafkaException, match=expected):
                commit()
        else:
            commit()
            assert offsets == expected


READ_COMMITTED_JS = """
const { Kafka, logLevel } = require('kafkajs')
const kafka = new Kafka({ brokers: process.argv[1].split(','), logLevel: logLevel.NOTHING })
const consumer = kafka.consumer({ groupId: 'reader', retry: { retries: 12 } })
consumer.subscribe({ topics: ['orders'], fromBeginning: true }).then(() => consumer.run({
  eachMessage: async ({ message }) => {
    console.log(message.value.toString())
    if (message.value.toString() === 'end') process.exit(0)
  },
}))
"""


@pytest.mark.chaos(brokers=1)
@pytest.mark.parametrize(
    ("abort_order", "expected"),
    [("ba", ["a", "end"]), ("ab", ["end"])],
    ids=["kafkajs aborted read", "control"],
)
def test_kafkajs_returns_a_record_if_a_later_transaction_aborts_first(
    kafka_cluster, abort_order, expected
):
    kafka_cluster.admin.create_topic(TopicSpec(name="orders", partitions=1, replication_factor=1))
    servers = {"bootstrap.servers": kafka_cluster.bootstrap}
    producers = {
        name: Producer({**servers, "transactional.id": name}) for name in ("a", "b", "end")
    }
    for name, producer in producers.items():
        producer.init_transactions(60)
        producer.begin_transaction()
        producer.produce("orders", name.encode())
        producer.flush(60)
    for name in abort_order:
        producers[name].abort_transaction(60)
        # This returns only when the abort marker has been written.
        Producer({**servers, "transactional.id": name}).init_transactions(60)
    producers["end"].commit_transaction(60)
    adapter = ensure_client(ClientLibrary.parse("kafkajs:2.2.4"), say=print).command[-1]

    read = subprocess.check_output(
        ["node", "-e", READ_COMMITTED_JS, kafka_cluster.bootstrap],
        cwd=Path(adapter).parent,
        text=True,
        timeout=120,
    )

    assert read.split() == expected
