"""Claim 32: a caught-up follower stays in the ISR even if it stops fetching."""

from harness.core.contract import Contract
from harness.core.version import Versions
from kafka_chaos.lab.claim import Claim, Expectation, claim
from kafka_chaos.lab.expectations import all_of, sees
from kafka_chaos.lab.lab import Lab

LIMIT_S = 4.0
IDLE, WRITTEN = 0, 1
_LATE_S = 1.0


def script(lab: Lab) -> None:
    """Disconnect a follower of two partitions; write to one at once and to the other much later."""
    a, _, c = lab.brokers
    for partition in (IDLE, WRITTEN):
        lab.produce(f"warm-up {partition}", 10, partition=partition)
        lab.await_isr(lab.brokers, partition=partition)
    lab.cut(a, [c])
    # The control partition shows that C cannot fetch, and that A checks for lagging followers.
    lab.produce("control", 1, partition=WRITTEN)
    idle_shrink_s = lab.sees(lambda: c not in lab.isr(IDLE), within_s=5 * LIMIT_S)
    lab.require(c not in lab.isr(WRITTEN), "C did not even leave the partition that was written to")
    lab.observe("idle_shrink_s", idle_shrink_s and round(idle_shrink_s, 2))
    if idle_shrink_s is None:
        lab.produce("first write", 1)
        after_write_s = lab.sees(lambda: c not in lab.isr(IDLE), within_s=3 * LIMIT_S)
        lab.observe("shrink_after_write_s", after_write_s and round(after_write_s, 2))


@claim("idle-partition-does-not-shrink")
def idle_partition_does_not_shrink() -> Claim:
    """Since 2.1, a caught-up follower stays in the ISR however long it does not fetch.

    Times are measured from the confirmation of the network partition. After the first write, lag is
    measured from the last fetch, which is long past, so the follower is removed at the leader's
    next check: within half the limit.
    """
    return Claim(
        number=32,
        subject="the ISR",
        sentence="Since 2.1, a caught-up follower stays in the ISR however long it does not fetch, "
        "and is removed at the first check after the next write; before 2.1, not fetching was "
        "enough to be removed.",
        source="KAFKA-7152 (2.1.0)",
        contract=Contract(acks="1", min_isr=1),
        assignment=((1, 2, 3), (1, 2, 3)),
        config=lambda _: {"replica.lag.time.max.ms": str(int(LIMIT_S * 1000))},
        script=script,
        expects=(
            Expectation(
                versions=Versions(before="2.1"),
                words="leaves after 1 to 1.5 times the limit",
                test=sees(
                    "idle_shrink_s",
                    lambda s: s is not None and s <= 1.5 * LIMIT_S + _LATE_S,
                    f"the silent follower left within {1.5 * LIMIT_S + _LATE_S:g} s",
                ),
            ),
            Expectation(
                versions=Versions(since="2.1"),
                words="stays until the first write",
                test=all_of(
                    sees(
                        "idle_shrink_s",
                        lambda s: s is None,
                        f"the silent follower stayed for {5 * LIMIT_S:g} s",
                    ),
                    sees(
                        "shrink_after_write_s",
                        lambda s: s is not None and s < LIMIT_S,
                        f"it left within {LIMIT_S:g} s of the first write",
                    ),
                ),
            ),
        ),
    )
