"""Claim 69: the ISR drops a follower that cannot keep up, but not one that is briefly behind."""

from faults.bandwidth import Bandwidth
from faults.cpu_limit import CpuLimit
from faults.disk_slow import DiskSlow
from harness.core.contract import Contract
from harness.core.fault import Fault
from harness.core.kafka.time_limits import lag_and_session
from kafka_chaos.lab.claim import Claim, Expectation, claim
from kafka_chaos.lab.expectations import all_of, keeps_all, sees
from kafka_chaos.lab.lab import Lab

LIMITS: dict[str, Fault] = {
    "network": Bandwidth(kbit=500, listener="replication"),
    "disk": DiskSlow(kib_per_s=64),
    "CPU": CpuLimit(percent=1),
}
BURST_SHRINKS = "ISR shrinks during a burst"
_SHRINKS = "kafka.server:type=ReplicaManager,name=IsrShrinksPerSec"
_BURST = 10_000
_RATE_PER_S, _RECORD_BYTES = 400, 1000
_WITHIN_S = 45.0


def script(lab: Lab) -> None:
    """Write a burst, and then limit one follower in three ways under a steady 400 kB/s."""
    a, b, c = lab.brokers
    producer = lab.producer(record_size_bytes=_RECORD_BYTES)
    shrinks = lab.measured(a, _SHRINKS, "Count")
    burst = producer.send("burst", _BURST)
    lab.wait_until(lambda: lab.high_watermark() == burst.end_offset, what="the high watermark")
    lab.observe(BURST_SHRINKS, lab.measured(a, _SHRINKS, "Count") - shrinks)

    producer.flow("flow", _RATE_PER_S)
    for resource, fault in LIMITS.items():
        limit = lab.inject(fault, c)
        left_s = lab.sees(lambda: lab.isr() == {a, b}, within_s=_WITHIN_S)
        lab.require(c.node_id in lab.cluster.registered(), "the follower's session expired")
        lab.heal(limit)
        back_s = lab.sees(lambda: lab.isr() == {a, b, c}, within_s=_WITHIN_S)
        lab.observe(resource, [None if s is None else round(s, 1) for s in (left_s, back_s)])
    producer.halt().settle()


def _config(kafka: str) -> dict[str, str]:
    # The long session leaves the decision to the leader. Small fetches cost the follower CPU time.
    return lag_and_session(kafka, lag_s=4, session_s=40) | {"replica.fetch.max.bytes": "8192"}


@claim("slow-follower-leaves-isr")
def slow_follower_leaves_isr() -> Claim:
    """A follower that is short of network, disk or CPU leaves the ISR; a burst evicts none."""
    limited = (
        sees(name, lambda times_s: None not in times_s, f"{name}: seconds to leave and to return")
        for name in LIMITS
    )
    burst = sees(BURST_SHRINKS, lambda shrinks: shrinks == 0, "no shrink during a burst")
    return Claim(
        number=69,
        subject="the ISR",
        sentence="A follower that is alive but short of network, disk or CPU leaves the ISR, and "
        "returns when the limit is lifted; a short burst of writes evicts no follower.",
        source="KIP-16",
        contract=Contract(acks="1", min_isr=1),
        disk_mib=512,
        config=_config,
        script=script,
        expects=(
            Expectation(words="leaves and returns", test=all_of(*limited, burst, keeps_all())),
        ),
    )
