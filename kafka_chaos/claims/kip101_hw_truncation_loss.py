"""Claim 1, KIP-101's first scenario: a follower truncates its log, and then the leader fails."""

import time

from harness.core.contract import Contract
from harness.core.version import Versions
from kafka_chaos.lab.claim import Claim, Expectation, claim
from kafka_chaos.lab.clients import patient
from kafka_chaos.lab.expectations import keeps_all, loses
from kafka_chaos.lab.lab import Lab

RECORDS = 100
FETCH_WAIT_S = 15
"""How long a follower's high watermark can stay stale. The leader is killed within this time."""


def script(lab: Lab) -> None:
    """Make C follow an unreachable new leader while its high watermark is stale."""
    a, b, c = lab.brokers
    isolation = lab.cut(a, [c], quiet=True)
    # A follower fetches a new partition only after its waiting fetch completes. A producer that
    # retried meanwhile would duplicate its first records.
    producer = lab.producer(config={**patient(3 * FETCH_WAIT_S), "batch.num.messages": RECORDS})
    warm = producer.send("warm-up", 10)
    lab.await_high_watermark(warm.end_offset, on=(a, b, c))
    begin = time.monotonic()
    batch = producer.send("doomed", RECORDS)
    lab.require(
        batch.acked == RECORDS, f"only {batch.acked} of {RECORDS} records were acknowledged"
    )
    # The followers have the records, but do not yet know that they are committed.
    lab.kill(b)
    lab.require(
        time.monotonic() - begin < FETCH_WAIT_S, "a follower may know that the batch is committed"
    )
    lab.await_leader(a)
    lab.await_isr({a, c})
    lab.await_follower(c, of=a)
    lab.kill(a)
    lab.await_leader(c)
    lab.heal(isolation)
    lab.start(a)
    lab.await_isr({a, c})
    if lab.since("0.11"):
        lab.start(b)
    else:
        # B's log is longer than the new leader's, so before KIP-101 it would exit ("truncation not
        # allowed"). Its disk remains as evidence of the lost records.
        lab.leave_down(b)


@claim("kip101-hw-truncation-loss")
def kip101_hw_truncation_loss() -> Claim:
    """Up to 0.10.2, a follower of a new leader truncates its log to its stale high watermark."""
    return Claim(
        number=1,
        subject="leader epochs",
        sentence="A follower of a new leader truncates its log to its own stale high watermark, so "
        "an acknowledged and fully replicated record can be lost; since 0.11 it requests the "
        "leader's epochs first.",
        source="KIP-101, scenario 1; KAFKA-1211",
        # The batch must reach the followers in one fetch, because a second would report its first
        # part as committed. The long linger sends it only when it is full, even on a slow machine.
        contract=Contract(acks="all", min_isr=2, linger_ms=5000),
        # B leads first: it is the preferred leader, and A comes next.
        assignment=((2, 1, 3),),
        # Long fetch waits keep a follower's high watermark stale after the last batch.
        config=lambda _: {
            "replica.fetch.wait.max.ms": str(FETCH_WAIT_S * 1000),
            "replica.lag.time.max.ms": "60000",
        },
        script=script,
        expects=(
            Expectation(
                versions=Versions(before="0.11"), words="loses the batch", test=loses("doomed")
            ),
            Expectation(versions=Versions(since="0.11"), words="keeps it", test=keeps_all()),
        ),
    )
