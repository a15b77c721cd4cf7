"""Copies `orders` to `copies`, and exits if an offset that it has committed has expired.

With the argument `ignore-errors`, it stays up instead. With `stop-committing`, it commits only for
its first ten seconds.
"""

import os
import sys
import time

from confluent_kafka import Consumer, Producer

brokers = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]}
own = {"group.id": "copies", "auto.offset.reset": "error", "enable.auto.commit": False}
consumer = Consumer(brokers | own | {"session.timeout.ms": 6000})
producer = Producer(brokers | {"enable.idempotence": True})


def resume(_consumer, assigned):
    committed = consumer.committed(assigned)
    for each in committed:
        each.offset = max(0, each.offset)
    consumer.assign(committed)


consumer.subscribe(["orders"], on_assign=resume)
last_commit_s = time.monotonic() + (10 if "stop-committing" in sys.argv else 1e9)
while True:
    orders = consumer.consume(500, 0.1)
    orders = [each for each in orders if not (each.error() and "ignore-errors" in sys.argv)]
    for order in orders:
        if order.error():
            sys.exit(str(order.error()))
        producer.produce(
            "copies", order.value(), order.key(), on_delivery=lambda e, _: e and os._exit(1)
        )
    producer.flush()
    if orders and time.monotonic() < last_commit_s:
        consumer.commit(asynchronous=False)
