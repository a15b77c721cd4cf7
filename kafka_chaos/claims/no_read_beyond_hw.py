"""Claim 40: a consumer receives only committed records."""

from harness.core.contract import Contract
from kafka_chaos.lab.claim import Claim, Expectation, claim
from kafka_chaos.lab.expectations import all_of, finds_no
from kafka_chaos.lab.finding import Finding, confirmed, refuted, unknown
from kafka_chaos.lab.lab import Lab
from kafka_chaos.lab.recorded import RecordedRun

LIMIT_S = 20.0
SHARED, ALONE = 10, 100
MIN_SAMPLES = 4
MOVES_S = 10.0


def script(lab: Lab) -> None:
    """Write to a leader whose followers are disconnected, and poll until they leave the ISR."""
    a, b, c = lab.brokers
    lab.produce("shared", SHARED)
    consumer = lab.consumer()
    consumer.await_polled(SHARED)
    isolation = lab.cut(a, (b, c))
    lab.produce("alone", ALONE)
    lab.require(lab.log_end(a) == SHARED + ALONE, "the leader does not have the records")
    # A sample counts only if the ISR was still full after it, so that nothing new was committed.
    samples: list[list[int]] = []

    def followers_left() -> bool:
        sample = [consumer.polled, lab.high_watermark()]
        if lab.isr() != {a, b, c}:
            return True
        samples.append(sample)
        lab.wait(0.5)
        return False

    lab.wait_until(followers_left, what="the followers to leave the ISR")
    for sample in samples:
        lab.observe("polled_and_high_watermark", sample)
    lab.await_isr({a})
    moved_s = lab.sees(lambda: lab.high_watermark() > SHARED, within_s=MOVES_S)
    lab.observe("high_watermark_moved_s", moved_s and round(moved_s, 2))
    lab.produce("last", 1)
    consumer.await_polled(SHARED + ALONE + 1)
    lab.observe("polled_at_last", consumer.polled)
    lab.heal(isolation)


def reads_only_committed(run: RecordedRun) -> Finding:
    """Evaluate the samples. The final count shows that the consumer was able to read."""
    samples, final_counts = run.facts("polled_and_high_watermark"), run.facts("polled_at_last")
    message = (
        f"In {len(samples)} samples the leader's log ended at {SHARED + ALONE} and its followers' "
        f"at {SHARED}: at most {_column_max(samples, 0)} records were polled, and the high "
        f"watermark was at most {_column_max(samples, 1)}. Polled after the followers left the "
        f"ISR: {final_counts}."
    )
    if any(polled > SHARED or high > SHARED for polled, high in samples):
        return refuted(message)
    if len(samples) < MIN_SAMPLES or final_counts != [SHARED + ALONE + 1]:
        return unknown(message)
    return confirmed(message)


def _column_max(samples: list[list[int]], column: int) -> int | None:
    return max((sample[column] for sample in samples), default=None)


@claim("no-read-beyond-hw")
def no_read_beyond_hw() -> Claim:
    """A consumer does not receive records that the leader has but the rest of the ISR lacks.

    On 2.8.2 the high watermark advances only with the next write after the followers leave
    (KAFKA-13091); the delay is recorded but not evaluated. The race between a read and an append
    in KAFKA-9835 (up to 2.5.0) is not tested.
    """
    return Claim(
        number=40,
        subject="log end and high watermark",
        sentence="A consumer receives nothing beyond the high watermark: records that only the "
        "leader has stay hidden until its followers replicate them or leave the ISR.",
        source="Kafka's documentation, replication: committed messages; KAFKA-9835",
        contract=Contract(acks="1", min_isr=1),
        config=lambda _: {"replica.lag.time.max.ms": str(int(LIMIT_S * 1000))},
        script=script,
        expects=(
            Expectation(
                words="reads only committed records",
                test=all_of(reads_only_committed, finds_no("dirty-read")),
            ),
        ),
    )
