"""Claim 18: with acks=1, an acknowledged record may exist on only one broker."""

from harness.core.contract import Contract
from kafka_chaos.lab.claim import Claim, Expectation, claim
from kafka_chaos.lab.expectations import loses
from kafka_chaos.lab.lab import Lab


def script(lab: Lab) -> None:
    """Partition the leader from its followers, write, and kill it before they leave the ISR."""
    a, b, c = lab.brokers
    shared = lab.produce("shared", 10)
    description = "the first records to be replicated"
    lab.wait_until(lambda: lab.high_watermark() == shared.end_offset, what=description)
    isolation = lab.cut(a, (b, c))
    unreplicated = lab.produce("alone", 1000)
    lab.require(
        unreplicated.acked == 1000, f"only {unreplicated.acked} of 1000 records were acknowledged"
    )
    lab.require(lab.isr() == {a, b, c}, "a follower left the ISR too early")
    lab.kill(a)
    lab.await_failover(a)
    lab.heal(isolation)
    lab.start(a)


@claim("acks1-loss-on-leader-kill")
def acks1_loss_on_leader_kill() -> Claim:
    """With acks=1, acknowledged records that only the leader had are lost when it fails."""
    return Claim(
        number=18,
        subject="acks and min.insync.replicas",
        sentence="With acks=1, acknowledged records that only the leader had are lost when it "
        "fails; min.insync.replicas does not help.",
        source="Kafka's documentation of the producer's acks",
        contract=Contract(acks="1", min_isr=2),
        config=lambda _: {"replica.lag.time.max.ms": "60000"},
        script=script,
        expects=(Expectation(words="loses what only the leader had", test=loses("alone")),),
    )
