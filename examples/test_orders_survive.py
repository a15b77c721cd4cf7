"""Example tests that inject faults around your own code.

Run them with `pytest examples/`. The pytest plugin is installed with kafka-chaos.
"""

from contextlib import closing

import pytest
from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, Producer, TopicPartition

from kafka_chaos import LeaderOf, Partition, TopicSpec


def read_all(bootstrap, topic):
    """Return the values in the only partition of a topic."""
    config = {"bootstrap.servers": bootstrap, "group.id": "check", "enable.partition.eof": True}
    with closing(Consumer({**config, "enable.auto.commit": False})) as consumer:
        consumer.assign([TopicPartition(topic, 0, OFFSET_BEGINNING)])
        values = []
        while (message := consumer.poll(60)) is not None:
            if message.error() is None:
                values.append(message.value())
            elif message.error().code() == KafkaError._PARTITION_EOF:
                return values
    pytest.fail(f"{topic} was not read to its end")


@pytest.mark.chaos(brokers=3, scope="module")
def test_orders_are_kept_while_their_leader_dies(kafka_cluster, chaos):
    kafka_cluster.admin.create_topic(
        TopicSpec(
            name="orders",
            partitions=1,
            replication_factor=3,
            config=(("min.insync.replicas", "2"),),
        )
    )
    kafka_cluster.await_full_isr(["orders"], timeout_s=60)
    errors = []
    producer = Producer(
        {"bootstrap.servers": kafka_cluster.bootstrap, "acks": "all", "enable.idempotence": True}
    )

    def send(values):
        for value in values:
            producer.produce("orders", value, on_delivery=lambda error, _: errors.append(error))
        assert producer.flush(60) == 0, "not every send has ended"

    orders = [f"order {number}".encode() for number in range(200)]
    send(orders[:100])
    with chaos("broker_kill", LeaderOf("orders", 0), hold_s=20):
        send(orders[100:])

    assert not any(errors)
    assert read_all(kafka_cluster.bootstrap, "orders") == orders


@pytest.mark.chaos(brokers=3, scope="module")
def test_a_cut_off_leader_is_noticed(kafka_cluster, chaos):
    kafka_cluster.admin.create_topic(TopicSpec(name="refunds", partitions=1, replication_factor=3))
    kafka_cluster.await_full_isr(["refunds"], timeout_s=60)

    with chaos(Partition(), LeaderOf("refunds", 0)):
        pass

    injected, healed = chaos.evidence
    assert injected.details["dropped_packets"] > 0
    assert healed.observed
