"""Claim 11: a consumer that knows leader epochs notices that the log was truncated under it."""

from collections.abc import Callable

from harness.core.contract import Contract
from harness.core.version import Versions
from kafka_chaos.lab.claim import Claim, Expectation, claim
from kafka_chaos.lab.expectations import all_of, sees
from kafka_chaos.lab.lab import Lab

SHARED, OLD_END, NEW_END = 10, 20, 40
UNCLEAN = Contract(min_isr=1, replication_factor=2, unclean_election=True)
ERRORS = "errors with auto.offset.reset=error"
RESUMED = "first offset after the election, with auto.offset.reset=latest"
NO_EPOCH = "first offset after the election, from a position without an epoch"
_TRUNCATION_ERRORS = {"_LOG_TRUNCATION", "_AUTO_OFFSET_RESET"}
_NOTICE_S = 30.0


def elect_stale_follower(lab: Lab, *, before_failure: Callable[[], object] = lambda: None) -> None:
    """Write `OLD_END` records of which B gets `SHARED`, then make B the leader. A stays down."""
    a, b = lab.brokers
    lab.produce("shared", SHARED)
    lab.stop(b)
    lab.await_isr({a})
    lab.produce("alone", OLD_END - SHARED)
    before_failure()
    lab.stop(a)
    lab.start(b)
    if lab.sees(lambda: lab.leader() == b, within_s=10.0) is None and lab.since("2.4"):
        lab.cluster.admin.elect_leader(lab.topic, 0, unclean=True)
    lab.await_leader(b)


def script(lab: Lab) -> None:
    """Replace the records that two running consumers have read with a longer run of others."""
    strict = lab.probe("error", {"auto.offset.reset": "error"}).assign(0)
    lenient = lab.probe("latest", {"auto.offset.reset": "latest"}).assign(0)

    def have_read_all() -> bool:
        return all(len(probe.poll().offsets[0]) == OLD_END for probe in (strict, lenient))

    elect_stale_follower(
        lab, before_failure=lambda: lab.wait_until(have_read_all, what="the consumers to read")
    )
    lab.produce("after", NEW_END - SHARED, delivery_timeout_ms=30_000)
    without_epoch = lab.probe("no-epoch").assign(OLD_END)
    lab.sees(lambda: _TRUNCATION_ERRORS & set(strict.poll().errors), within_s=_NOTICE_S)
    lab.observe(ERRORS, sorted(set(strict.errors)))
    lab.wait_until(lambda: lenient.poll().offsets[0][OLD_END:], what="a consumer to resume")
    lab.observe(RESUMED, lenient.offsets[0][OLD_END])
    lab.wait_until(lambda: without_epoch.poll().offsets[0], what="a consumer to start")
    lab.observe(NO_EPOCH, without_epoch.offsets[0][0])
    lab.start(lab.brokers[0])


@claim("kip320-consumer-detects-truncation")
def kip320_consumer_detects_truncation() -> Claim:
    """After an unclean election, a consumer reports the truncation or resumes where it began.

    The consumer is librdkafka, which ignores the leader epochs of brokers before 2.4. A position
    without an epoch stands for a client from before KIP-320, which cannot connect to Kafka 4.
    """
    test = all_of(
        sees(ERRORS, lambda names: bool(_TRUNCATION_ERRORS & set(names)), "reports truncation"),
        sees(RESUMED, lambda offset: offset == SHARED, "resumes where the logs diverge"),
        sees(NO_EPOCH, lambda offset: offset == OLD_END, "without an epoch, skips new records"),
    )
    return Claim(
        number=11,
        subject="leader epochs",
        sentence="When an unclean election replaces records that a consumer has read, it reports "
        "the truncation or resumes at the first replaced offset; a consumer whose position has no "
        "leader epoch silently skips the new records.",
        source="KIP-320",
        contract=UNCLEAN,
        assignment=((1, 2),),
        brokers=2,
        script=script,
        expects=(
            Expectation(versions=Versions(since="2.4"), words="detects the truncation", test=test),
        ),
    )
