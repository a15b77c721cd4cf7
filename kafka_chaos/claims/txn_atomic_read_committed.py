"""Claim 56: read_committed consumers see all of a transaction, or none of it."""

from harness.core.contract import Contract
from harness.core.version import Versions
from kafka_chaos.lab.claim import Claim, Expectation, claim
from kafka_chaos.lab.expectations import all_of, finds_no, refuses, sees
from kafka_chaos.lab.finding import Finding, confirmed, expectation, refuted, unknown
from kafka_chaos.lab.lab import Lab
from kafka_chaos.lab.recorded import RecordedRun
from kafka_chaos.lab.transactions import reads_committed

RECORDS = 6
"""Per transaction and step: two in each partition."""
COMMITTED, ABORTED = (
    ("committed", "committed after the kill"),
    ("aborted", "aborted after the kill"),
)
STABLE, HIDDEN = "last stable offsets of a partition", "records above the last stable offset"


def script(lab: Lab) -> None:
    """Commit and abort a transaction, then kill a coordinator and leader during two more."""
    committer, aborter = lab.transactor("committer"), lab.transactor("aborter")
    lab.consumer(isolation="read_committed")
    control = lab.consumer(isolation="read_uncommitted")
    committer.send(RECORDS).commit(COMMITTED[0])
    aborter.send(RECORDS).abort(ABORTED[0])
    samples = [lab.last_stable_offsets()]
    committer.send(RECORDS)
    aborter.send(RECORDS)
    samples.append(lab.last_stable_offsets())
    for partition, stable in enumerate(samples[-1]):
        lab.observe(HIDDEN, lab.high_watermark(partition) - stable)
    victim = committer.coordinator()
    led = [partition for partition in range(3) if lab.leader(partition) == victim]
    lab.require(victim and led, "the coordinator leads no partition")
    assert victim is not None  # noqa: S101 (required above)
    lab.kill(victim)
    lab.await_failover(victim, partition=led[0])
    committer.send(RECORDS).commit(COMMITTED[1])
    samples.append(lab.last_stable_offsets())
    aborter.send(RECORDS).abort(ABORTED[1])
    samples.append(lab.last_stable_offsets())
    for offsets in zip(*samples, strict=True):
        lab.observe(STABLE, list(offsets))
    control.await_polled(2 * RECORDS)


@expectation
def only_the_control_reads_aborted(run: RecordedRun) -> Finding:
    kinds = [row["kind"] for row in run.anomalies("G1a")]
    if set(kinds) - {"read_uncommitted"}:
        return refuted("A read_committed consumer received aborted records.")
    if not kinds:
        return unknown("The read_uncommitted consumer received no aborted record.")
    return confirmed(f"Only the read_uncommitted consumer received aborted records: {len(kinds)}.")


@claim("txn-atomic-read-committed")
def txn_atomic_read_committed() -> Claim:
    """Transactions stay atomic across partitions when a broker is killed."""
    tests = (
        reads_committed(*COMMITTED),
        *map(refuses, ABORTED),
        only_the_control_reads_aborted(),
        finds_no("torn-transaction", "hanging-transaction"),
        sees(HIDDEN, lambda records: records >= 4, "open transactions are hidden"),
        sees(STABLE, lambda offsets: offsets == sorted(offsets), "the LSO never decreases"),
    )
    return Claim(
        number=56,
        subject="transactions",
        sentence="A read_committed consumer receives all records of a committed transaction and "
        "none of an aborted one, even if a coordinator and leader is killed while they are open.",
        source="KIP-98",
        contract=Contract(acks="all", min_isr=2),
        assignment=((1, 2, 3), (2, 3, 1), (3, 1, 2)),
        isolation="read_committed",
        script=script,
        expects=(
            Expectation(versions=Versions(since="0.11"), words="all or none", test=all_of(*tests)),
        ),
    )
