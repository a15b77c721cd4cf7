"""Claim 63: the cost of at-most-once and at-least-once commits."""

from harness.core.contract import Contract
from kafka_chaos.lab.claim import Claim, Expectation, claim
from kafka_chaos.lab.expectations import all_of, note_hand, repeats_hand, skips_hand
from kafka_chaos.lab.groups import LONG_SESSION_MS, Hold
from kafka_chaos.lab.lab import Lab

RECORDS = 1000
POLLED = 100


def script(lab: Lab) -> None:
    """Kill members in their third poll, between commit and processing in either order.

    A third member is killed half-way through a committed poll. Successors then consume the rest of
    the partition, so that any missing record was really skipped.
    """
    batch = lab.produce("all", RECORDS)
    lab.require(batch.acked == RECORDS, f"only {batch.acked} records were acknowledged")
    before = lab.group("before", "before-processing", poll_records=POLLED)
    middle = lab.group("before, half done", "before-processing", poll_records=POLLED)
    after = lab.group("after", "after-processing", poll_records=POLLED)
    members = {
        before: before.join(hold=Hold(before="processing", count=2 * POLLED + 1)),
        middle: middle.join(hold=Hold(before="processing", count=2 * POLLED + POLLED // 2)),
        after: after.join(hold=Hold(before="commit", count=3)),
    }
    for group, member in members.items():
        held = member.await_held()
        pending = held.uncommitted if group is after else held.unprocessed
        lab.require(pending, f"a member of {group.name} had no pending records")
        note_hand(lab, group.name.removeprefix(f"{lab.topic}-"), pending)
        member.kill()
    successors = [group.join(session_ms=LONG_SESSION_MS) for group in members]
    for group, successor in zip(members, successors, strict=True):
        group.await_committed(RECORDS)
        successor.stop()


@claim("commit-before-process-loses")
def commit_before_process_loses() -> Claim:
    """Committing first skips a killed member's pending records; processing first repeats them."""
    return Claim(
        number=63,
        subject="consumer groups",
        sentence="If a killed group member commits before processing, exactly its unprocessed "
        "records are skipped; if it commits after processing, exactly its uncommitted records are "
        "reprocessed.",
        source="Kafka's documentation, message delivery semantics",
        contract=Contract(acks="all", min_isr=2),
        script=script,
        expects=(
            Expectation(
                words="skips, or reprocesses, exactly the pending records",
                test=all_of(
                    skips_hand("before"), skips_hand("before, half done"), repeats_hand("after")
                ),
            ),
        ),
    )
