"""Claim 21: acks=all with min.insync.replicas=2 survives any single fault."""

from faults.broker_kill import BrokerKill
from faults.broker_pause import BrokerPause
from faults.broker_stop import BrokerStop
from faults.gc_pause import GcPause
from faults.partition import Partition
from faults.scheduling.targets import FollowerOf, LeaderOf
from harness.core.contract import Contract
from harness.core.schedule import Mix
from kafka_chaos.lab.claim import Claim, Expectation, claim
from kafka_chaos.lab.expectations import all_of, finds_no, keeps_all
from kafka_chaos.lab.lab import Lab

MIN_ACKED = 100_000
"""With fewer acknowledged records, the absence of loss is not convincing."""
RATE_PER_S = 3000.0


def script(lab: Lab) -> None:
    """Write continuously while faults are injected into one broker at a time."""
    producer = lab.producer()
    lab.consumer()
    producer.flow("soak", RATE_PER_S)
    lab.nemesis(
        Mix(
            faults=(BrokerKill(), BrokerStop(), BrokerPause(), Partition(), GcPause()),
            targets=(LeaderOf(lab.topic), LeaderOf(lab.topic), FollowerOf(lab.topic)),
            hold_s=(3.0, 4.0),
        ),
        for_s=40.0,
    )
    lab.wait_until(
        lambda: producer.acked >= MIN_ACKED,
        what=f"{MIN_ACKED:,} records to be acknowledged",
        timeout_s=150.0,
    )
    producer.halt().settle(timeout_s=180.0)


@claim("acksall-minisr2-no-loss")
def acksall_minisr2_no_loss() -> Claim:
    """No single kill, shutdown, pause, partition or GC pause loses an acknowledged record.

    A run injects each of the five faults once, mostly into the leader, and waits for a full ISR in
    between. Claim 1 covers two failures in quick succession.
    """
    return Claim(
        number=21,
        subject="acks and min.insync.replicas",
        sentence="With three replicas, acks=all, min.insync.replicas=2 and unclean election off, "
        "no single fault loses an acknowledged record.",
        source="Kafka's documentation of the producer's acks and of min.insync.replicas",
        contract=Contract(),
        config=lambda _: {"replica.lag.time.max.ms": "4000"},
        script=script,
        expects=(
            Expectation(
                words="loses nothing",
                test=all_of(
                    keeps_all(at_least=MIN_ACKED),
                    finds_no("dirty-read", "inconsistent-offsets", "replica-divergence", "phantom"),
                ),
            ),
        ),
    )
