"""Claim 20: acks=all with min.insync.replicas=1 may mean one copy."""

from harness.core.contract import Contract
from harness.run.injector import Active
from kafka_chaos.lab.claim import Claim, Expectation, claim
from kafka_chaos.lab.clients import Batch
from kafka_chaos.lab.expectations import all_of, loses, sees
from kafka_chaos.lab.lab import Lab

LEADER_WHILE_DOWN = "leader while the last in-sync replica is down"


def script(lab: Lab) -> None:
    """Shrink the ISR to the leader and write: first the leader crashes, then it loses power."""
    a, b, c = lab.brokers
    lab.produce("shared", 10)
    _, isolation = _write_alone(lab, "kept")
    lab.kill(a)
    lab.await_end_of_lead(a, known_by=(b, c))
    lab.observe(LEADER_WHILE_DOWN, lab.sees(lab.leader, within_s=4.0))
    lab.heal(isolation)
    lab.start(a)
    lab.await_full_isr()
    unflushed, isolation = _write_alone(lab, "doomed")
    lab.power_loss(a, offset=unflushed.first_offset)
    lab.heal(isolation)
    lab.start(a)
    lab.await_leader(a)


def _write_alone(lab: Lab, name: str) -> tuple[Batch, Active]:
    """Partition the leader until it is the only ISR member, then write."""
    a, b, c = lab.brokers
    isolation = lab.cut(a, (b, c))
    # A caught-up follower never leaves the ISR (claim 32), so make the followers fall behind.
    lab.produce(f"before {name}", 1, acks="1")
    lab.await_isr({a})
    batch = lab.produce(name, 100)
    lab.require(batch.acked == 100, f"only {batch.acked} of 100 records were acknowledged")
    return batch, isolation


@claim("acksall-minisr1-shrinks-to-self")
def acksall_minisr1_shrinks_to_self() -> Claim:
    """If the ISR has shrunk to the leader, acks=all is acknowledged by a single broker.

    A crash costs only availability, because no other replica may become leader. A power loss costs
    records: the broker returns as leader with what it had flushed, and the followers truncate.
    """
    return Claim(
        number=20,
        subject="acks and min.insync.replicas",
        sentence="With min.insync.replicas=1, acks=all can mean one copy: while that broker is "
        "down the partition has no leader, and a power loss destroys its unflushed records.",
        source="Kafka's documentation of min.insync.replicas; KIP-966",
        contract=Contract(min_isr=1),
        config=lambda _: {"replica.lag.time.max.ms": "4000"},
        script=script,
        expects=(
            Expectation(
                words="no leader after a crash; loses unflushed records after a power loss",
                test=all_of(
                    loses("doomed"),
                    sees(LEADER_WHILE_DOWN, lambda after_s: after_s is None, "no leader"),
                ),
            ),
        ),
    )
