"""Claim 17: with acks=0, a successful send may have reached no broker."""

from harness.core.contract import Contract
from kafka_chaos.lab.claim import Claim, Expectation, claim
from kafka_chaos.lab.expectations import all_of, loses, sees
from kafka_chaos.lab.lab import Lab


def script(lab: Lab) -> None:
    """Pause the leader, write to it with acks=0 and acks=1, and kill it while it is paused."""
    a, *_ = lab.brokers
    lab.produce("shared", 10, acks="1")
    unacked, waiting = lab.producer(acks="0"), lab.producer(acks="1")
    unacked.send("heard", 10)
    # An acks=0 send completes when it leaves the client, so the leader may not have it yet.
    lab.wait_until(lambda: lab.high_watermark() == 20, what="the first 20 records to be replicated")
    paused = lab.pause(a)
    waited = waiting.begin("waited", 500)
    sent = unacked.send("sent", 500)
    lab.observe("offset of a record that was sent", sent.first_offset)
    killed = lab.kill(a)
    lab.await_failover(a)
    waited.settle()
    lab.heal(killed, paused)


@claim("acks0-loss")
def acks0_loss() -> Claim:
    """With acks=0, a send succeeds as soon as it leaves the client, even if it is then lost.

    The leader is paused first, so the records reach its host but not its log. The acks=1 producer
    gets no response, retries, and loses nothing. The history shows acks=0 sends as acknowledged
    without an offset.
    """
    return Claim(
        number=17,
        subject="acks and min.insync.replicas",
        sentence="With acks=0, a producer reports success for records that no broker has read; it "
        "gets no offset, and never learns that they are lost.",
        source="Kafka's documentation of the producer's acks",
        contract=Contract(acks="0"),
        # The lag limit is irrelevant here; this value lets claims 18 and 50 share the cluster.
        config=lambda _: {"replica.lag.time.max.ms": "60000"},
        script=script,
        expects=(
            Expectation(
                words="loses what the killed leader had not read",
                test=all_of(
                    loses("sent"),
                    sees("offset of a record that was sent", lambda o: o is None, "no offset"),
                ),
            ),
        ),
    )
