"""Copies `events` to `copies` at least once, or with a transactional id exactly once.

RELAY_SETTINGS has librdkafka's settings as JSON.
"""

import json
import logging
import os
import signal
import threading
import time

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaException, Producer, libversion

BATCH_RECORDS = 500


def next_batch(consumer):
    batch, timeout_s = [], 0.5
    while len(batch) < BATCH_RECORDS:
        record = consumer.poll(timeout_s)
        if record is None:
            break
        if not record.error():
            batch.append(record)
            timeout_s = 0
        elif record.error().fatal():
            raise KafkaException(record.error())
        else:
            logging.warning("poll failed: %s", record.error())
    return batch


def send(producer, records):
    """Send the records, await all results, and return the records that failed."""
    failed = []

    def on_result(error, record):
        if error:
            logging.warning("send failed: %s", error)
            failed.append(record)

    for record in records:
        try:
            producer.produce(
                "copies",
                record.value(),
                record.key(),
                on_delivery=lambda error, _, record=record: on_result(error, record),
            )
        except KafkaException as error:
            if error.args[0].code() == error.args[0]._FATAL:
                raise
            on_result(error, record)
    producer.flush()
    return failed


def copy(producer, consumer, batch):
    while batch := send(producer, batch):
        time.sleep(1)
    try:
        consumer.commit(asynchronous=False)
    except KafkaException as error:
        logging.warning("commit failed: %s", error)


def retried(call, *arguments):
    while True:
        try:
            return call(*arguments)
        except KafkaException as error:
            if not error.args[0].retriable():
                raise


def copy_in_transaction(producer, consumer, batch):
    """Any error that an abort cannot clear ends the program, which is then started again."""
    producer.begin_transaction()
    for record in batch:
        producer.produce("copies", record.value(), record.key())
    try:
        offsets = consumer.position(consumer.assignment())
        retried(producer.send_offsets_to_transaction, offsets, consumer.consumer_group_metadata())
        retried(producer.commit_transaction)
    except KafkaException as error:
        if not error.args[0].txn_requires_abort():
            raise
        logging.warning("transaction failed: %s", error)
        retried(producer.abort_transaction)
        for committed in consumer.committed(consumer.assignment()):
            committed.offset = committed.offset if committed.offset >= 0 else OFFSET_BEGINNING
            consumer.seek(committed)


def main():
    logging.basicConfig(level=logging.INFO, format="%(asctime)s %(message)s")
    logging.info("relay started with librdkafka %s", libversion()[0])
    stop = threading.Event()
    signal.signal(signal.SIGTERM, lambda *_: stop.set())
    config = {
        "bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"],
        **json.loads(os.environ.get("RELAY_SETTINGS", "{}")),
    }
    if name := config.pop("transactional.id", None):
        producer = Producer(config | {"transactional.id": f"{name}-{os.environ['APP_INSTANCE']}"})
        retried(producer.init_transactions)
    else:
        producer = Producer(config)
    consumer = Consumer(
        {"group.id": "relay", "auto.offset.reset": "earliest", "enable.auto.commit": False} | config
    )
    consumer.subscribe(["events"])
    while not stop.is_set():
        if batch := next_batch(consumer):
            (copy_in_transaction if name else copy)(producer, consumer, batch)
    consumer.close()


if __name__ == "__main__":
    main()
