"""A service that stores each invoice once in SQLite. With --auto-commit, it can lose invoices.

With --print, it prints the stored orders instead.
"""

import json
import os
import sqlite3
import sys
import time
from pathlib import Path

from confluent_kafka import Consumer, KafkaException

AUTO_COMMIT = "--auto-commit" in sys.argv
BATCH_S = 0.5


def open_database() -> sqlite3.Connection:
    file = Path(os.environ["APP_STATE_ROOT"], "invoices.db")
    database = sqlite3.connect(file, timeout=60, isolation_level=None)
    database.execute("CREATE TABLE IF NOT EXISTS invoices (order_id TEXT PRIMARY KEY, amount INT)")
    return database


def store(database: sqlite3.Connection, invoices: list[bytes]) -> None:
    """One statement needs no lock between calls, which a frozen instance would keep."""
    rows = [(each["order"]["id"], each["amount"]) for each in map(json.loads, invoices)]
    database.execute(
        "INSERT OR IGNORE INTO invoices SELECT value ->> 0, value ->> 1 FROM json_each(?)",
        [json.dumps(rows)],
    )


def main() -> None:
    database = open_database()
    consumer = Consumer(
        {
            "bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"],
            "group.id": "bookkeeping",
            "auto.offset.reset": "earliest",
            "session.timeout.ms": 6000,
            "heartbeat.interval.ms": 1000,
            "enable.auto.commit": AUTO_COMMIT,
            "auto.commit.interval.ms": 100,
        }
    )
    consumer.subscribe(["invoices"])
    while True:
        invoices, end_s = [], time.monotonic() + BATCH_S
        while (left_s := end_s - time.monotonic()) > 0:
            message = consumer.poll(left_s)
            # After this error, librdkafka never reads its partitions.
            if message and "Failed to fetch committed offset" in str(message.error()):
                sys.exit(f"The consumer cannot continue: {message.error()}")
            invoices += [message.value()] if message and not message.error() else []
        if invoices:
            store(database, invoices)
        if invoices and not AUTO_COMMIT:
            try:
                consumer.commit(asynchronous=False)
            except KafkaException as error:
                print(f"Not committed: {error}")


if __name__ == "__main__":
    if "--print" in sys.argv:
        for (order_id,) in open_database().execute("SELECT order_id FROM invoices"):
            print(order_id)
    else:
        main()
