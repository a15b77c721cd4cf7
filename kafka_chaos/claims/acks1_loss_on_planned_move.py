"""Claim 19: with acks=1, a planned leader change loses records just as a crash does."""

from faults.operations.leader_election import LeaderElection
from harness.core.cluster import Broker
from harness.core.contract import Contract
from harness.core.version import Versions
from harness.run.injector import Active
from kafka_chaos.lab.claim import Claim, Expectation, claim
from kafka_chaos.lab.expectations import loses
from kafka_chaos.lab.lab import Lab

RECORDS = 100
ELECTION, SHUTDOWN = "before the election", "before the shutdown"


def script(lab: Lab) -> None:
    """Move leadership twice while the followers are in the ISR but cannot fetch."""
    first = lab.brokers[0]
    isolation = _write_to_leader_only(lab, first, ELECTION)
    lab.heal(lab.inject(LeaderElection(), first))
    second = lab.await_failover(first)
    lab.heal(isolation)

    isolation = _write_to_leader_only(lab, second, SHUTDOWN)
    lab.stop(second)
    lab.await_failover(second)
    lab.heal(isolation)
    lab.start(second)


def _write_to_leader_only(lab: Lab, leader: Broker, name: str) -> Active:
    """Write a batch that no follower gets, and return the partition that keeps it from them."""
    shared = lab.produce(f"replicated {name}", 10)
    lab.wait_until(lambda: lab.high_watermark() == shared.end_offset, what="the high watermark")
    isolation = lab.cut(leader, [broker for broker in lab.brokers if broker != leader])
    acked = lab.produce(name, RECORDS).acked
    lab.require(acked == RECORDS, f"only {acked} of {RECORDS} records were acknowledged")
    lab.require(lab.isr() == set(lab.brokers), "a follower left the ISR too early")
    return isolation


@claim("acks1-loss-on-planned-move")
def acks1_loss_on_planned_move() -> Claim:
    """With acks=1, a preferred election or a controlled shutdown loses unreplicated records."""
    return Claim(
        number=19,
        subject="acks and min.insync.replicas",
        sentence="With acks=1, acknowledged records above the high watermark are lost in a "
        "preferred leader election and in a controlled shutdown: neither waits for the followers.",
        source="KAFKA-20554",
        contract=Contract(acks="1", min_isr=2),
        config=lambda _: {"replica.lag.time.max.ms": "60000"},
        script=script,
        expects=(
            Expectation(
                versions=Versions(since="2.4"),
                words="loses what only the old leader had",
                test=loses(ELECTION, SHUTDOWN),
            ),
        ),
    )
