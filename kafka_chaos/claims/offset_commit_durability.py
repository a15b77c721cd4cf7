"""Claim 68: offset commits obey min.insync.replicas, and survive a kill of every broker."""

from harness.core.contract import Contract
from harness.core.coordinators import OFFSETS_TOPIC
from kafka_chaos.lab.claim import Claim, Expectation, claim
from kafka_chaos.lab.expectations import all_of, sees
from kafka_chaos.lab.lab import Lab
from kafka_chaos.lab.probes import ACKNOWLEDGED, Probe

SAFE, UNSAFE = 5, 10
BELOW_MIN_ISR = "result of a commit with one in-sync replica"
RESTORED = "offset after every broker was killed"
_RESPONSE_S = 15.0


def script(lab: Lab) -> None:
    """Commit with a full ISR and with the coordinator alone, and then kill the coordinator too."""
    lab.produce("records", UNSAFE)
    group = lab.group("group", "after-processing")
    lab.wait_until(group.coordinator, what="a coordinator")
    # A short session limits how long librdkafka keeps a commit for a missing coordinator.
    member = lab.probe("group", {"session.timeout.ms": 6000})
    lab.wait_until(lambda: _commit(lab, member, SAFE) == ACKNOWLEDGED, what="the first commit")

    coordinator = group.coordinator()
    others = [broker for broker in lab.brokers if broker != coordinator]
    lab.require(len(others) < len(lab.brokers), "the group has no coordinator")
    lab.kill(*others)

    def is_alone() -> bool:
        states = lab.cluster.admin.partitions(OFFSETS_TOPIC).values()
        return bool(states) and all(len(state.isr) <= 1 for state in states)

    lab.wait_until(is_alone, what="the coordinator to be the only in-sync replica")
    lab.observe(BELOW_MIN_ISR, _commit(lab, member, UNSAFE))
    lab.kill(*(set(lab.brokers) - set(others)))
    lab.start(*lab.brokers)
    lab.await_full_isr()
    reader = lab.probe("group")
    lab.wait_until(lambda: group.coordinator() and reader.committed(), what="the group's offset")
    lab.observe(RESTORED, reader.committed())


def _commit(lab: Lab, member: Probe, offset: int) -> str:
    member.commits.pop(offset, None)
    member.commit(offset)
    lab.sees(lambda: offset in member.poll().commits, within_s=_RESPONSE_S)
    return member.commits.get(offset, "no response")


@claim("offset-commit-durability")
def offset_commit_durability() -> Claim:
    """A commit is not acknowledged below the minimum ISR, and an acknowledged one survives.

    The second commit's outcome is unknown, so either offset may be the last one.
    """
    test = all_of(
        sees(BELOW_MIN_ISR, lambda result: result != ACKNOWLEDGED, "not acknowledged"),
        sees(RESTORED, lambda offset: offset in (SAFE, UNSAFE), "the acknowledged commit is kept"),
    )
    return Claim(
        number=68,
        subject="consumer groups",
        sentence="The broker's min.insync.replicas also applies to the offsets topic: below it, a "
        "commit is never acknowledged. An acknowledged commit survives a kill of every broker.",
        source="Kafka's documentation of min.insync.replicas and offsets.commit.required.acks",
        contract=Contract(acks="all", min_isr=2),
        config=lambda _: {"min.insync.replicas": "2"},
        script=script,
        expects=(Expectation(words="rejected below the minimum; kept otherwise", test=test),),
    )
