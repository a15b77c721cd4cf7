"""Claim 38: the high watermark never exceeds the log end offset of an ISR member."""

from collections.abc import Mapping
from functools import partial
from typing import Any

from harness.core.contract import Contract
from harness.core.kafka.time_limits import lag_and_session
from kafka_chaos.lab.claim import Claim, Expectation, claim
from kafka_chaos.lab.finding import Finding, confirmed, refuted, unknown
from kafka_chaos.lab.lab import Lab
from kafka_chaos.lab.recorded import RecordedRun

LIMIT_S = 25.0
SAMPLES = 2
_RATE_PER_S = 100


def script(lab: Lab) -> None:
    """Sample all log ends while a partitioned follower is in the ISR, and after it has left."""
    a, b, c = lab.brokers
    flow = lab.producer().flow("flow", _RATE_PER_S)
    lab.await_isr({a, b, c})
    lab.wait_until(lambda: flow.acked >= _RATE_PER_S, what="records")
    _sample_log_ends(lab)
    isolation = lab.cut(a, [c])
    for _ in range(SAMPLES):
        _sample_log_ends(lab)
    lab.await_isr({a, b}, timeout_s=3 * LIMIT_S)
    _sample_log_ends(lab)
    lab.heal(isolation)
    flow.halt().settle()


def _sample_log_ends(lab: Lab) -> None:
    """Record the high watermark, then pause all brokers and record their log ends."""
    before, high = lab.isr(), lab.high_watermark()
    paused = lab.pause(*lab.brokers)
    ends = {str(broker.node_id): lab.log_end(broker) for broker in lab.brokers}
    written = {
        str(broker.node_id): lab.checkpoint(broker, "replication-offset-checkpoint")
        for broker in lab.brokers
    }
    lab.heal(paused)
    after = lab.isr()
    if before == after:
        isr = sorted(broker.node_id for broker in before)
        lab.observe("frozen", {"isr": isr, "high": high, "ends": ends, "written": written})


def never_above(run: RecordedRun) -> Finding:
    """Evaluate the samples during which the ISR did not change.

    Log ends only grow, so a high watermark read before the pause must not exceed any of them. This
    is conclusive only if a lagging ISR member held the high watermark back.
    """
    samples = run.facts("frozen")
    above = [sample for sample in samples if _max_high_watermark(sample) > _min_isr_log_end(sample)]
    held_back = [
        s
        for s in samples
        if len(s["isr"]) == 3 and _min_isr_log_end(s) <= _max_log_end(s) - _RATE_PER_S
    ]
    passed = [
        s
        for s in samples
        if len(s["isr"]) == 2 and _max_high_watermark(s) > min(s["ends"].values())
    ]
    message = (
        f"Of {len(samples)} samples, the high watermark exceeded an ISR member's log end in "
        f"{len(above)}, a member was a second behind the leader in {len(held_back)}, and the high "
        f"watermark had passed a removed follower in {len(passed)}."
    )
    if above:
        return refuted(f"{message} The first: {above[0]}.")
    if not held_back or not passed:
        return unknown(message)
    return confirmed(message)


def _max_high_watermark(sample: Mapping[str, Any]) -> int:
    return int(max(sample["high"], *(offset or 0 for offset in sample["written"].values())))


def _min_isr_log_end(sample: Mapping[str, Any]) -> int:
    return min(int(sample["ends"][str(node)]) for node in sample["isr"])


def _max_log_end(sample: Mapping[str, Any]) -> int:
    return max(int(end) for end in sample["ends"].values())


@claim("hw-min-leo")
def hw_min_leo() -> Claim:
    """The high watermark never exceeds the log end offset of an ISR member.

    All brokers are paused within milliseconds, and their segments are read from disk. A partitioned
    follower holds the high watermark back exactly as long as it is in the ISR.
    """
    return Claim(
        number=38,
        subject="log end and high watermark",
        sentence="The high watermark is the lowest log end offset in the ISR: it never exceeds a "
        "member's, and passes that of a follower that has left.",
        source="kafka.cluster.Partition, maybeIncrementLeaderHW; KIP-101",
        contract=Contract(acks="1", min_isr=1),
        # Paused brokers must keep their sessions, and the follower must stay in the ISR a while.
        config=partial(lag_and_session, lag_s=LIMIT_S, session_s=60),
        script=script,
        expects=(Expectation(words="never exceeds a member's log end", test=never_above),),
    )
