"""Claim 65: the next group coordinator has every commit that the killed one acknowledged.

If the failover outlasts the session timeout, librdkafka itself revokes the member's partitions.
KAFKA-5600 (0.11.0.0) is not tested: it needs an offsets partition larger than one 5 MiB read.
"""

import time

from harness.core.cluster import Broker
from harness.core.contract import Contract
from kafka_chaos.lab.claim import Claim, Expectation, claim
from kafka_chaos.lab.expectations import all_of, finds_no, sees
from kafka_chaos.lab.groups import LONG_SESSION_MS, Hold, LabGroup
from kafka_chaos.lab.lab import Lab
from workloads.clients.group_config import SESSION_MS

LONG, SHORT = "rebalances under a long session", "failover s and rebalances under a short session"


def script(lab: Lab) -> None:
    """Kill the coordinator of three groups, and fetch their offsets from the next one.

    One group pauses between commits, so that a later commit cannot hide a lost one. The other two
    keep committing, one with a long session timeout and one with a short one.
    """
    a, b, _ = lab.brokers
    idle, busy, short = (
        group_coordinated_by(lab, b, "still", LONG_SESSION_MS),
        group_coordinated_by(lab, b, "going", LONG_SESSION_MS),
        group_coordinated_by(lab, b, "short", SESSION_MS),
    )
    lab.require(lab.leader() == a, "the topic's leader is the broker that is about to be killed")
    lab.producer().flow("all", 100)
    members = {group.name: group.join() for group in (idle, busy, short)}
    for member in members.values():
        member.await_processed(50)
    members[idle.name].hold(Hold(before="commit", count=1))
    members[idle.name].await_held()
    before = {name: member.rebalances for name, member in members.items()}
    lab.require(
        all(group.coordinator() == b for group in (idle, busy, short)),
        "the coordinator has moved too early",
    )
    killed = time.monotonic()
    lab.kill(b)
    # The members' counters lag by a fraction of a second.
    lab.wait(1.0)
    commits = members[busy.name].commits
    lab.wait_until(
        lambda: members[busy.name].commits > commits + 1,
        what="a commit at the next coordinator",
        timeout_s=90,
    )
    failover_s = round(time.monotonic() - killed, 1)
    lab.require(failover_s * 1000 < LONG_SESSION_MS, f"the failover took {failover_s} s")
    lab.wait_until(lambda: members[short.name].commits > 0, what="the short session to resume")
    lab.wait(1.0)
    for group in (idle, busy):
        lab.observe(LONG, members[group.name].rebalances - before[group.name])
    lab.observe(SHORT, [failover_s, members[short.name].rebalances - before[short.name]])
    idle.join().await_told()
    members[idle.name].go()
    batch = lab.producer().halt().settle()
    lab.start(b)
    for group in (idle, busy, short):
        group.await_committed(batch.end_offset or 0)


def group_coordinated_by(lab: Lab, broker: Broker, name: str, session_ms: int) -> LabGroup:
    """Return a group whose id hashes to an offsets partition that this broker leads."""

    def named(number: int) -> LabGroup:
        return lab.group(
            f"{name}-{number}",
            "after-processing",
            poll_records=20,
            commit_every=5,
            config={"session.timeout.ms": session_ms},
        )

    lab.wait_until(lambda: named(0).coordinator(), what="a coordinator")
    groups = [group for group in map(named, range(64)) if group.coordinator() == broker]
    lab.require(groups, f"broker {broker.node_id} coordinates no group")
    return groups[0]


@claim("coordinator-kill")
def coordinator_kill() -> Claim:
    """A coordinator failover loses no acknowledged commit, and needs no rebalance."""
    tests = (
        finds_no("lost-commit", "consume-skip"),
        sees(
            LONG,
            lambda rebalances: rebalances == 0,
            "no rebalance while the session outlasts the failover",
        ),
        sees(
            SHORT,
            lambda sample: sample[1] > 0 or sample[0] * 1000 < SESSION_MS,
            "a rebalance if it does not",
        ),
    )
    return Claim(
        number=65,
        subject="consumer groups",
        sentence="When a group's coordinator is killed, no acknowledged commit is lost, the group "
        "continues with the next coordinator, and it does not rebalance if the session timeout is "
        "longer than the failover.",
        source="Kafka's documentation of offsets.topic.replication.factor; KAFKA-5600",
        contract=Contract(acks="all", min_isr=2),
        script=script,
        # After earlier kills, a broker may coordinate no group at all.
        needs_fresh_cluster=True,
        expects=(Expectation(words="no lost commit and no rebalance", test=all_of(*tests)),),
    )
