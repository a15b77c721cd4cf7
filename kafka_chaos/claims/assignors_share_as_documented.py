"""Claim 72: how the range and round-robin assignors share out partitions."""

from collections.abc import Mapping, Sequence

from harness.core.cluster import TopicSpec
from harness.core.contract import Contract
from harness.core.version import Versions
from kafka_chaos.lab.claim import Claim, Expectation, claim
from kafka_chaos.lab.expectations import all_of, sees
from kafka_chaos.lab.lab import Lab
from kafka_chaos.lab.probes import is_shared_out
from workloads.clients.group_config import assignor_config, short_sessions

PARTITIONS, MEMBERS, MANY_MEMBERS = 10, 3, 12
RANGE, ROUND_ROBIN, SURPLUS, KIP_848 = "range", "roundrobin", "surplus", "kip-848-range"
_STABLE_S = 4.0
"""Longer than a heartbeat interval, so that a pending rebalance would have been noticed."""


def script(lab: Lab) -> None:
    """Form groups on two topics of ten partitions, and count each member's partitions."""
    lab.produce("records", 10)
    second = f"{lab.topic}-second"
    lab.cluster.create_topic(TopicSpec(name=second, partitions=PARTITIONS, replication_factor=1))
    both = (lab.topic, second)
    _form(lab, RANGE, assignor_config("range"), MEMBERS, both)
    _form(lab, ROUND_ROBIN, assignor_config("roundrobin"), MEMBERS, both)
    _form(lab, SURPLUS, assignor_config("range"), MANY_MEMBERS, both[:1])
    if lab.since("4.0"):
        config = assignor_config("consumer") | {"group.remote.assignor": "range"}
        _form(lab, KIP_848, config, MEMBERS, both)


def _form(
    lab: Lab, group: str, config: Mapping[str, object], size: int, topics: Sequence[str]
) -> None:
    """Observe each member's partition counts by topic, once the assignment is stable."""
    members = [lab.probe(group, config).subscribe(*topics[1:]) for _ in range(size)]

    def shares() -> list[list[int]]:
        owned = [[topic for topic, _ in member.poll().owned] for member in members]
        return sorted(([names.count(topic) for topic in topics] for names in owned), reverse=True)

    def is_stable() -> bool:
        if not is_shared_out(members, PARTITIONS * len(topics)):
            return False
        before = shares()
        return lab.sees(lambda: shares() != before, within_s=_STABLE_S) is None

    lab.wait_until(is_stable, what=f"a stable assignment in the group {group}")
    lab.observe(group, shares())


@claim("assignors-share-as-documented")
def assignors_share_as_documented() -> Claim:
    """Range gives one member the extra partition of every topic; round-robin evens it out.

    The classic assignors run in the client, here librdkafka. That of KIP-848 runs in the broker.
    """
    by_range = [[4, 4], [3, 3], [3, 3]]
    classic = (
        sees(RANGE, lambda shares: shares == by_range, "range"),
        sees(ROUND_ROBIN, lambda shares: sorted(map(sum, shares)) == [6, 7, 7], "round-robin"),
        sees(SURPLUS, lambda shares: shares == [[1]] * 10 + [[0]] * 2, "two of twelve are idle"),
    )
    in_broker = sees(KIP_848, lambda shares: shares == by_range, "range under KIP-848")
    words = "range is uneven, round-robin is even"
    return Claim(
        number=72,
        subject="consumer groups",
        sentence="With ten partitions per topic and three members, the range assignor gives 4, 3 "
        "and 3, with the same member ahead in every topic; round-robin differs by at most one "
        "overall; and members beyond the partition count are idle.",
        source="Kafka's documentation of partition.assignment.strategy; KIP-848",
        contract=Contract(min_isr=1, replication_factor=1),
        assignment=((1,),) * PARTITIONS,
        brokers=1,
        config=short_sessions,
        needs_fresh_cluster=True,
        script=script,
        expects=(
            Expectation(
                versions=Versions(since="4.0"), words=words, test=all_of(*classic, in_broker)
            ),
            Expectation(words=words, test=all_of(*classic)),
        ),
    )
