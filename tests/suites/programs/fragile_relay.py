"""Copies "events" to "copies". Once it logs the text of its argument, it closes its consumer.

With the second argument "rejoins" it then opens another, and otherwise it stays up without one.
"""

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
    "group.id": "relay",
    "auto.offset.reset": "earliest",
    "enable.auto.commit": False,
    "session.timeout.ms": 6000,
    "heartbeat.interval.ms": 1000,
}
producer = Producer(common | {"enable.idempotence": True})


def relay():
    stopped.clear()
    consumer = Consumer(common | own)
    consumer.subscribe(["events"], on_lost=lambda *_: logging.warning("lost its partitions"))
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
    consumer.close()


relay()
while sys.argv[2:] == ["rejoins"]:
    relay()
threading.Event().wait()
