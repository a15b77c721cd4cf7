"""Claim 45: a leader whose disk is full gives up its partitions, and nothing is lost."""

from faults.disk_full import DiskFull
from harness.core.contract import Contract
from harness.core.version import Versions
from kafka_chaos.lab.claim import Claim, Expectation, claim
from kafka_chaos.lab.expectations import all_of, finds_no, keeps_all, sees
from kafka_chaos.lab.finding import Test
from kafka_chaos.lab.lab import Lab

STILL_RUNS = "the old leader's process was running after the failover"
RECORDS = 1000
_EXIT_S = 5.0


def script(lab: Lab) -> None:
    """Fill the one of the leader's two disks that has the partition, and keep writing."""
    a, _, _ = lab.brokers
    lab.produce("before", RECORDS)
    number = lab.cluster.layout_of(a).log_dirs.index(lab.log_dir(a)) + 1
    full = lab.inject(DiskFull(log_dir=number), a)
    during = lab.producer().begin("during", RECORDS)
    lab.await_failover(a)
    has_exited = lab.sees(lambda: lab.cluster.process_of(a) is None, within_s=_EXIT_S)
    lab.observe(STILL_RUNS, has_exited is None)
    during.settle()
    lab.heal(full)
    lab.await_full_isr()
    lab.produce("after", RECORDS)


def _expect(*, keeps_running: bool) -> Test:
    words = "the broker keeps running" if keeps_running else "the broker exits"
    return all_of(
        sees(STILL_RUNS, lambda runs: runs is keeps_running, words),
        keeps_all(at_least=3 * RECORDS),
        finds_no("replica-divergence"),
    )


@claim("disk-full-or-unwritable-leader")
def disk_full_or_unwritable_leader() -> Claim:
    """A full disk takes only its log directory offline, and loses no acknowledged record.

    KRaft has no support for several log directories before 3.7 (KIP-858).
    """
    offline = "only the directory goes offline; nothing is lost"
    return Claim(
        number=45,
        subject="disks",
        sentence="When the disk of a leader's log directory is full, another replica takes over "
        "and no acknowledged record is lost. Since 1.0 only that directory goes offline; before, "
        "the broker exits.",
        source="KIP-112, KIP-858; KAFKA-10778",
        contract=Contract(acks="all", min_isr=2),
        log_dirs=2,
        disk_mib=256,
        needs_fresh_cluster=True,
        script=script,
        expects=(
            Expectation(
                versions=Versions(before="1.0"),
                words="the broker exits; nothing is lost",
                test=_expect(keeps_running=False),
            ),
            *(
                Expectation(versions=versions, words=offline, test=_expect(keeps_running=True))
                for versions in (Versions(since="1.0", before="3.3"), Versions(since="3.7"))
            ),
        ),
    )
