"""Claim 52: in-flight requests overtake a request that must be retried."""

import time

from harness.core.contract import Contract
from kafka_chaos.lab.claim import Claim, Expectation, claim
from kafka_chaos.lab.clients import PendingBatch
from kafka_chaos.lab.expectations import all_of, keeps_all, keeps_order, reorders
from kafka_chaos.lab.lab import Lab

HOLD_S = 5.0
"""How long a write that waits for a follower blocks later requests on its connection."""
CONFIG = {
    "batch.num.messages": 1,
    "linger.ms": 0,
    "request.timeout.ms": int(HOLD_S * 1000),
    "socket.timeout.ms": 60_000,
    "retry.backoff.ms": 1000,
    "retry.backoff.max.ms": 1000,
}


def script(lab: Lab) -> None:
    """Make the leader reject the first of two in-flight writes and accept the second.

    A broker handles a connection's requests one at a time. A write to partition 1, whose follower
    is disconnected but in the ISR, therefore blocks the next request until it times out. One such
    write precedes each of the two writes to partition 0, which becomes writable in between.
    """
    a, b, c = lab.brokers
    producers = {
        "pipelined": lab.producer(idempotence=False, max_in_flight=5, config=CONFIG),
        "one at a time": lab.producer(idempotence=False, max_in_flight=1, config=CONFIG),
    }
    if lab.since("1.0"):
        producers["idempotent"] = lab.producer(idempotence=True, max_in_flight=5, config=CONFIG)
    for kind, producer in producers.items():
        producer.send(f"warm {kind}", 1)
        producer.begin(f"warm too {kind}", 1, partition=1).settle()
    lab.kill(b)
    lab.await_isr_at_leader({a}, partition=0)
    lab.require(lab.isr(1) == {a, c}, "the follower of partition 1 left the ISR")
    isolation = lab.cut(a, (c,))
    writes: list[PendingBatch] = []
    holds: list[PendingBatch] = []
    begin = time.monotonic()
    for step, partition in (("gate", 1), ("first", 0), ("hold", 1), ("second", 0)):
        for kind, producer in producers.items():
            batch = producer.begin(f"{step} {kind}", 1, partition=partition)
            (holds if partition else writes).append(batch)
        lab.wait(0.2)
    first_refused_s, second_taken_s = HOLD_S + 0.8, 2 * HOLD_S
    lab.wait(first_refused_s - (time.monotonic() - begin))
    lab.cluster.alter_topic(lab.topic, {"min.insync.replicas": "1"})
    took_s = time.monotonic() - begin
    lab.require(took_s < second_taken_s, f"the config change took too long: {took_s:.1f} s")
    for write in writes:
        write.settle()
    lab.heal(isolation)
    for hold in holds:
        hold.settle()
    lab.start(b)
    lab.await_full_isr()


@claim("inflight-reorder")
def inflight_reorder() -> Claim:
    """A rejected write is retried after the writes that were in flight with it.

    Lowering min.insync.replicas under load rarely shows this: consecutive writes are a millisecond
    apart, and librdkafka sends nothing new while a retry is pending. Separating them with blocking
    writes reorders them every time (on 4.3.1, the second at offset 3 and the first at 6).
    """
    return Claim(
        number=52,
        subject="idempotence and order",
        sentence="With several requests in flight and no idempotence, later records overtake a "
        "retried one; with one request in flight, or with idempotence, order is preserved.",
        source="Kafka's documentation of max.in.flight.requests.per.connection",
        contract=Contract(min_isr=2, replication_factor=2, idempotence=False),
        assignment=((1, 2), (1, 3)),
        config=lambda _: {"replica.lag.time.max.ms": "60000"},
        script=script,
        expects=(
            Expectation(
                words="reorders only pipelined writes without idempotence",
                test=all_of(
                    reorders("second pipelined"),
                    keeps_order(
                        "first one at a time",
                        "second one at a time",
                        "first idempotent",
                        "second idempotent",
                    ),
                    keeps_all(),
                ),
            ),
        ),
    )
