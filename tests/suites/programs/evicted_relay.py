"""Copies "events" to "copies". Once it has lost its partitions, it closes its consumer.

With the argument "rejoins" it then opens another, and otherwise it stays up without one.
"""

import logging
import os
import sys
import threading

from confluent_kafka import Consumer, KafkaException, Producer

brokers = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]}
own = {
    "group.id": "relay", "auto.offset.reset": "earliest", "enable.auto.commit": False,
    "session.timeout.ms": 6000, "heartbeat.interval.ms": 1000,
}  # fmt: skip
producer = Producer(brokers | {"enable.idempotence": True})


def relay():
    consumer, lost = Consumer(brokers | own), threading.Event()
    consumer.subscribe(["events"], on_lost=lambda *_: lost.set())
    while not lost.is_set():
        events = [each for each in consumer.consume(500, 0.1) if not each.error()]
        for event in events:
            producer.produce("copies", event.value(), event.key())
        producer.flush()
        try:
            if events:
                consumer.commit(asynchronous=False)
        except KafkaException as error:
            logging.warning("commit failed: %s", error)
    consumer.close()


relay()
while sys.argv[1:] == ["rejoins"]:
    relay()
threading.Event().wait()
