"""Claim 31: a disconnected follower leaves the ISR after 1 to 1.5 times the lag limit."""

import time
from collections import Counter
from itertools import combinations

from harness.core.cluster import Broker
from harness.core.contract import Contract
from kafka_chaos.lab.claim import Claim, Expectation, claim
from kafka_chaos.lab.finding import Finding, confirmed, refuted, unknown
from kafka_chaos.lab.lab import Lab
from kafka_chaos.lab.lateness import measured_lateness
from kafka_chaos.lab.recorded import RecordedRun

LIMIT_S = 4.0
ROUNDS = 2
MIN_SAMPLES = 20
_RATE_PER_S = 20
_LATE_S = 1.0


def script(lab: Lab) -> None:
    """Disconnect every pair of brokers while each broker leads a partition that is written to."""
    producers = [lab.producer(partition=number) for number in range(len(lab.brokers))]
    for number, producer in enumerate(producers):
        producer.flow(f"flow {number}", _RATE_PER_S)
    with measured_lateness() as lateness:
        for _ in range(ROUNDS):
            _partition_all_brokers(lab)
    for leader in lab.brokers:
        waited = {
            (change.partition, node, caught_up_ms): change.at_ms - caught_up_ms
            for change in lab.isr_changes(leader)
            for node, caught_up_ms in change.caught_up_ms.items()
        }
        for waited_ms in waited.values():
            lab.observe("by_leader", round(waited_ms / 1000 / LIMIT_S, 3))
    lab.observe("late_s", round(lateness.longest_s, 2))
    for producer in producers:
        producer.halt().settle()


def _partition_all_brokers(lab: Lab) -> None:
    for number in range(len(lab.brokers)):
        lab.await_isr(lab.brokers, partition=number)
    isolations = []
    begun: dict[tuple[Broker, Broker], tuple[int, int]] = {}
    for broker, other in combinations(lab.brokers, 2):
        begin_ns = time.monotonic_ns()
        isolations.append(lab.cut(broker, [other]))
        begun[broker, other] = begun[other, broker] = (begin_ns, time.monotonic_ns())
    for number, leader in enumerate(lab.brokers):
        lab.await_isr({leader}, partition=number)
    lab.wait_until(
        lambda: all(_removed_ns(lab, *pair, since_ns) for pair, (since_ns, _) in begun.items()),
        what="the timeline to show every shrink",
    )
    for pair, (begin_ns, confirmed_ns) in begun.items():
        removed_ns = _removed_ns(lab, *pair, begin_ns) or 0
        span = [
            round((removed_ns - since_ns) / 1e9 / LIMIT_S, 3)
            for since_ns in (confirmed_ns, begin_ns)
        ]
        lab.observe("from_outside", span)
    lab.heal(*isolations)


def _removed_ns(lab: Lab, leader: Broker, follower: Broker, since_ns: int) -> int | None:
    """Return when the timeline first shows a leader's partition without a follower."""
    number = lab.brokers.index(leader)
    shown = (
        line.time_ns
        for line in lab.polled_states()
        if line.time_ns > since_ns and line.partition == number and follower.node_id not in line.isr
    )
    return next(shown, None)


def shrinks_in_time(run: RecordedRun) -> Finding:
    """Evaluate the shrink times from the timeline, and from the leaders' logs where available.

    Since 3.3 the leader logs the lag, measured on one clock, which must be at least the limit. The
    timeline gives only a range, because the network partition began between its injection and its
    confirmation. A sample is early or late only if the whole range is, by more than a second. A
    late shrink is inconclusive if the host itself was slow.
    """
    by_timeline, by_leader = run.facts("from_outside"), run.facts("by_leader")
    if len(by_timeline) < MIN_SAMPLES:
        return unknown(f"Only {len(by_timeline)} of the required {MIN_SAMPLES} samples were taken.")
    late_s = max(run.facts("late_s"), default=0.0)
    slack = _LATE_S / LIMIT_S
    early = [x for x in by_leader if x < 1.0] + [x for x in by_timeline if x[1] < 1.0 - slack]
    late = [x for x in by_leader if x > 1.5 + slack] + [
        x for x in by_timeline if x[0] > 1.5 + slack
    ]
    upper_bounds = [x[1] for x in by_timeline]
    message = (
        f"{len(by_timeline)} shrinks observed, after {_histogram(upper_bounds)} times the limit"
    )
    if by_leader:
        message += f"; {len(by_leader)} logged by their leaders, {_histogram(by_leader)}"
    message += f". The host's scheduling delay was up to {late_s:g} s."
    if early:
        return refuted(f"Too early: {early}. {message}")
    if late and late_s < _LATE_S:
        return refuted(f"Too late: {late}. {message}")
    if late:
        return unknown(f"Late: {late}, but the host was slow too. {message}")
    return confirmed(message)


def _histogram(samples: list[float]) -> str:
    """Return the range and the count per tenth: "1.02 to 1.47 (1.0: 3, 1.1: 4, …)"."""
    tenths = Counter(int(sample * 10) / 10 for sample in samples)
    shown = ", ".join(f"{tenth:.1f}: {count}" for tenth, count in sorted(tenths.items()))
    return f"{min(samples):.2f} to {max(samples):.2f} ({shown})"


@claim("isr-shrink-1x-1.5x")
def isr_shrink_1x_1_5x() -> Claim:
    """A disconnected follower leaves the ISR after 1 to 1.5 times replica.lag.time.max.ms.

    Four brokers lead one partition each. Two rounds of twelve leader-follower pairs give 24 samples
    at different phases of the leader's check. On 4.3.1 the leaders logged, almost uniformly, 1.01
    to 1.49 times a 4 s limit and 1.00 to 1.48 times a 10 s limit. The timeline shows the same on
    0.10.2.2 and 2.8.2.
    """
    return Claim(
        number=31,
        subject="the ISR",
        sentence="A disconnected follower leaves the ISR 1 to 1.5 times replica.lag.time.max.ms "
        "after it last caught up, because the leader checks at intervals of half that limit.",
        source="kafka.server.ReplicaManager: isr-expiration",
        contract=Contract(acks="1", min_isr=1, replication_factor=4),
        brokers=4,
        assignment=((1, 2, 3, 4), (2, 3, 4, 1), (3, 4, 1, 2), (4, 1, 2, 3)),
        config=lambda _: {"replica.lag.time.max.ms": str(int(LIMIT_S * 1000))},
        script=script,
        expects=(Expectation(words="leaves after 1 to 1.5 times the limit", test=shrinks_in_time),),
    )
