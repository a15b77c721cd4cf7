"""Copies "events" to "copies". It stops for good once it logs the text of its argument."""

import logging
import os
import sys
import threading

from confluent_kafka import Consumer, KafkaException, Producer

stopped = threading.Event()


class Stopper(logging.StreamHandler):
    def emit(self, record):
        super().emit(record)
        if sys.argv[1] in record.getMessage():
            stopped.set()


logging.basicConfig(level=logging.INFO, handlers=[Stopper()])
common = {
    "bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"],
    "error_cb": logging.warning,
    "logger": logging.getLogger(),
}
own = {
    "group.id": "relay", "auto.offset.reset": "earliest", "enable.auto.commit": False,
    "session.timeout.ms": 6000, "heartbeat.interval.ms": 1000,
}  # fmt: skip
producer, consumer = Producer(common | {"enable.idempotence": True}), Consumer(common | own)
consumer.subscribe(["events"])
while not stopped.is_set():
    events = [each for each in consumer.consume(500, 0.1) if not each.error()]
    for event in events:
        producer.produce("copies", event.value(), event.key())
    producer.flush()
    try:
        if events:
            consumer.commit(asynchronous=False)
    except KafkaException as error:
        logging.warning("commit failed: %s", error)
threading.Event().wait()
