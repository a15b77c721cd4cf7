"""Reproducers of docs/findings.md that need exact steps."""

from contextlib import nullcontext

import pytest
from confluent_kafka import KafkaException, Producer, TopicPartition
from confluent_kafka.admin import AdminClient

from harness.cluster.node_storage import VOLUME
from harness.core.wait import wait_until
from kafka_chaos import BrokerKill, LeaderOf, TopicSpec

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
