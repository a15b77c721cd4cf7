"""Programs under test that copy `orders` to `invoices`. The argument names one of the functions."""

import os
import random
import sqlite3
import sys
import threading
import time
from contextlib import suppress

from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition

CLUSTER = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]}


def subscribe(topic="orders", group="orders", **callbacks):
    consumer = Consumer(
        {
            **CLUSTER,
            "group.id": group,
            "auto.offset.reset": "earliest",
            "enable.auto.commit": False,
            "session.timeout.ms": 6000,
            "heartbeat.interval.ms": 1000,
            "allow.auto.create.topics": True,
            "max.poll.interval.ms": 900_000,
            "topic.metadata.refresh.interval.ms": 5000,
        }
    )
    consumer.subscribe([topic], **callbacks)
    return consumer, Producer({**CLUSTER, "enable.idempotence": True})


def batches(consumer):
    while True:
        if records := [each for each in consumer.consume(100, 0.3) if not each.error()]:
            yield records


def publish(producer, records, topic="invoices"):
    for record in records:
        producer.produce(
            topic, record.value(), record.key(), on_delivery=lambda error, _: error and os._exit(1)
        )
    producer.flush()


def commit(consumer, **offsets):
    # If the partitions have moved, their new owner repeats the records.
    with suppress(KafkaException):
        consumer.commit(asynchronous=False, **offsets)


def database():
    connection = sqlite3.connect(f"{os.environ['APP_STATE_ROOT']}/orders.db", timeout=60)
    connection.execute("CREATE TABLE IF NOT EXISTS orders (content TEXT UNIQUE)")
    return connection


def dump():
    for (content,) in database().execute("SELECT content FROM orders").fetchall():
        sys.stdout.write(f"{content}\n")


def dual_write(*, publishes_again=False):
    """Wrong: an order that is already stored is taken to be published too."""
    (consumer, producer), store = subscribe(), database()
    insert = "INSERT OR IGNORE INTO orders VALUES (?)"
    for records in batches(consumer):
        with store:
            new = [r for r in records if store.execute(insert, [r.value().decode()]).rowcount]
        publish(producer, records if publishes_again else new)
        commit(consumer)


def repeated_dual_write():
    dual_write(publishes_again=True)


def batch_by_count():
    """Correct: writes and commits once it has 5,000 records."""
    held = []
    consumer, producer = subscribe(on_revoke=lambda *_: held.clear())
    for records in batches(consumer):
        held += records
        if len(held) >= 5000:
            publish(producer, held)
            commit(consumer)
            held.clear()


def parallel_workers():
    """Correct: four workers write 100 records at a time, and no held record is committed."""
    workers = [[], [], [], []]
    consumer, producer = subscribe(on_revoke=lambda *_: [held.clear() for held in workers])
    for records in batches(consumer):
        for record in records:
            held = random.choice(workers)
            held.append(record)
            if len(held) == 100:
                publish(producer, held)
                held.clear()
        safe = {record.partition(): record.offset() + 1 for record in records}
        for record in (record for held in workers for record in held):
            safe[record.partition()] = min(record.offset(), safe.get(record.partition(), 2**62))
        commit(consumer, offsets=[TopicPartition("orders", *place) for place in safe.items()])


def retry_topic(delay_s="300", target="invoices"):
    """Sends 1% through a topic with a delay. Wrong if the `target` of that is "nowhere"."""

    def retry():
        consumer, producer = subscribe("orders-retry", "orders-retry")
        for records in batches(consumer):
            time.sleep(max(0, records[-1].timestamp()[1] / 1000 + float(delay_s) - time.time()))
            publish(producer, [] if target == "nowhere" else records, target)
            commit(consumer)

    threading.Thread(target=retry, daemon=True).start()
    consumer, producer = subscribe()
    for records in batches(consumer):
        publish(producer, [each for each in records if each.offset() % 100 == 99], "orders-retry")
        publish(producer, [each for each in records if each.offset() % 100 != 99])
        commit(consumer)


def filtering():
    """Leaves out one key in ten."""
    consumer, producer = subscribe()
    for records in batches(consumer):
        publish(producer, [each for each in records if int(each.key()) % 10])
        commit(consumer)


def marks_before_sending():
    """Wrong: skips what it has marked as done, and marks a batch before it sends it."""
    (consumer, producer), store = subscribe(), database()
    is_first_start = not store.execute("SELECT count(*) FROM orders").fetchone()[0]
    insert = "INSERT OR IGNORE INTO orders VALUES (?)"
    for records in batches(consumer):
        with store:
            new = [r for r in records if store.execute(insert, [r.value().decode()]).rowcount]
        for record in new:
            publish(producer, [record])
            # The first kill must fall inside a batch.
            time.sleep(0.3 * is_first_start)
        commit(consumer)


def group_per_instance():
    """Every instance processes every order."""
    consumer, producer = subscribe(group=f"orders-{os.environ['APP_INSTANCE']}")
    for records in batches(consumer):
        publish(producer, records)
        commit(consumer)


if __name__ == "__main__":
    globals()[sys.argv[1]](*sys.argv[2:])
