"""Claim 41: a follower learns of a new high watermark one fetch late."""

from collections.abc import Callable
from math import inf

from harness.core.cluster import Broker
from harness.core.contract import Contract
from harness.core.version import Versions
from kafka_chaos.lab.claim import Claim, Expectation, claim
from kafka_chaos.lab.clients import patient
from kafka_chaos.lab.expectations import all_of, sees
from kafka_chaos.lab.finding import Test
from kafka_chaos.lab.lab import Lab

FETCH_WAIT_S = 10
_SOON_S = 5.0
_CHECKPOINT_INTERVAL_S = 0.5


def script(lab: Lab) -> None:
    """Write one batch to an idle partition whose followers' fetches are waiting at the leader."""
    a, _, c = lab.brokers
    # A follower may fetch a new partition only after its waiting fetch completes.
    producer = lab.producer(config=patient(3 * FETCH_WAIT_S))
    warm = producer.send("warm-up", 10)
    lab.await_high_watermark(warm.end_offset, on=lab.brokers)
    batch = producer.send("batch", 10)
    lab.require(batch.end_offset is not None, "the acknowledgement had no offsets")
    leader_s = lab.sees(_has_checkpointed(lab, a, batch.end_offset), within_s=FETCH_WAIT_S)
    lab.require(lab.log_end(c) == batch.end_offset, "the follower does not have the batch")
    follower_s = lab.sees(_has_checkpointed(lab, c, batch.end_offset), within_s=3 * FETCH_WAIT_S)
    lab.observe("leader_s", leader_s and round(leader_s, 2))
    lab.observe(
        "follower_s",
        None if leader_s is None or follower_s is None else round(leader_s + follower_s, 2),
    )


def _has_checkpointed(lab: Lab, broker: Broker, offset: int | None) -> Callable[[], bool]:
    return lambda: lab.checkpoint(broker, "replication-offset-checkpoint") == offset


def _learned_within(min_s: float, max_s: float, words: str) -> Test:
    return all_of(
        sees("leader_s", lambda s: s is not None and s < _SOON_S, "the leader knew at once"),
        sees("follower_s", lambda s: s is not None and min_s <= s < max_s, words),
    )


@claim("hw-two-rounds")
def hw_two_rounds() -> Claim:
    """A follower learns that records are committed from the fetch after the one that brought them.

    The evidence is each broker's high watermark checkpoint, written twice a second here. On an idle
    partition the next fetch waits at the leader, for ten seconds here. Kafka 2.4 and 2.5 complete
    that fetch when the high watermark moves (KAFKA-8443); 2.6 reverted this (KAFKA-9952).
    """
    return Claim(
        number=41,
        subject="log end and high watermark",
        sentence="A follower learns of a new high watermark from the fetch after the one that "
        "brought the records; on an idle partition that is replica.fetch.wait.max.ms later, except "
        "in 2.4 and 2.5.",
        source="KAFKA-8443, KAFKA-9952; KIP-101",
        contract=Contract(acks="all", min_isr=2),
        config=lambda _: {
            "replica.fetch.wait.max.ms": str(FETCH_WAIT_S * 1000),
            "replica.lag.time.max.ms": "60000",
            "replica.high.watermark.checkpoint.interval.ms": str(
                int(_CHECKPOINT_INTERVAL_S * 1000)
            ),
        },
        script=script,
        expects=(
            Expectation(
                versions=Versions(since="2.4", before="2.6"),
                words="learns immediately",
                test=_learned_within(0.0, _SOON_S, "and so did the follower"),
            ),
            Expectation(
                words="learns one fetch wait later",
                test=_learned_within(
                    FETCH_WAIT_S - 2,
                    inf,
                    f"the follower knew only after its fetch wait of {FETCH_WAIT_S:g} s",
                ),
            ),
        ),
    )
