"""Copies `events` to `copies` at least once with kafka-python."""

import logging
import os
import signal
import threading
import time

from kafka import KafkaConsumer, KafkaProducer, __version__
from kafka.errors import KafkaError


def send(producer, records):
    """Send the records, await all results, and return the records that failed."""
    sent = [(record, producer.send("copies", record.value, record.key)) for record in records]
    producer.flush()
    failed = [(record, future) for record, future in sent if future.failed()]
    for _, future in failed:
        logging.warning("send failed: %s", future.exception)
    return [record for record, _ in failed]


def main():
    logging.basicConfig(level=logging.INFO, format="%(asctime)s %(message)s")
    logging.info("relay started with kafka-python %s", __version__)
    stop = threading.Event()
    signal.signal(signal.SIGTERM, lambda *_: stop.set())
    brokers = os.environ["KAFKA_BOOTSTRAP_SERVERS"]
    producer = KafkaProducer(bootstrap_servers=brokers, acks="all")
    consumer = KafkaConsumer(
        "events",
        bootstrap_servers=brokers,
        group_id="relay",
        auto_offset_reset="earliest",
        enable_auto_commit=False,
    )
    while not stop.is_set():
        batch = [record for records in consumer.poll(500).values() for record in records]
        if not batch:
            continue
        while batch := send(producer, batch):
            time.sleep(1)
        try:
            consumer.commit()
        except KafkaError as error:
            logging.warning("commit failed: %s", error)
    consumer.close(autocommit=False)


if __name__ == "__main__":
    main()
