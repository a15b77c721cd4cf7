"""Claim 27: unclean election restores availability, but loses acknowledged records."""

from collections.abc import Callable

from harness.core.contract import Contract
from harness.core.version import Versions
from kafka_chaos.lab.claim import Claim, Expectation, claim
from kafka_chaos.lab.expectations import all_of, loses, sees
from kafka_chaos.lab.finding import Test
from kafka_chaos.lab.lab import Lab

LED_AFTER = "seconds until the stale replica led by itself"


def script(lab: Lab) -> None:
    """Let the follower fall behind, kill the leader, and restart only the follower."""
    a, b = lab.brokers
    shared = lab.produce("shared", 10)
    lab.await_high_watermark(shared.end_offset, on=(a, b))
    lab.kill(b)
    lab.await_isr({a})
    lab.produce("alone", 100)
    lab.kill(a)
    lab.start(b)
    # The election waits for the killed leader's session to expire: 18 s on 2.5 to 3.2.
    led_after_s = lab.sees(lambda: lab.leader() == b, within_s=30.0)
    lab.observe(LED_AFTER, led_after_s)
    if led_after_s is None and lab.since("2.4"):
        lab.cluster.admin.elect_leader(lab.topic, 0, unclean=True)
        lab.await_leader(b)
    lab.produce("after", 10, delivery_timeout_ms=20_000)
    lab.start(a)
    lab.await_full_isr()


def _expect(led: Callable[[float | None], bool], words: str) -> Test:
    return all_of(loses("alone"), sees(LED_AFTER, led, words))


@claim("unclean-on-loses")
def unclean_on_loses() -> Claim:
    """With unclean election on, a stale replica becomes leader, and the others truncate to it.

    KRaft, used here from 3.3, honours the setting only since 3.9. Before that, there is no leader
    (15 s observed on 3.6.2) until an operator requests an unclean election (KIP-460), which loses
    the same records. On 4.3.1 the replica is elected within 7 s of restarting, without waiting for
    the five minutes of unclean.leader.election.interval.ms.

    The follower must checkpoint its high watermark before it is killed. Otherwise 0.10.2.2 also
    truncates the replicated records on restart (KIP-101, claim 1) and reuses their offsets.
    """
    return Claim(
        number=27,
        subject="acks and min.insync.replicas",
        sentence="With unclean.leader.election.enable=true, a replica outside the ISR becomes "
        "leader when no other is left, and acknowledged records that it lacks are lost.",
        source="KAFKA-1028; KAFKA-12670 for KRaft; KIP-460",
        contract=Contract(min_isr=1, replication_factor=2, unclean_election=True),
        assignment=((1, 2),),
        brokers=2,
        script=script,
        expects=(
            Expectation(
                versions=Versions(since="3.3", before="3.9"),
                words="no leader until an election is requested, then loses what it lacks",
                test=_expect(lambda after_s: after_s is None, "no leader until requested"),
            ),
            Expectation(
                words="loses what the stale replica lacked",
                test=_expect(lambda after_s: after_s is not None, "a leader again"),
            ),
        ),
    )
