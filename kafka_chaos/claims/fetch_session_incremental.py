"""Claim 42: an idle follower's incremental fetch lists no partition."""

from harness.core.contract import Contract
from harness.core.version import Versions
from kafka_chaos.lab.claim import Claim, Expectation, claim
from kafka_chaos.lab.finding import Finding, confirmed, expectation, refuted, unknown
from kafka_chaos.lab.lab import Lab
from kafka_chaos.lab.recorded import RecordedRun

PARTITIONS = 200
FOLLOWERS = 2
MIN_PARTITION_BYTES = 16
"""The partition number, offset and maximum size of each partition in a full fetch."""
_WINDOW_S = 8.0
_WARM_UP_S = 3.0
FETCHES = "kafka.network:type=RequestMetrics,name=RequestsPerSec,request=FetchFollower,*"
SESSIONS = "kafka.server:type=FetchSessionCache,name=NumIncrementalFetchSessions"


def script(lab: Lab) -> None:
    """Measure the bytes per follower fetch that an idle leader of many partitions receives."""
    a, _, _ = lab.brokers
    lab.produce("warm-up", 10)
    for partition in (0, PARTITIONS - 1):
        lab.await_isr(lab.brokers, partition=partition)
    lab.wait(_WARM_UP_S)
    fetches, received = lab.measured(a, FETCHES, "Count"), lab.cluster.received_bytes(a)
    lab.wait(_WINDOW_S)
    # Read the bytes first, so that traffic during the JMX query cannot inflate the result.
    received = lab.cluster.received_bytes(a) - received
    fetches = lab.measured(a, FETCHES, "Count") - fetches
    lab.require(fetches >= FOLLOWERS, f"only {fetches} fetches were counted")
    lab.observe("fetches", fetches)
    lab.observe("bytes_each", round(received / fetches))
    for sessions in lab.cluster.jmx(a, SESSIONS, "Value").values():
        lab.observe("sessions", round(sessions))


@expectation
def fetches_are(run: RecordedRun, *, full: bool) -> Finding:
    """Expect full fetches and no session, or empty fetches and one session per follower."""
    fetch_bytes, sessions = run.facts("bytes_each"), run.facts("sessions")
    if not fetch_bytes:
        return unknown("No fetch was counted.")
    message = (
        f"An idle leader of {PARTITIONS} partitions received {fetch_bytes[0]:,} bytes per fetch; "
        f"a full fetch takes at least {MIN_PARTITION_BYTES * PARTITIONS:,}; sessions: "
        f"{sessions[0] if sessions else 'none known'}."
    )
    if full:
        is_expected = fetch_bytes[0] >= MIN_PARTITION_BYTES * PARTITIONS and not sessions
    else:
        is_expected = fetch_bytes[0] < MIN_PARTITION_BYTES * PARTITIONS / 2 and sessions == [
            FOLLOWERS
        ]
    return confirmed(message) if is_expected else refuted(message)


@claim("fetch-session-incremental")
def fetch_session_incremental() -> Claim:
    """Since 1.1, an idle follower's fetch refers to a session instead of listing partitions.

    The measure is the bytes that the leader received, as counted by the kernel, divided by its
    count of follower fetches. Heartbeats and the harness's metadata requests add a little.
    """
    return Claim(
        number=42,
        subject="fetch sessions",
        sentence="Since 1.1, a follower keeps one fetch session per leader and lists only the "
        "partitions that changed, so an idle cluster's fetches are nearly empty; before 1.1, each "
        "fetch listed every partition.",
        source="KIP-227 (1.1.0)",
        contract=Contract(acks="1", min_isr=1),
        assignment=((1, 2, 3),) * PARTITIONS,
        needs_fresh_cluster=True,
        script=script,
        expects=(
            Expectation(
                versions=Versions(before="1.1"),
                words="each fetch lists every partition",
                test=fetches_are(full=True),
            ),
            Expectation(
                versions=Versions(since="1.1"),
                words="idle fetches are empty",
                test=fetches_are(full=False),
            ),
        ),
    )
