"""Programs that copy `orders` to topics. Arguments: a function's name, and wrong or right.

Some also have a table, in which each row is a symbolic link to its id.
"""

import json
import os
import random
import signal
import sys
import time
from concurrent.futures import ThreadPoolExecutor, as_completed
from contextlib import suppress
from pathlib import Path

from confluent_kafka import Consumer, KafkaError, KafkaException, Producer, TopicPartition

CLUSTER = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]}
TABLE = Path(os.environ["APP_STATE_ROOT"], "orders")


def subscribe(settings=(), **callbacks):
    usual = {"group.id": "billing", "auto.offset.reset": "earliest", "enable.auto.commit": False}
    consumer = Consumer(CLUSTER | usual | dict(settings))
    consumer.subscribe(["orders"], **callbacks)
    return consumer


def new_producer(settings=()):
    return Producer(CLUSTER | (dict(settings) or {"enable.idempotence": True}))


def is_record(message):
    if "Failed to fetch committed offset" in str(message.error()):
        os._exit(1)  # librdkafka would never read its partitions.
    return not message.error()


def batches(consumer, size=100):
    while True:
        if records := [each for each in consumer.consume(size, 0.2) if is_record(each)]:
            yield records


def exit_on_error(error, _message):
    if error:
        os._exit(1)


def send(producer, records, on_delivery=exit_on_error, topic="invoices"):
    for record in records:
        producer.produce(topic, record.value(), record.key(), on_delivery=on_delivery)


def store(records):
    TABLE.mkdir(exist_ok=True)
    for record in records:
        order_id = json.loads(record.value())["id"]
        with suppress(FileExistsError):
            (TABLE / order_id).symlink_to(order_id)


def commit(consumer, **what):
    # If the partitions have moved, their new owner repeats the records.
    with suppress(KafkaException):
        consumer.commit(asynchronous=False, **what)


def copy(consumer, producer, *, on_delivery=exit_on_error, commits=True):
    for records in batches(consumer):
        send(producer, records, on_delivery)
        producer.flush()
        if commits:
            commit(consumer)


def auto_commit(is_wrong):
    copy(subscribe({"enable.auto.commit": is_wrong}), new_producer(), commits=not is_wrong)


def acks_1(is_wrong):
    copy(subscribe(), new_producer({"acks": "1" if is_wrong else "all"}))


def ignored_send_error(is_wrong):
    copy(subscribe(), new_producer(), on_delivery=None if is_wrong else exit_on_error)


def reset_to_latest(is_wrong):
    copy(subscribe({"auto.offset.reset": "latest" if is_wrong else "earliest"}), new_producer())


def parallel_commits(is_wrong):
    """Wrong: commits each record as its worker ends, past those that are still in progress."""
    consumer, producer, pool = subscribe(), new_producer(), ThreadPoolExecutor(50)

    def enrich(record):
        time.sleep(random.uniform(0, 0.1))
        return record

    for records in batches(consumer):
        for number, done in enumerate(as_completed([pool.submit(enrich, r) for r in records])):
            send(producer, [done.result()])
            if is_wrong and number % 10 == 0:
                producer.flush()
                commit(consumer, message=done.result())
        producer.flush()
        commit(consumer)


def offsets_outside_transaction(is_wrong):
    producer = new_producer({"transactional.id": f"billing-{os.environ['APP_INSTANCE']}"})
    producer.init_transactions()
    # Unlike consume(), poll() cannot return records from both sides of a rebalance.
    records = []
    consumer = subscribe(on_revoke=lambda *_: records.clear())
    while True:
        end_s = time.monotonic() + 0.3
        while time.monotonic() < end_s:
            if (record := consumer.poll(0.05)) and is_record(record):
                records.append(record)
        if records:
            # Ends the process if librdkafka hangs: finding 12 in docs/results/findings.md.
            signal.alarm(30)
            producer.begin_transaction()
            send(producer, records)
            if not is_wrong:
                ends = {each.partition(): each.offset() + 1 for each in records}
                offsets = [TopicPartition("orders", *end) for end in ends.items()]
                producer.send_offsets_to_transaction(offsets, consumer.consumer_group_metadata())
            producer.commit_transaction()
            signal.alarm(0)
            if is_wrong:
                commit(consumer)
            records.clear()


def no_idempotence(is_wrong):
    """Sends each record at once, and commits every second."""
    producer = new_producer({"enable.idempotence": not is_wrong, "linger.ms": 0})
    consumer, due_s = subscribe(on_revoke=lambda *_: producer.flush()), 0.0
    for records in batches(consumer, 1):
        send(producer, records)
        producer.poll(0)
        if time.monotonic() > due_s:
            producer.flush()
            commit(consumer)
            due_s = time.monotonic() + 1


