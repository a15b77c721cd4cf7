"""Claim 73: a group takes over new partitions, and with latest skips their first records."""

from collections.abc import Sequence

from faults.operations.add_partitions import AddPartitions
from harness.core.contract import Contract
from harness.core.version import Versions
from kafka_chaos.lab.claim import Claim, Expectation, claim
from kafka_chaos.lab.expectations import all_of, sees
from kafka_chaos.lab.lab import Lab
from kafka_chaos.lab.probes import Probe, is_shared_out

BEFORE, AFTER = 2, 4
NEW = range(BEFORE, AFTER)
EARLY = 10
"""Records per new partition that are written before a member owns it."""
OWNED = "every partition had exactly one owner in both groups"
_REBALANCE_S = 45.0


def script(lab: Lab) -> None:
    """Add two partitions and write to them while no member polls; then let the groups rebalance."""
    groups = {
        policy: [lab.probe(policy, {"auto.offset.reset": policy}).subscribe() for _ in range(2)]
        for policy in ("latest", "earliest")
    }

    def are_shared_out(partitions: int) -> bool:
        by_group = [is_shared_out(members, partitions) for members in groups.values()]
        return all(by_group)

    lab.wait_until(lambda: are_shared_out(BEFORE), what="the groups to form")
    lab.heal(lab.inject(AddPartitions(count=AFTER - BEFORE), *lab.brokers))
    _write(lab, "early", EARLY)
    lab.observe(OWNED, lab.sees(lambda: are_shared_out(AFTER), within_s=_REBALANCE_S) is not None)

    def have_reached(offset: int) -> bool:
        return are_shared_out(AFTER) and all(
            any(member.ends.get(partition) == offset for member in members)
            for members in groups.values()
            for partition in NEW
        )

    lab.wait_until(lambda: have_reached(EARLY), what="the members to reach the end")
    _write(lab, "late", 1)
    lab.wait_until(lambda: have_reached(EARLY + 1), what="the members to read the late records")
    for policy, members in groups.items():
        for partition in NEW:
            lab.observe(f"first offset with {policy}", _first_offset(members, partition))


def _write(lab: Lab, name: str, count: int) -> None:
    for partition in NEW:
        batch = lab.producer().begin(f"{name} {partition}", count, partition=partition).settle()
        lab.require(batch.acked == count, f"not all of {batch.name!r} was acknowledged")


def _first_offset(members: Sequence[Probe], partition: int) -> int | None:
    return min((at for member in members for at in member.offsets[partition]), default=None)


@claim("rebalance-on-new-partitions")
def rebalance_on_new_partitions() -> Claim:
    """New partitions get one owner each; with latest, records written before that are skipped."""
    test = all_of(
        sees(OWNED, bool, "one owner each"),
        sees("first offset with latest", lambda at: at == EARLY, "latest skips the early records"),
        sees("first offset with earliest", lambda at: at == 0, "earliest reads them"),
    )
    return Claim(
        number=73,
        subject="consumer groups",
        sentence="Adding partitions causes a rebalance that gives each new partition one owner. "
        "With auto.offset.reset=latest, records that were written to it before are skipped; with "
        "earliest they are not.",
        source="Kafka's documentation of auto.offset.reset",
        contract=Contract(min_isr=1, replication_factor=1),
        assignment=((1,),) * BEFORE,
        brokers=1,
        script=script,
        expects=(
            Expectation(
                versions=Versions(since="1.0"), words="latest skips, earliest does not", test=test
            ),
        ),
    )
