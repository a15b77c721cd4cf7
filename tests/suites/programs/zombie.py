"""Copies `orders` to `invoices` in batches, and always holds an order that it has not written.

It writes the held orders even if their partitions have moved, so a freeze at any moment of a steady
load duplicates at least one.
"""

import os
from contextlib import suppress

from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition

CLUSTER = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]}
GROUP = {
    "group.id": "billing",
    "auto.offset.reset": "earliest",
    "enable.auto.commit": False,
    "session.timeout.ms": 6000,
    "heartbeat.interval.ms": 1000,
}
BATCH = 20
IDLE_S = 2.0

consumer, producer = Consumer(CLUSTER | GROUP), Producer(CLUSTER | {"enable.idempotence": True})
held = []


def write(count):
    """Write and commit the oldest held orders."""
    orders, held[:] = held[:count], held[count:]
    if not orders:
        return
    for order in orders:
        producer.produce("invoices", order.value(), order.key())
    producer.flush()
    ends = {order.partition(): order.offset() + 1 for order in orders}
    offsets = [TopicPartition("orders", *end) for end in ends.items()]
    with suppress(KafkaException):
        consumer.commit(offsets=offsets, asynchronous=False)


consumer.subscribe(["orders"], on_revoke=lambda *_: write(len(held)))
while True:
    if (record := consumer.poll(IDLE_S)) is None:
        write(len(held))
    elif not record.error():
        held.append(record)
        if len(held) > BATCH:
            write(BATCH)
