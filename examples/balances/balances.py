"""Adds each payment to the balance of its account in PostgreSQL. After an error, it exits."""

import json
import os
from collections import Counter

import psycopg
from confluent_kafka import OFFSET_BEGINNING, Consumer, Message, TopicPartition

STORES_OFFSETS = os.environ["VARIANT"] == "offsets-in-database"
ADD = """
    INSERT INTO balances VALUES (%s, %s)
    ON CONFLICT (account) DO UPDATE SET total = balances.total + excluded.total"""
# A frozen instance must not keep its locks.
SETTINGS = "-c idle_in_transaction_session_timeout=5s"

database = psycopg.connect("host=db user=postgres", options=SETTINGS, autocommit=True)
consumer = Consumer(
    {
        "bootstrap.servers": "kafka:9092",
        "group.id": "balances",
        "auto.offset.reset": "earliest",
        "enable.auto.commit": False,
        "session.timeout.ms": 6000,
        "heartbeat.interval.ms": 1000,
    }
)


def seek_to_stored(_: Consumer, partitions: list[TopicPartition]) -> None:
    for each in partitions:
        database.execute(
            "INSERT INTO offsets VALUES (%s, 0) ON CONFLICT DO NOTHING", [each.partition]
        )
        (stored,) = database.execute(
            "SELECT next FROM offsets WHERE partition = %s", [each.partition]
        )
        each.offset = stored[0] or OFFSET_BEGINNING
    consumer.assign(partitions)


def without_stored(payments: list[Message]) -> list[Message]:
    """Advance the stored offsets. Their locks keep out another instance with the same payments."""
    new = []
    for partition in sorted({each.partition() for each in payments}):
        (stored,) = database.execute(
            "SELECT next FROM offsets WHERE partition = %s FOR UPDATE", [partition]
        )
        own = [
            each
            for each in payments
            if each.partition() == partition and each.offset() >= stored[0]
        ]
        if own:
            database.execute(
                "UPDATE offsets SET next = %s WHERE partition = %s",
                [own[-1].offset() + 1, partition],
            )
        new += own
    return new


consumer.subscribe(["payments"], **({"on_assign": seek_to_stored} if STORES_OFFSETS else {}))
while True:
    messages = consumer.consume(500, 0.2)
    # librdkafka recovers from other errors, but after this one it never reads its partitions.
    if any("Failed to fetch committed offset" in str(each.error()) for each in messages):
        raise SystemExit("The consumer could not fetch its offsets.")
    payments = [each for each in messages if not each.error()]
    if not payments:
        continue
    with database.transaction():
        cents = Counter[str]()
        for each in without_stored(payments) if STORES_OFFSETS else payments:
            payment = json.loads(each.value())
            cents[payment["account"]] += payment["cents"]
        database.cursor().executemany(ADD, sorted(cents.items()))
    if not STORES_OFFSETS:
        consumer.commit(asynchronous=False)
