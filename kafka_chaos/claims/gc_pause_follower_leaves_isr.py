"""Claim 34: a long GC pause removes a follower from the ISR."""

import time
from collections.abc import Mapping
from functools import partial
from typing import Any

from faults.gc_pause import GcPause
from harness.core.contract import Contract
from harness.core.kafka.time_limits import lag_and_session
from kafka_chaos.lab.claim import Claim, Expectation, claim
from kafka_chaos.lab.clients import LabProducer
from kafka_chaos.lab.finding import Finding, confirmed, refuted, unknown
from kafka_chaos.lab.lab import Lab
from kafka_chaos.lab.lateness import measured_lateness
from kafka_chaos.lab.recorded import RecordedRun

LIMIT_S = 1.2
SHORT_S, LONG_S = 0.3, 12.0
LIST_NODES = 80_000_000
_SHORT_NODES = 2_000_000
_RATE_PER_S = 50


def script(lab: Lab) -> None:
    """Inject GC pauses into a follower, first far shorter than the lag limit and then longer."""
    flow, probe = lab.producer(), lab.producer(config={"linger.ms": 0})
    probe.send("warm-up", 1)
    flow.flow("flow", _RATE_PER_S)
    lab.await_isr(lab.brokers)
    with measured_lateness() as lateness:
        lab.observe("short", _measure_gc_pause(lab, probe, GcPause(nodes=_SHORT_NODES), SHORT_S))
        lab.observe("late_s", round(lateness.longest_s, 2))
    lab.await_isr(lab.brokers)
    lab.observe("long", _measure_gc_pause(lab, probe, GcPause(nodes=LIST_NODES, share=0.4), LONG_S))
    lab.observe("back_s", round(lab.await_isr(lab.brokers), 2))
    flow.halt().settle()


def _measure_gc_pause(
    lab: Lab, probe: LabProducer, fault: GcPause, for_s: float
) -> Mapping[str, Any]:
    """Return the pauses in the GC log, the slowest acks=all send, and the follower's ISR exits."""
    a, _, c = lab.brokers
    earlier_changes = len(lab.isr_changes(a))
    active = lab.inject(fault, c, hold_s=for_s)
    end = time.monotonic() + for_s
    longest_s = 0.0
    while time.monotonic() < end:
        begin = time.monotonic()
        probe.send(f"probe {begin}", 1)
        longest_s = max(longest_s, time.monotonic() - begin)
    (evidence,) = lab.heal(active)
    waited_ms = [
        change.at_ms - caught_up_ms
        for change in lab.isr_changes(a)[earlier_changes:]
        for node, caught_up_ms in change.caught_up_ms.items()
        if node == c.node_id
    ]
    return {
        **evidence.details[f"broker_{c.node_id}"],
        "longest_ack_s": round(longest_s, 2),
        "left": sum(c.node_id in change.left for change in lab.isr_changes(a)[earlier_changes:]),
        "left_after_s": [round(waited / 1000, 2) for waited in waited_ms],
    }


def leaves_only_after_long_pause(run: RecordedRun) -> Finding:
    """Evaluate the follower's GC log against the leader's ISR changes.

    The session timeout far exceeds the pauses, so only the leader can remove the follower. A
    removal after a short pause is inconclusive if the host itself was slow.
    """
    short, long, late = run.facts("short"), run.facts("long"), run.facts("late_s")
    if not short or not long or not late:
        return unknown("The pauses were not observed.")
    waits_s = ", ".join(map(str, long[0]["left_after_s"]))
    after = f" after {waits_s} s" if waits_s else ""
    message = (
        f"With a lag limit of {LIMIT_S:g} s: during {short[0]['total_s']} s of short pauses, the "
        f"follower left the ISR {short[0]['left']} times; during {long[0]['pauses']} pauses of up "
        f"to {long[0]['longest_s']} s ({long[0]['total_s']} s in total), it left {long[0]['left']} "
        f"times{after}, and an acks=all send took {long[0]['longest_ack_s']} s."
    )
    if long[0]["total_s"] <= 1.5 * LIMIT_S or not 0 < short[0]["total_s"] < LIMIT_S:
        return unknown(f"{message} The pauses did not have the intended lengths.")
    if short[0]["left"]:
        # Refuted, unless the host itself may have delayed the follower.
        return refuted(message) if late[0] < LIMIT_S / 4 else unknown(message)
    if not long[0]["left"] and long[0]["longest_s"] <= 1.5 * LIMIT_S:
        return unknown(f"{message} The follower may have fetched between two pauses.")
    if not long[0]["left"] or long[0]["longest_ack_s"] < LIMIT_S * 0.9:
        return refuted(message)
    return confirmed(message)


@claim("gc-pause-follower-leaves-isr")
def gc_pause_follower_leaves_isr() -> Claim:
    """A GC pause longer than the lag limit removes a follower from the ISR; a short one does not.

    Many short pauses do not add up reliably, because the follower can fetch between them. On 4.3.1,
    22 pauses of up to 1.9 s (14.6 s in total) did not remove a follower with a 4 s limit, but 39 of
    up to 0.7 s removed one with a 2 s limit, after 2.15 s. The script therefore uses a short limit
    and a list of 80 million nodes, which takes nearly 2 s to collect on an idle machine. Only a
    single pause of more than 1.5 times the limit can refute the claim.
    """
    return Claim(
        number=34,
        subject="the ISR",
        sentence="A GC pause longer than replica.lag.time.max.ms removes a follower from the ISR, "
        "and acks=all waits until then; a short pause does not.",
        source="KIP-16",
        contract=Contract(acks="all", min_isr=2),
        # The session outlasts the pause, so the leader removes the follower, not the controller.
        config=partial(lag_and_session, lag_s=LIMIT_S, session_s=60),
        heap_mib=2560,
        script=script,
        expects=(
            Expectation(words="leaves after a long pause only", test=leaves_only_after_long_pause),
        ),
    )
