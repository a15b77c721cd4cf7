"""Claim 66: the replication factor of an offsets topic that is created while brokers are down."""

from harness.core.contract import Contract
from harness.core.coordinators import OFFSETS_TOPIC
from harness.core.version import Versions
from kafka_chaos.lab.claim import Claim, Expectation, claim
from kafka_chaos.lab.expectations import all_of, sees
from kafka_chaos.lab.lab import Lab

SHORT = "replication factor while a broker was down (0: no topic)"
FINAL = "replication factor after all were back"
CONFIGURED = 3
_CREATE_S = 10.0


def script(lab: Lab) -> None:
    """Use the cluster's first group while one of three brokers is down."""
    _, _, c = lab.brokers
    lab.produce("first", 10)
    lab.require(not _replication_factor(lab), "the offsets topic already exists")
    stopped = lab.stop(c)
    lab.await_unregistered(c)
    member = lab.probe("group").subscribe()

    def is_created() -> bool:
        member.poll()
        return bool(_replication_factor(lab))

    lab.sees(is_created, within_s=_CREATE_S)
    lab.observe(SHORT, _replication_factor(lab))
    lab.heal(stopped)
    lab.wait_until(lambda: member.poll().owned, what="the group to form")
    lab.wait_until(lambda: _replication_factor(lab), what="the offsets topic")
    lab.observe(FINAL, _replication_factor(lab))


def _replication_factor(lab: Lab) -> int:
    # A request that names the topic could create it.
    states = lab.cluster.admin.partitions()
    counts = [len(s.replicas) for (topic, _), s in states.items() if topic == OFFSETS_TOPIC]
    return min(counts, default=0)


def _expect(short: int, final: int, versions: Versions, words: str) -> Expectation:
    test = all_of(
        sees(SHORT, lambda factor: factor == short, "with two brokers"),
        sees(FINAL, lambda factor: factor == final, "with all brokers"),
    )
    return Expectation(versions=versions, words=words, test=test)


@claim("offsets-topic-rf1")
def offsets_topic_rf1() -> Claim:
    """Since 0.11, the offsets topic never gets fewer replicas than are configured.

    Under ZooKeeper its creation waits for enough live brokers. KRaft also places replicas on
    brokers that are registered but fenced, so it creates the topic at once. Only one broker is
    stopped, because the others are the KRaft quorum.
    """
    return Claim(
        number=66,
        subject="consumer groups",
        sentence="Before 0.11, the offsets topic silently gets only as many replicas as there are "
        "live brokers when the first group starts; since then it always gets "
        "offsets.topic.replication.factor.",
        source="KIP-115",
        contract=Contract(min_isr=1, replication_factor=1),
        assignment=((1,),),
        # With an extra controller under ZooKeeper, the harness would create the topic itself.
        controllers=0,
        needs_fresh_cluster=True,
        script=script,
        expects=(
            _expect(2, 2, Versions(before="0.11"), "gets two replicas, and keeps them"),
            _expect(0, CONFIGURED, Versions(before="3.3"), "is created when all are back"),
            _expect(CONFIGURED, CONFIGURED, Versions(), "gets replicas on fenced brokers"),
        ),
    )
