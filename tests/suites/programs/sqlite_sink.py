"""A program under test: `store BOOTSTRAP` copies the topic events to SQLite, `dump` prints it."""

import os
import sqlite3
import sys

from confluent_kafka import Consumer

database = sqlite3.connect(f"{os.environ['APP_STATE_ROOT']}/events.db", timeout=60)
database.execute("CREATE TABLE IF NOT EXISTS events (event TEXT UNIQUE)")
if sys.argv[1] == "dump":
    for (event,) in database.execute("SELECT event FROM events ORDER BY rowid").fetchall():
        sys.stdout.write(f"{event}\n")
    sys.exit()

consumer = Consumer(
    {
        "bootstrap.servers": sys.argv[2],
        "group.id": "sink",
        "auto.offset.reset": "earliest",
        "enable.auto.commit": False,
        "session.timeout.ms": 6000,
        "heartbeat.interval.ms": 1000,
    }
)
consumer.subscribe(["events"])
while True:
    if rows := [[each.value().decode()] for each in consumer.consume(200, 0.3) if not each.error()]:
        with database:
            database.executemany("INSERT OR IGNORE INTO events VALUES (?)", rows)
        consumer.commit(asynchronous=False)
