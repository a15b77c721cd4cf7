"""Claim 35: a follower rejoins the ISR only with all committed records."""

from harness.core.contract import Contract
from kafka_chaos.lab.claim import Claim, Expectation, claim
from kafka_chaos.lab.finding import Finding, confirmed, refuted, unknown
from kafka_chaos.lab.lab import Lab
from kafka_chaos.lab.recorded import RecordedRun

RECORDS = 2000
REJOIN_S = 120.0
MIN_SAMPLES = 3
_LIMIT_S = 4.0
_MOVES_S = 2.0


def script(lab: Lab) -> None:
    """Let two followers catch up at one batch per fetch, and sample the ISR meanwhile."""
    a, b, c = lab.brokers
    lab.produce("shared", 10)
    isolation = lab.cut(a, (b, c))
    single_record_batches = {"batch.num.messages": 1, "linger.ms": 0}
    missed = lab.produce("missed", RECORDS, config=single_record_batches)
    lab.require(missed.acked == RECORDS, f"{missed.acked} of {RECORDS} were acknowledged")
    lab.await_isr({a})
    # On 2.8.2, the high watermark stays behind after a shrink until the next write (KAFKA-13091).
    lab.sees(lambda: lab.high_watermark() == missed.end_offset, within_s=_MOVES_S)
    last = lab.produce("last", 1)
    # There are no further writes, so the high watermark stays here.
    lab.wait_until(lambda: lab.high_watermark() == last.end_offset, what="the high watermark")
    lab.heal(isolation)

    def has_full_isr() -> bool:
        isr = lab.isr()
        for broker in (b, c):
            # Read after the ISR, so the log is at least as long as when the follower rejoined.
            lab.observe("inside" if broker in isr else "outside", lab.log_end(broker))
        return isr == {a, b, c}

    lab.observe("high_watermark", last.end_offset)
    back_s = lab.sees(has_full_isr, within_s=REJOIN_S)
    lab.observe("back_s", back_s and round(back_s, 2))


def rejoins_when_caught_up(run: RecordedRun) -> Finding:
    inside, outside = run.facts("inside"), run.facts("outside")
    back_s, highs = run.facts("back_s"), run.facts("high_watermark")
    if not highs or not back_s:
        return unknown("No follower was sampled.")
    high = highs[0]
    behind = [end for end in outside if end < high]
    early = [end for end in inside if end < high]
    message = (
        f"The high watermark was {high:,}; followers were behind it in {len(behind)} samples "
        f"outside the ISR and in {len(early)} of {len(inside)} samples inside it; all had rejoined "
        f"after {back_s[0]} s."
    )
    if early:
        return refuted(f"{message} The first ended at {early[0]}.")
    if back_s[0] is None:
        return refuted(f"{message} {REJOIN_S:g} s was not enough.")
    if len(behind) < MIN_SAMPLES or not inside:
        return unknown(f"{message} They caught up too fast to be observed.")
    return confirmed(message)


@claim("isr-reexpansion")
def isr_reexpansion() -> Claim:
    """A follower rejoins the ISR when its log reaches the high watermark, and not before.

    Log ends are read from the followers' disks. The additional conditions of later versions are not
    tested: reaching the start of the leader's epoch (2.1), and not being fenced (3.3).

    On 2.8.2 the high watermark is stale after the shrink, so followers can rejoin with a few dozen
    of 2,010 records. The script writes one more record to advance it.
    """
    return Claim(
        number=35,
        subject="the ISR",
        sentence="A lagging follower rejoins the ISR when its log reaches the high watermark, and "
        "not before; this takes at most 120 s once it can fetch again.",
        source="kafka.cluster.Partition, maybeExpandIsr; KAFKA-7128",
        contract=Contract(acks="1", min_isr=1),
        config=lambda _: {
            "replica.lag.time.max.ms": str(int(_LIMIT_S * 1000)),
            "replica.fetch.max.bytes": "1",
        },
        script=script,
        expects=(
            Expectation(words="rejoins with all committed records", test=rejoins_when_caught_up),
        ),
    )
