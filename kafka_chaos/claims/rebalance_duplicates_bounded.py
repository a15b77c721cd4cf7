"""Claim 64: after a member is killed, its partitions resume at its last commit."""

from harness.core.contract import Contract
from harness.core.version import Versions
from kafka_chaos.lab.claim import Claim, Expectation, claim
from kafka_chaos.lab.expectations import all_of, note_hand, repeats_nothing_committed
from kafka_chaos.lab.groups import LONG_SESSION_MS, Hold, LabGroup
from kafka_chaos.lab.lab import Lab
from workloads.clients.group_config import short_sessions

PARTITIONS = ((1, 2, 3), (2, 3, 1), (3, 1, 2), (1, 3, 2))
FIRST, SECOND = 100, 300
"""Records per partition, before and during the kill."""
KIP_848, KIP_848_SINCE = "consumer", "4.0"
"""The group protocol of KIP-848, and the first version that enables it by default."""


def script(lab: Lab) -> None:
    """Kill one of two members of each group between processing and commit."""
    produce(lab, "before", FIRST)
    groups = {
        "eager": group(lab, "eager", {"partition.assignment.strategy": "range"}),
        "cooperative": group(
            lab, "cooperative", {"partition.assignment.strategy": "cooperative-sticky"}
        ),
    }
    if lab.since(KIP_848_SINCE):
        groups[KIP_848] = group(lab, KIP_848, {"group.protocol": "consumer"})
    survivors = {
        name: lab_group.join(session_ms=None if name == KIP_848 else LONG_SESSION_MS)
        for name, lab_group in groups.items()
    }
    victims = {name: lab_group.join() for name, lab_group in groups.items()}
    for name, lab_group in groups.items():
        await_all_committed(lab_group, FIRST)
        victims[name].await_assigned()
        victims[name].hold(Hold(before="commit", count=2))
    produce(lab, "during", SECOND)
    for name, victim in victims.items():
        pending = victim.await_held().uncommitted
        lab.require(pending, f"the {name} member had committed all that it had processed")
        note_hand(lab, name, pending)
    rebalances_before = {name: survivor.rebalances for name, survivor in survivors.items()}
    for victim in victims.values():
        victim.kill()
    for name, lab_group in groups.items():
        await_all_committed(lab_group, FIRST + SECOND)
        rebalances = survivors[name].rebalances - rebalances_before[name]
        lab.observe(f"{name}: partitions came or went at the one that stayed", rebalances)
        survivors[name].stop()


def group(lab: Lab, name: str, config: dict[str, str]) -> LabGroup:
    """Return a group that commits after every 20 records processed."""
    return lab.group(name, "after-processing", poll_records=60, commit_every=20, config=config)


def produce(lab: Lab, name: str, count: int) -> None:
    """Write to all partitions at once."""
    pending = [
        lab.producer(partition=partition).begin(f"{name} {partition}", count)
        for partition in range(len(PARTITIONS))
    ]
    for batch in pending:
        lab.require(batch.settle().acked == count, f"not all of {batch.name!r} was acknowledged")


def await_all_committed(lab_group: LabGroup, offset: int) -> None:
    for partition in range(len(PARTITIONS)):
        lab_group.await_committed(offset, partition=partition)


@claim("rebalance-duplicates-bounded")
def rebalance_duplicates_bounded() -> Claim:
    """A killed member's partitions resume at its last commit, with every rebalance protocol."""
    bounded = [repeats_nothing_committed("eager"), repeats_nothing_committed("cooperative")]
    words = "resumes at the last commit: skips nothing, and reprocesses nothing committed"
    return Claim(
        number=64,
        subject="consumer groups",
        sentence="When a group member is killed, its partitions resume at its last commit: no "
        "record is skipped, and no committed record is reprocessed. This holds for eager and "
        "cooperative rebalances and for the protocol of KIP-848.",
        source="Kafka's documentation of consumer groups; KIP-429, KIP-848",
        contract=Contract(acks="all", min_isr=2),
        assignment=PARTITIONS,
        config=short_sessions,
        script=script,
        expects=(
            Expectation(
                versions=Versions(since=KIP_848_SINCE),
                words=words,
                test=all_of(*bounded, repeats_nothing_committed(KIP_848)),
            ),
            Expectation(words=words, test=all_of(*bounded)),
        ),
    )
