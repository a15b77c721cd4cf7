"""Claim 3, KIP-101's second scenario: two replicas crash and restart in the wrong order."""

from harness.core.cluster import Broker
from harness.core.contract import Contract
from harness.core.version import Versions
from kafka_chaos.lab.claim import Claim, Expectation, claim
from kafka_chaos.lab.expectations import all_of, finds, finds_no, loses
from kafka_chaos.lab.lab import Lab

PRODUCER_CONFIG = {"topic.metadata.propagation.max.ms": 300_000}
"""A restarted broker reports no topics until the controller updates it. librdkafka would then treat
a topic older than this as deleted, and stop sending to it."""


def script(lab: Lab) -> None:
    """Make A lose its log's tail and become leader; restart B, which has the tail, as follower."""
    a, b = lab.brokers
    (d,) = lab.controllers
    lab.produce("first", 5, config=PRODUCER_CONFIG)
    second = lab.produce("second", 5, config=PRODUCER_CONFIG)
    lab.require(second.acked == 5, f"only {second.acked} of 5 records were acknowledged")
    lab.await_high_watermark(10, on=(a, b))
    if lab.has_zookeeper:
        _crash_without_controller(lab, a, b, d)
    else:
        # A broker cannot re-register until its old session expires, so the controller fences both,
        # in any order. B must be first.
        lab.kill(b)
        lab.await_isr({a})
        lab.power_loss(a, offset=5)
        lab.start(a)
    lab.await_leader(a)
    # Write more than B has: before KIP-101, a follower that is ahead of its leader exits.
    others = lab.produce("others", 8, config=PRODUCER_CONFIG)
    lab.require(others.first_offset == 5, f"the new records begin at {others.first_offset}")
    lab.start(b)
    lab.await_isr({a, b})


def _crash_without_controller(lab: Lab, a: Broker, b: Broker, controller: Broker) -> None:
    """Crash both brokers while there is no controller, and restart A, which is still in the ISR."""
    lab.kill(controller)
    lab.kill(b)
    lab.power_loss(a, offset=5)
    # A controller that sees the brokers fail one by one leaves only the last in the ISR. Newer
    # ones, such as 2.8.2, do so even if both are already down. So A must start first.
    lab.await_unregistered(a, b)
    lab.start(a)
    lab.start(controller)


@claim("kip101-divergence")
def kip101_divergence() -> Claim:
    """Up to 0.10.2, two in-sync replicas can permanently hold different records at one offset."""
    return Claim(
        number=3,
        subject="leader epochs",
        sentence="When two replicas crash and the one that lost its unflushed tail restarts first, "
        "both end up in the ISR with permanently different records at the same offsets; since 0.11 "
        "the follower truncates its log by leader epoch and they converge.",
        source="KIP-101, scenario 2; KAFKA-3919",
        # After the power loss, an idempotent producer would correctly fail with an out-of-order
        # sequence error, which is not under test.
        contract=Contract(
            acks="all", min_isr=1, replication_factor=2, linger_ms=50, idempotence=False
        ),
        # B leads first.
        assignment=((2, 1),),
        brokers=2,
        script=script,
        expects=(
            Expectation(
                versions=Versions(before="0.11"),
                words="diverges at offsets 5 to 9",
                test=all_of(finds("replica-divergence"), loses("second")),
            ),
            Expectation(
                versions=Versions(since="0.11"),
                words="converges, and loses the unflushed records",
                test=all_of(finds_no("replica-divergence"), loses("second")),
            ),
        ),
    )
