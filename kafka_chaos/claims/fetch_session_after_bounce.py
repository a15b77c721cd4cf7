"""Claim 44: a restarted leader has no fetch sessions, and followers skip no record."""

import re

from harness.core.contract import Contract
from harness.core.version import Versions
from kafka_chaos.lab.claim import Claim, Expectation, claim
from kafka_chaos.lab.expectations import all_of, finds_no, keeps_all, sees
from kafka_chaos.lab.lab import Lab

FOLLOWERS = 2
_RATE_PER_S = 100
_SESSIONS = "kafka.server:type=FetchSessionCache,name=NumIncrementalFetchSessions"
_REFUSED = re.compile("FETCH_SESSION_ID_NOT_FOUND|INVALID_FETCH_SESSION_EPOCH")


def script(lab: Lab) -> None:
    """Restart A and make it the leader again, while records are being written."""
    a, b, c = lab.brokers
    flow = lab.producer().flow("flow", _RATE_PER_S)
    lab.await_isr(lab.brokers)
    lab.wait_until(
        lambda: lab.measured(a, _SESSIONS) >= FOLLOWERS, what="sessions of both followers with A"
    )
    lab.observe("sessions_before", lab.measured(a, _SESSIONS))
    # Kill each leader in turn: A is the first replica, so it is elected after the second kill.
    lab.kill(a)
    lab.await_leader(b)
    lab.start(a)
    lab.await_isr(lab.brokers)
    lab.kill(b)
    lab.await_leader(a)
    lab.start(b)
    lab.await_isr(lab.brokers)
    lab.wait_until(
        lambda: lab.measured(a, _SESSIONS) >= FOLLOWERS, what="sessions of both followers with A"
    )
    lab.observe("sessions_after", lab.measured(a, _SESSIONS))
    lab.observe("refused", sum(len(_REFUSED.findall(lab.cluster.server_log(x))) for x in (b, c)))
    flow.halt().settle()


@claim("fetch-session-after-bounce")
def fetch_session_after_bounce() -> Claim:
    """After its leader restarts, a follower opens a new fetch session and skips no record.

    FETCH_SESSION_ID_NOT_FOUND errors are counted but not evaluated. There are none on 4.3.1, where
    followers drop the session when they switch to another leader.
    """
    return Claim(
        number=44,
        subject="fetch sessions",
        sentence="A leader that restarts loses all fetch sessions; its followers open new "
        "ones with a full fetch, and no record is skipped.",
        source="KIP-227 (1.1.0); KAFKA-9137",
        contract=Contract(acks="all", min_isr=2),
        needs_fresh_cluster=True,
        script=script,
        expects=(
            Expectation(
                versions=Versions(since="1.1"),
                words="new sessions, no loss",
                test=all_of(
                    sees("sessions_before", lambda n: n == FOLLOWERS, "one session per follower"),
                    sees("sessions_after", lambda n: n == FOLLOWERS, "and again after the restart"),
                    keeps_all(),
                    finds_no("replica-divergence"),
                ),
            ),
        ),
    )
