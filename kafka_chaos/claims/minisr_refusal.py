"""Claim 22: an ISR below min.insync.replicas rejects only acks=all writes."""

from harness.core.contract import Contract
from harness.core.version import Versions
from kafka_chaos.lab.claim import Claim, Expectation, claim
from kafka_chaos.lab.expectations import all_of, follows, keeps_all, refuses
from kafka_chaos.lab.lab import Lab

_PROPAGATION_S = 2.0
"""Time for a changed setting to reach the leader, whose own view cannot be queried."""

_REFUSES = refuses("all", "NOT_ENOUGH_REPLICAS")


def script(lab: Lab) -> None:
    """Set min.insync.replicas above the replica count, then shrink the ISR below the minimum."""
    a, b, c = lab.brokers
    lab.produce("before", 10)
    lab.cluster.alter_topic(lab.topic, {"min.insync.replicas": "4"})
    lab.wait(_PROPAGATION_S)
    lab.produce("beyond", 10, retries=0, idempotence=False)
    lab.cluster.alter_topic(lab.topic, {"min.insync.replicas": "2"})
    lab.kill(b, c)
    lab.await_isr_at_leader({a})
    lab.produce("all", 10, retries=0, idempotence=False)
    acks_1 = lab.produce("one", 10, acks="1")
    acks_0 = lab.produce("none", 10, acks="0")
    lab.require(acks_1.acked + acks_0.acked == 20, "the leader rejected acks=1 or acks=0 writes")
    lab.start(b, c)
    lab.await_full_isr()


@claim("minisr-refusal")
def minisr_refusal() -> Claim:
    """An ISR below min.insync.replicas rejects acks=all writes before appending them.

    Up to 3.6, a minimum of four with three replicas can never be met. Since 3.7, all three suffice.
    """
    return Claim(
        number=22,
        subject="acks and min.insync.replicas",
        sentence="While the ISR is smaller than min.insync.replicas, acks=all is rejected with "
        "NOT_ENOUGH_REPLICAS and nothing is appended; acks=1 and acks=0 are still accepted. Since "
        "3.7 the minimum is capped at the number of replicas.",
        source="Kafka: Partition.appendRecordsToLeader, Partition.effectiveMinIsr (3.7.0)",
        contract=Contract(),
        script=script,
        expects=(
            Expectation(
                versions=Versions(before="3.7"),
                words="rejects only acks=all; the minimum can exceed the replica count",
                test=all_of(
                    _REFUSES,
                    refuses("beyond", "NOT_ENOUGH_REPLICAS"),
                    follows("before", "one"),
                    keeps_all(),
                ),
            ),
            Expectation(
                versions=Versions(since="3.7"),
                words="rejects only acks=all; the minimum is capped at the replica count",
                test=all_of(
                    _REFUSES,
                    follows("before", "beyond"),
                    follows("beyond", "one"),
                    keeps_all(),
                ),
            ),
        ),
    )