def buffering(*, flushes_on_revoke=True, flushes_on_sigterm=True):
    held, producer, stopping = [], new_producer(), []

    def checkpoint(flushes):
        send(producer, held if flushes else ())
        held.clear()
        producer.flush()
        commit(consumer)

    consumer = subscribe(on_revoke=lambda *_: checkpoint(flushes_on_revoke))
    signal.signal(signal.SIGTERM, lambda *_: stopping.append(1))
    while not stopping:
        if len(held) >= 100:
            checkpoint(flushes=True)
        if (record := consumer.poll(0.2)) and is_record(record):
            held.append(record)
    checkpoint(flushes_on_sigterm)
    consumer.close()


def no_flush_on_revoke(is_wrong):
    buffering(flushes_on_revoke=not is_wrong)


def no_flush_on_sigterm(is_wrong):
    buffering(flushes_on_sigterm=not is_wrong)


def drops_on_revoke(is_wrong):
    """Keeps polling while its producer retries. Wrong: commits the inputs that it then cancels."""
    producer = new_producer({"acks": "all"})

    def on_delivery(error, message):
        if error and error.code() not in (KafkaError._PURGE_QUEUE, KafkaError._PURGE_INFLIGHT):
            exit_on_error(error, message)

    def on_revoke(*_):
        is_written = not producer.flush(1)
        producer.purge()
        producer.flush()
        if is_written or is_wrong:
            commit(consumer)

    consumer, due_s = subscribe(on_revoke=on_revoke), 0.0
    while True:
        if (record := consumer.poll(0.1)) and is_record(record):
            send(producer, [record], on_delivery)
        if time.monotonic() > due_s:
            if not producer.flush(0.1):
                commit(consumer)
            due_s = time.monotonic() + 1


def keeps_failed_producer(is_wrong):
    """Repeats a batch until it is written. Wrong: also with a producer that had a fatal error."""
    consumer, producer, errors = subscribe(), new_producer(), []
    for records in batches(consumer):
        while True:
            errors.clear()
            try:
                send(producer, records, lambda error, _: error and errors.append(error))
                producer.flush()
            except (KafkaException, SystemError) as error:
                errors.append(error)
            if not errors:
                break
            time.sleep(0.2)
            producer = producer if is_wrong else new_producer()
        commit(consumer)


def skips_while_connecting(is_wrong):
    """Connects its producer at the first use. Wrong: publishes nothing until that has finished."""

    def connect():
        time.sleep(0.1)  # Stands for the request for credentials.
        return new_producer()

    consumer, connection = subscribe(), None
    for records in batches(consumer):
        connection = connection or ThreadPoolExecutor(1).submit(connect)
        if connection.done() or not is_wrong:
            producer = connection.result()
            send(producer, records)
            producer.flush()
        store(records)
        commit(consumer)


def waits_for_failed_send(is_wrong):
    """Wrong: only a successful delivery ends the wait for a record, so a failed one never does."""
    # The default session timeout of 45 s would exceed its --app-stuck-after.
    consumer = subscribe({"session.timeout.ms": 6000, "heartbeat.interval.ms": 1000})
    producer, delivered = new_producer(), []

    def on_delivery(error, message):
        if not error:
            delivered.append(message)
        elif not is_wrong:
            os._exit(1)

    for records in batches(consumer):
        send(producer, records, on_delivery)
        while len(delivered) < len(records):
            producer.poll(0.2)
        delivered.clear()
        commit(consumer)


def routes_then_stores(is_wrong):
    """Publishes each order to one of two topics. Wrong: commits before it stores the orders."""
    consumer, producer = subscribe(), new_producer()
    for records in batches(consumer):
        for record in records:
            send(producer, [record], topic="approved" if int(record.key()) % 5 else "rejected")
        producer.flush()
        if is_wrong:
            commit(consumer)
        store(records)
        if not is_wrong:
            commit(consumer)


def consecutive_offsets(is_wrong):
    """Wrong: of each batch, writes only as many offsets of a partition as it has records."""
    consumer, producer = subscribe(), new_producer()
    for records in batches(consumer):
        for partition in {each.partition() for each in records}:
            own = {each.offset(): each for each in records if each.partition() == partition}
            offsets = range(min(own), min(own) + len(own)) if is_wrong else own
            send(producer, [own[offset] for offset in offsets if offset in own])
        producer.flush()
        commit(consumer)


def ignored_timeout(is_wrong):
    """Wrong: takes a timeout for an error that the library will retry."""

    def on_delivery(error, message):
        if not (is_wrong and error and error.code() == KafkaError._MSG_TIMED_OUT):
            exit_on_error(error, message)

    producer = new_producer({"enable.idempotence": True, "message.timeout.ms": 15_000})
    copy(subscribe(), producer, on_delivery=on_delivery)


if __name__ == "__main__":
    globals()[sys.argv[1]](sys.argv[2] == "wrong")
