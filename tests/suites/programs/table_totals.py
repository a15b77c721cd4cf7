"""Keeps a total for each key, and restores it from the same partition of its output.

It writes with librdkafka's default partitioner. The arguments are `auto.offset.reset` and,
optionally, `forgets`, with which it restores nothing. It ignores KAFKA_BOOTSTRAP_SERVERS if BROKERS
is set.
"""

import json
import os
import sys

from confluent_kafka import Consumer, Producer, TopicPartition

brokers = {"bootstrap.servers": os.environ.get("BROKERS") or os.environ["KAFKA_BOOTSTRAP_SERVERS"]}
group = {"group.id": "totals", "enable.auto.commit": False, "session.timeout.ms": 6000}
consumer = Consumer(brokers | group | {"auto.offset.reset": sys.argv[1]})
producer = Producer(brokers | {"enable.idempotence": True})
rows = {}


def restore(_consumer, assigned):
    reader = Consumer(brokers | group | {"enable.partition.eof": True, "fetch.wait.max.ms": 20})
    unread = {each.partition for each in assigned}
    reader.assign([TopicPartition("totals", number, 0) for number in unread])
    while unread and "forgets" not in sys.argv:
        for each in reader.consume(500, 0.05):
            if each.error():
                unread.discard(each.partition())
            else:
                rows[each.partition(), each.key()] = json.loads(each.value())
    reader.close()


consumer.subscribe(["orders"], on_assign=restore)
while True:
    orders = consumer.consume(500, 0.1)
    for order in orders:
        if order.error():
            sys.exit(str(order.error()))
        row = rows.setdefault((order.partition(), order.key()), {"total": 0, "next": 0})
        if order.offset() >= row["next"]:
            cents = json.loads(order.value())["cents"]
            row.update(total=row["total"] + cents, next=order.offset() + 1)
            producer.produce(
                "totals", json.dumps(row), order.key(), on_delivery=lambda e, _: e and os._exit(1)
            )
    producer.flush()
    if orders:
        consumer.commit(asynchronous=False)
