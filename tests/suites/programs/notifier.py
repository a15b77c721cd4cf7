"""Posts each order to the recording endpoint. With the argument `wrong`, it has three bugs."""

import os
import sys
import threading
import time
from urllib.error import HTTPError
from urllib.request import urlopen

from confluent_kafka import Consumer

IS_WRONG = sys.argv[1] == "wrong"
IDLE_LIMIT_S = 22


def post(record):
    while True:
        try:
            return urlopen(os.environ["APP_ENDPOINT_URL"], record.value(), timeout=5).close()  # noqa: S310
        except HTTPError as error:
            if IS_WRONG and error.code < 500:
                return None
        time.sleep(0.2)


def work():
    expected = {}
    consumer = Consumer(
        {
            "bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"],
            "group.id": "notifier",
            "auto.offset.reset": "earliest",
            "enable.auto.offset.store": False,
        }
    )
    consumer.subscribe(["orders"], on_assign=lambda *_: expected.clear())
    # The wrong program takes a timeout for the end of its input.
    while (record := consumer.poll(IDLE_LIMIT_S)) is not None or not IS_WRONG:
        if record is None or record.error():
            continue
        if IS_WRONG and record.offset() != expected.get(record.partition(), record.offset()):
            continue
        expected[record.partition()] = record.offset() + 1
        post(record)
        consumer.store_offsets(record)


if __name__ == "__main__":
    threading.Thread(target=work, daemon=True).start()
    threading.Event().wait()
