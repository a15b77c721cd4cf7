"""Programs that store `orders` in files. Arguments: a function's name, and wrong or right.

Each record becomes a symbolic link to its id. Creating one is atomic and takes no lock, so a frozen
instance cannot block another.
"""

import json
import os
import sys
import time
import uuid
from contextlib import suppress
from pathlib import Path

from kafka import KafkaConsumer
from kafka.errors import KafkaError

STORE = Path(os.environ["APP_STATE_ROOT"], "orders")


def batches(isolation_level="read_committed"):
    """Yield lists of records, and commit each after it has been processed."""
    consumer = KafkaConsumer(
        "orders",
        bootstrap_servers=os.environ["KAFKA_BOOTSTRAP_SERVERS"],
        group_id="archive",
        auto_offset_reset="earliest",
        enable_auto_commit=False,
        isolation_level=isolation_level,
    )
    # Without the metadata it would join twice, and could hang (finding 66).
    consumer.partitions_for_topic("orders")
    while True:
        if records := [each for part in consumer.poll(200).values() for each in part]:
            yield records
            with suppress(KafkaError):
                consumer.commit()
            time.sleep(0.1)


def id_of(record):
    return json.loads(record.value)["id"]


def store(record, name=None):
    with suppress(FileExistsError):
        (STORE / (name or id_of(record))).symlink_to(id_of(record))


def no_deduplication(is_wrong):
    for records in batches():
        for record in records:
            store(record, uuid.uuid4().hex if is_wrong else None)


def deduplication_by_offset(is_wrong):
    for records in batches():
        for record in records:
            store(record, f"{record.partition}-{record.offset}" if is_wrong else None)


def check_then_insert(is_wrong):
    """Wrong: only the check before a slow step prevents a duplicate, and no unique key."""
    own = os.environ["APP_INSTANCE"] if is_wrong else "0"
    for records in batches():
        new = [
            r for r in records if not any((STORE / f"{id_of(r)}-{n}").is_symlink() for n in "012")
        ]
        time.sleep(1)
        for record in new:
            store(record, f"{id_of(record)}-{own}")


def read_uncommitted(is_wrong):
    for records in batches("read_uncommitted" if is_wrong else "read_committed"):
        for record in records:
            store(record)


def poison_pill(is_wrong):
    for records in batches():
        for record in records:
            with suppress(() if is_wrong else ValueError):
                store(record)


def recreates_table(is_wrong):
    """Wrong: empties the table at each start, like a migration that drops and creates it."""
    if is_wrong:
        for row in list(STORE.iterdir()):
            row.unlink(missing_ok=True)
    for records in batches():
        for record in records:
            store(record)


if __name__ == "__main__":
    STORE.mkdir(exist_ok=True)
    globals()[sys.argv[1]](sys.argv[2] == "wrong")
