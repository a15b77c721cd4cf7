"""A relay from `in` to `out` with the switches of tests/drawn_programs.py, given as JSON."""

import json
import os
import sys
import threading
import time

from confluent_kafka import Consumer, KafkaError, KafkaException, Producer, TopicPartition

SWITCHES = json.loads(sys.argv[1])
BUG, COMMIT_S = SWITCHES["bug"], SWITCHES["commit_s"]
RECORD_S = SWITCHES["instances"] / SWITCHES["speed"]
CLUSTER = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]}
SCALED_DOWN_AFTER_S = 25
REFUSALS = (
    KafkaError.TOPIC_AUTHORIZATION_FAILED,
    KafkaError.GROUP_AUTHORIZATION_FAILED,
    KafkaError.UNKNOWN,
)
ADDED = os.path.join(os.environ["APP_STATE_ROOT"], "added")
"""The added instance keeps this file fresh."""


class Member:
    """One consumer, with the offsets that it may commit."""

    def __init__(self):
        self.offsets, self.is_hung, self.committed_s = {}, False, time.monotonic()
        self.consumer = Consumer(
            CLUSTER
            | {
                "group.id": "relay",
                "session.timeout.ms": 10_000,
                "heartbeat.interval.ms": 1000,
                "auto.offset.reset": "latest" if BUG == "starts-at-end" else "earliest",
                "enable.auto.commit": BUG == "auto-commit",
                "auto.commit.interval.ms": round(1000 * COMMIT_S),
            }
        )
        self.consumer.subscribe(["in"], on_assign=self.on_assign)

    def on_assign(self, *_):
        self.offsets = {}
        has_added = os.path.exists(ADDED) and time.time() < os.path.getmtime(ADDED) + 1
        self.is_hung = BUG == "hangs-in-rebalance" and has_added and not is_added()

    def commit_if_due(self):
        if self.offsets and time.monotonic() >= self.committed_s + COMMIT_S:
            offsets = [TopicPartition("in", *each) for each in self.offsets.items()]
            self.committed_s, self.offsets = time.monotonic(), {}
            try:
                self.consumer.commit(offsets=offsets, asynchronous=False)
            except KafkaException as error:
                if error.args[0].code() in REFUSALS:
                    raise


class Relay:
    def __init__(self):
        self.producer = new_producer()
        self.written, self.commits = set(), BUG != "auto-commit"

    def run(self):
        members = [Member() for _ in range(3 if SWITCHES["scales_down"] else 1)]
        end_s = time.monotonic() + SCALED_DOWN_AFTER_S
        while True:
            while len(members) > 1 and time.monotonic() > end_s:
                members.pop().consumer.close()
            for member in members:
                self.serve(member)

    def serve(self, member):
        records = member.consumer.consume(max(1, round(0.1 / RECORD_S)), 0.05)
        for error in filter(None, (record.error() for record in records)):
            if error.code() in REFUSALS:
                raise KafkaException(error)
        records = [record for record in records if not record.error()]
        if records and not member.is_hung:
            time.sleep(RECORD_S * len(records))
            self.write(records)
            member.offsets |= {record.partition(): record.offset() + 1 for record in records}
        if self.commits:
            member.commit_if_due()

    def write(self, records):
        failed = []
        for record in records:
            if not (SWITCHES["deduplicates"] and record.value() in self.written):
                self.producer.produce(
                    "out",
                    record.value(),
                    record.key(),
                    on_delivery=lambda error, sent: (
                        failed.append(error) if error else self.written.add(sent.value())
                    ),
                )
        self.producer.flush()
        if failed and BUG == "stops-committing":
            # The old producer would refuse the topic until its metadata is refreshed.
            self.commits, self.producer = False, new_producer()
            time.sleep(0.5)
            self.write(records)
        elif any(not is_ignored(error) for error in failed):
            raise KafkaException(failed[0])


def new_producer():
    return Producer(CLUSTER | {"acks": "all", "linger.ms": 0})


def is_ignored(error):
    return BUG == "ignores-errors" or (BUG == "ignores-one-error" and error.name() == "UNKNOWN")


def is_added():
    return int(os.environ["APP_INSTANCE"]) == SWITCHES["instances"]


worker = threading.Thread(target=Relay().run, daemon=True)
worker.start()
while worker.is_alive() or BUG == "dead-worker":
    if is_added():
        open(ADDED, "w").close()
    time.sleep(0.1)
sys.stderr.flush()
os._exit(1)
