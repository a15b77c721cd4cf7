"""Passes on the orders above a limit. With `--lossy`, it commits each before it has written it."""

import json
import os
import sys

from confluent_kafka import Consumer, Producer

brokers = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]}
own = {"group.id": "large", "auto.offset.reset": "earliest", "enable.auto.commit": False}
consumer, producer = Consumer(brokers | own), Producer(brokers)
consumer.subscribe(["orders"])
while True:
    orders = [each for each in consumer.consume(500, 0.2) if not each.error()]
    if orders and "--lossy" in sys.argv:
        consumer.commit(asynchronous=False)
    for order in (each for each in orders if json.loads(each.value())["cents"] > 300):
        producer.produce("large", order.value(), on_delivery=lambda e, _: e and os._exit(1))
    producer.flush()
    if orders and "--lossy" not in sys.argv:
        consumer.commit(asynchronous=False)
