"""Claim 23: the ISR shrinks below the minimum after a write has been appended."""

from harness.core.contract import Contract
from harness.core.version import Versions
from kafka_chaos.lab.claim import Claim, Expectation, claim
from kafka_chaos.lab.clients import patient
from kafka_chaos.lab.expectations import all_of, appends_in_doubt, keeps_all, repeats, sees
from kafka_chaos.lab.finding import Test
from kafka_chaos.lab.lab import Lab

REQUEST_TIMEOUT_S = 14
"""Longer than twice the lag limit: the ISR shrinks while the write waits."""


def script(lab: Lab) -> None:
    """Disconnect the follower, write, and let the ISR shrink while the write waits."""
    a, b = lab.brokers
    lab.produce("shared", 10)
    consumer = lab.consumer()
    consumer.await_polled(10)
    config = patient(REQUEST_TIMEOUT_S)
    no_retries, retrying = (lab.producer(config=config, retries=retries) for retries in (0, 100))
    no_retries.send("warm", 1)
    retrying.send("warm too", 1)
    isolation = lab.cut(a, (b,))
    single, retried = no_retries.begin("single", 1), retrying.begin("retried", 1)
    lab.await_isr({a})
    single.settle()
    # Give the consumer time to poll any readable records.
    lab.sees(lambda: consumer.polled >= 14, within_s=3.0)
    lab.observe("records read before the follower is back", consumer.polled)
    lab.require(not retried.is_settled, "the retry ended while the ISR was too small")
    lab.heal(isolation)
    lab.await_isr({a, b})
    retried.settle()


def _expect(error: str, *, readable: bool) -> Test:
    return all_of(
        appends_in_doubt("single", error),
        sees(
            "records read before the follower is back",
            lambda count: count >= 14 if readable else count == 12,
            "readable immediately" if readable else "hidden until the ISR is full",
        ),
        repeats("retried"),
        keeps_all(),
    )


_HIDDEN = _expect("REQUEST_TIMED_OUT", readable=False)


@claim("not-enough-after-append")
def not_enough_after_append() -> Claim:
    """A write that waits while the ISR shrinks below the minimum fails, but stays in the log.

    Up to 3.6, the high watermark passes the record when the follower leaves the ISR: the request
    fails immediately with NOT_ENOUGH_REPLICAS_AFTER_APPEND, and consumers receive the record. Since
    3.7 the high watermark does not advance below the minimum (KAFKA-15583): the request times out,
    and the record is hidden until the follower rejoins. 2.7 and 2.8 do the same because of a bug:
    after removing the last follower, the leader does not advance the high watermark until the next
    write (KAFKA-13091, fixed in 3.0).
    """
    return Claim(
        number=23,
        subject="acks and min.insync.replicas",
        sentence="If the ISR shrinks below min.insync.replicas while an acks=all write waits, the "
        "producer receives an error although the record is in the log; a retry without "
        "idempotence writes it again.",
        source="Kafka: Partition.checkEnoughReplicasReachOffset, 3.6 and 3.7; KAFKA-15583",
        contract=Contract(min_isr=2, replication_factor=2, idempotence=False),
        assignment=((1, 2),),
        brokers=2,
        config=lambda _: {"replica.lag.time.max.ms": "4000"},
        script=script,
        expects=(
            Expectation(
                versions=Versions(since="2.7", before="3.0"),
                words="REQUEST_TIMED_OUT, and hidden until the ISR is full (KAFKA-13091)",
                test=_HIDDEN,
            ),
            Expectation(
                versions=Versions(before="3.7"),
                words="NOT_ENOUGH_REPLICAS_AFTER_APPEND, and readable immediately",
                test=_expect("NOT_ENOUGH_REPLICAS_AFTER_APPEND", readable=True),
            ),
            Expectation(
                versions=Versions(since="3.7"),
                words="REQUEST_TIMED_OUT, and hidden until the ISR is full",
                test=_HIDDEN,
            ),
        ),
    )
