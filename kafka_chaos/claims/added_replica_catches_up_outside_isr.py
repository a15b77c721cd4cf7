"""Claim 70: a new replica catches up outside the ISR, so producers do not wait for it."""

import time
from itertools import count

from faults.operations.reassign import Reassign
from harness.core.contract import Contract
from harness.core.version import Versions
from kafka_chaos.lab.claim import Claim, Expectation, claim
from kafka_chaos.lab.finding import Finding, confirmed, refuted, unknown
from kafka_chaos.lab.lab import Lab
from kafka_chaos.lab.recorded import RecordedRun

BEHIND = "records behind and seconds for an acks=all write, outside the ISR"
MISSING = "committed records that the new replica lacked when it joined the ISR"
MIN_SAMPLES = 5
MAX_LATENCY_S = 2.0
_BACKLOG, _RECORD_BYTES = 3000, 1000
_SMALL_BATCHES = {"batch.num.messages": 20}
_SAMPLE_S = 0.5


def script(lab: Lab) -> None:
    """Add a replica under a throttle, and write single records until it is in the ISR."""
    a, _, _, d = lab.brokers
    producer = lab.producer(record_size_bytes=_RECORD_BYTES, config=_SMALL_BATCHES)
    producer.send("backlog", _BACKLOG)
    reassignment = lab.inject(Reassign(how="add", throttle_kib=128), a)
    numbers = count(1)

    def has_joined() -> bool:
        # In this order, a member of the ISR must have everything below `committed`.
        committed, is_in_sync, log_end = lab.high_watermark(), d in lab.isr(), lab.log_end(d)
        if is_in_sync:
            lab.observe(MISSING, max(0, committed - log_end))
        elif log_end < committed:
            begin = time.monotonic()
            acked = producer.send(f"write {next(numbers)}", 1).acked
            lab.require(acked, "a write during the catch-up was not acknowledged")
            lab.observe(BEHIND, [committed - log_end, round(time.monotonic() - begin, 2)])
        return is_in_sync

    lab.wait_until(has_joined, what="D to join the ISR", timeout_s=120, interval_s=_SAMPLE_S)
    lab.heal(reassignment)


def catches_up_outside(run: RecordedRun) -> Finding:
    behind, missing = run.facts(BEHIND), run.facts(MISSING)
    if any(missing):
        return refuted(f"The replica joined the ISR without {max(missing):,} committed records.")
    if not missing or len(behind) < MIN_SAMPLES:
        return unknown(f"The catch-up gave {len(behind)} of the required {MIN_SAMPLES} samples.")
    slowest_s = max(latency_s for _, latency_s in behind)
    message = (
        f"The replica was up to {max(lag for lag, _ in behind):,} records behind outside the ISR, "
        f"and had every committed record when it joined. The slowest of {len(behind)} acks=all "
        f"writes meanwhile took {slowest_s:g} s."
    )
    return confirmed(message) if slowest_s <= MAX_LATENCY_S else refuted(message)


@claim("added-replica-catches-up-outside-isr")
def added_replica_catches_up_outside_isr() -> Claim:
    """An added replica joins the ISR only once it has caught up, and delays no acks=all write.

    The write times include up to 0.1 s for the script to command its producer and read the reply.
    """
    return Claim(
        number=70,
        subject="the ISR",
        sentence="A replica that a reassignment adds joins the ISR only after it has caught up, "
        "so acks=all producers do not wait for a throttled catch-up.",
        source="KIP-73, KIP-455",
        contract=Contract(acks="all", min_isr=2),
        brokers=4,
        # A throttle acts between fetches, so one fetch must not copy most of the log.
        config=lambda _: {"replica.fetch.max.bytes": "65536"},
        script=script,
        expects=(
            Expectation(
                versions=Versions(since="2.4"),
                words="joins when caught up; writes do not wait",
                test=catches_up_outside,
            ),
        ),
    )
