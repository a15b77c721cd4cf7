"""Claim 33: a paused follower leaves the ISR when its session expires."""

import time

from harness.core.contract import Contract
from harness.core.version import FIRST_KRAFT, Versions
from kafka_chaos.lab.claim import Claim, Expectation, claim
from kafka_chaos.lab.finding import Finding, confirmed, expectation, refuted, unknown
from kafka_chaos.lab.lab import Lab
from kafka_chaos.lab.recorded import RecordedRun

LIMIT_S = 30.0
LATE_S = 4.0
_RATE_PER_S = 20
_QUIET_S = 8.0
"""In ZooKeeper mode, ISR changes take up to 7.5 s to reach the controller and then the brokers."""


def script(lab: Lab) -> None:
    """Pause a follower, and record when it leaves the ISR and whether the leader removed it."""
    a, b, c = lab.brokers
    flow = lab.producer().flow("flow", _RATE_PER_S)
    lab.await_isr({a, b, c})
    if lab.has_zookeeper:
        lab.wait(_QUIET_S)
    earlier_changes = len(lab.isr_changes(a))
    begin = time.monotonic()
    paused = lab.pause(c)
    paused_at = time.monotonic()
    lab.await_isr({a, b}, timeout_s=2 * LIMIT_S)
    now = time.monotonic()
    # The pause began between these two times.
    lab.observe("gone_s", [round(now - paused_at, 2), round(now - begin, 2)])
    by_leader = [
        change for change in lab.isr_changes(a)[earlier_changes:] if c.node_id in change.left
    ]
    lab.observe("announced_by_the_leader", len(by_leader))
    lab.heal(paused)
    lab.observe("back_s", round(lab.await_isr({a, b, c}), 2))
    flow.halt().settle()


@expectation
def removed_by_session(run: RecordedRun, session_s: float) -> Finding:
    """Expect that the follower left when its session expired, and not through the leader.

    The last heartbeat precedes the pause by up to a third of the session timeout. ZooKeeper checks
    sessions every two or three seconds.
    """
    removals, leader_shrinks = run.facts("gone_s"), run.facts("announced_by_the_leader")
    if not removals or not leader_shrinks:
        return unknown("The follower was not seen to leave the ISR.")
    ((min_s, max_s),) = removals
    message = (
        f"The follower left the ISR {min_s:g} to {max_s:g} s after it was paused, with a session "
        f"timeout of {session_s:g} s and a lag limit of {LIMIT_S:g} s; its leader logged "
        f"{leader_shrinks[0]} shrinks."
    )
    if max_s >= session_s * 2 / 3 and min_s <= session_s + LATE_S and not leader_shrinks[0]:
        return confirmed(message)
    if not leader_shrinks[0] and min_s < LIMIT_S:
        # The controller removed it, but late, as on a busy machine.
        return unknown(message)
    return refuted(message)


def _expects() -> tuple[Expectation, ...]:
    first_kraft = ".".join(map(str, FIRST_KRAFT))
    sessions = (
        (Versions(before="2.5"), 6.0),
        (Versions(since="2.5", before=first_kraft), 18.0),
        (Versions(since=first_kraft), 9.0),
    )
    return tuple(
        Expectation(
            versions=versions,
            words=f"leaves when its {session_s:g} s session expires",
            test=removed_by_session(session_s),
        )
        for versions, session_s in sessions
    )


@claim("pause-removed-by-session-not-lag")
def pause_removed_by_session_not_lag() -> Claim:
    """The controller removes a paused follower from the ISR when its session expires.

    The session timeouts are the defaults: 6 s with ZooKeeper up to 2.4, 18 s since 2.5, and 9 s
    with KRaft. A removal by the leader would appear in the leader's log, after 30 to 45 s.

    No controller request may be in flight when the pause begins. On 0.11.0.3, waiting for the
    paused broker's response (controller.socket.timeout.ms) delays the removal from 6 s to 32 s.
    """
    return Claim(
        number=33,
        subject="the ISR",
        sentence="A paused follower leaves the ISR when its session with ZooKeeper or the KRaft "
        "controller expires, if that is sooner than replica.lag.time.max.ms.",
        source="KIP-500, KIP-631 (fencing); KafkaController.onBrokerFailure",
        contract=Contract(acks="1", min_isr=1),
        # Longer than every default session timeout.
        config=lambda _: {"replica.lag.time.max.ms": str(int(LIMIT_S * 1000))},
        script=script,
        expects=_expects(),
    )
