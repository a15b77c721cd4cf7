"""Claim 62: auto-commit is at-least-once in the Java client, but can skip records in librdkafka.

The difference shows only if a member is killed after stalling part-way through a poll's records for
many commit intervals. VerifiableConsumer prints thousands of records in the time that a kill takes,
so it is stalled by leaving its output unread.
"""

from harness.core.contract import Contract
from kafka_chaos.lab.claim import Claim, Expectation, claim
from kafka_chaos.lab.expectations import (
    all_of,
    note_hand,
    repeats_at_most_hand,
    skips_hand,
)
from kafka_chaos.lab.groups import LONG_SESSION_MS, Hold
from kafka_chaos.lab.lab import Lab

RECORDS = 8000
STALL_S = 2.0
"""Many commit intervals of 200 ms."""


def script(lab: Lab) -> None:
    """Kill three auto-committing members, each part-way through the records of a poll.

    One is VerifiableConsumer. The two librdkafka members pause in their third poll of 100 records:
    one lets the library store offsets, and one stores each offset after processing the record.
    """
    a, *_ = lab.brokers
    batch = lab.produce("all", RECORDS, record_size_bytes=500)
    lab.require(batch.acked == RECORDS, f"only {batch.acked} records were acknowledged")
    java = lab.group("java", "after-processing", poll_records=500, commit_every=500)
    delivered = lab.group("delivered", "auto-delivered")
    stored = lab.group("stored", "auto-stored")
    java_member = java.join_java(
        a, stall_after=2500, max_poll_records=1000, auto_commit_interval_ms=200
    )
    hold = Hold(before="processing", count=250)
    members = {delivered: delivered.join(hold=hold), stored: stored.join(hold=hold)}
    pending = members[delivered].await_held().unprocessed
    processed = members[stored].await_held().processed
    java_member.await_held()
    lab.wait(STALL_S)
    java_member.kill()
    for member in members.values():
        member.kill()
    java_committed = java.committed() or 0
    lab.require(java_committed > 0, "the Java member had committed nothing before it was killed")
    note_hand(lab, "delivered", pending)
    # For the other two, the pending records are those processed but not committed.
    note_hand(lab, "java", frozenset((0, n) for n in range(java_committed, java_member.processed)))
    note_hand(lab, "stored", frozenset((0, n) for n in range(stored.committed() or 0, processed)))
    successors = {
        group: group.join(session_ms=LONG_SESSION_MS)
        for group in (
            java,
            lab.group("delivered", "auto-delivered", poll_records=1000),
            lab.group("stored", "auto-stored", poll_records=1000),
        )
    }
    for group, successor in successors.items():
        group.await_committed(RECORDS)
        successor.stop()


@claim("autocommit-at-least-once-sync")
def autocommit_at_least_once_sync() -> Claim:
    """Java's auto-commit skips no record in a single-threaded loop; librdkafka's does."""
    return Claim(
        number=62,
        subject="consumer groups",
        sentence="With auto-commit, a Java consumer that processes in its polling thread skips no "
        "record when it is killed, because it commits only the records of earlier polls; "
        "librdkafka commits every record that it has delivered, so unprocessed ones are skipped "
        "unless enable.auto.offset.store is false.",
        source="Kafka's ConsumerCoordinator.maybeAutoCommitOffsetsAsync; librdkafka's "
        "documentation of enable.auto.offset.store",
        contract=Contract(acks="all", min_isr=2),
        script=script,
        expects=(
            Expectation(
                words="Java skips nothing; librdkafka skips unprocessed records unless offsets are "
                "stored after processing",
                test=all_of(
                    repeats_at_most_hand("java"),
                    skips_hand("delivered"),
                    repeats_at_most_hand("stored"),
                ),
            ),
        ),
    )
