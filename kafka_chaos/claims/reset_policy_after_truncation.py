"""Claim 12: without leader epochs, auto.offset.reset decides what follows a truncation."""

from kafka_chaos.claims.kip320_consumer_detects_truncation import (
    OLD_END,
    SHARED,
    UNCLEAN,
    elect_stale_follower,
)
from kafka_chaos.lab.claim import Claim, Expectation, claim
from kafka_chaos.lab.expectations import all_of, sees
from kafka_chaos.lab.lab import Lab

END_AT_RESET = SHARED + 5
POLICIES = ("latest", "earliest")


def script(lab: Lab) -> None:
    """Resume at the end of the old log while the new log is shorter, and then write one more."""
    elect_stale_follower(lab)
    lab.produce("before the reset", END_AT_RESET - SHARED, delivery_timeout_ms=30_000)
    probes = {
        name: lab.probe(name, {"auto.offset.reset": name}).assign(OLD_END) for name in POLICIES
    }
    lab.wait_until(
        lambda: all(probe.poll().ends.get(0) == END_AT_RESET for probe in probes.values()),
        what="the consumers to reach the end of the new log",
    )
    lab.produce("after the reset", 1, delivery_timeout_ms=30_000)
    lab.wait_until(
        lambda: all(probe.poll().offsets[0] for probe in probes.values()), what="a record each"
    )
    for name, probe in probes.items():
        lab.observe(f"first offset with {name}", probe.offsets[0][0])
    lab.start(lab.brokers[0])


@claim("reset-policy-after-truncation")
def reset_policy_after_truncation() -> Claim:
    """A position beyond a truncated log skips the new records with latest, and repeats all else.

    A position without a leader epoch stands for a client from before KIP-320. Current clients have
    one after a commit without an epoch, or after a seek.
    """
    test = all_of(
        sees("first offset with latest", lambda at: at == END_AT_RESET, "latest skips to the end"),
        sees("first offset with earliest", lambda at: at == 0, "earliest starts again at 0"),
    )
    return Claim(
        number=12,
        subject="leader epochs",
        sentence="If an unclean election leaves a consumer's position beyond the end of the log "
        "and the position has no leader epoch, auto.offset.reset=latest skips the new records, "
        "and earliest reads the whole log again.",
        source="Kafka's documentation of auto.offset.reset; KIP-320",
        contract=UNCLEAN,
        assignment=((1, 2),),
        brokers=2,
        script=script,
        expects=(Expectation(words="latest skips, earliest repeats", test=test),),
    )
