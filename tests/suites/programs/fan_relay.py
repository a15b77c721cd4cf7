"""Copies each record of the topics INPUTS to all topics OUTPUTS. --commit-first loses records."""

import os
import sys
from contextlib import suppress

from confluent_kafka import Consumer, KafkaException, Producer

inputs, outputs = (each.split(",") for each in sys.argv[1:3])
cluster = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]}
producer = Producer(cluster | {"enable.idempotence": True})
consumer = Consumer(
    cluster
    | {
        "group.id": inputs[0],
        "auto.offset.reset": "earliest",
        "enable.auto.commit": False,
        "session.timeout.ms": 6000,
        "heartbeat.interval.ms": 1000,
    }
)


def exit_on_error(error, _):
    if error:
        os._exit(1)


def commit():
    # After a rebalance, the next owner reads these records again.
    with suppress(KafkaException):
        consumer.commit(asynchronous=False)


consumer.subscribe(inputs)
while True:
    if not (records := [each for each in consumer.consume(200, 0.3) if not each.error()]):
        continue
    if "--commit-first" in sys.argv:
        commit()
    for record in records:
        for topic in outputs:
            producer.produce(topic, record.value(), record.key(), on_delivery=exit_on_error)
    producer.flush()
    commit()
