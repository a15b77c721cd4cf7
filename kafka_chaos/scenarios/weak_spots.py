"""The default scenario of `kafka-chaos matrix`."""

from faults.broker_kill import BrokerKill
from faults.client_link import ClientLink
from faults.partition import Partition
from faults.power_loss import PowerLoss
from faults.scheduling.targets import LeaderOf
from harness.core.contract import Contract
from harness.core.deployment.spec import ClusterSpec
from harness.core.scenario import Scenario, Step, scenario
from harness.core.schedule import Script
from workloads.send_poll import SendPoll

LAG_TIME_MS = 8_000
"""The broker checks for lag every half of this period, so a follower leaves the ISR within 12 s."""


@scenario("weak_spots")
def weak_spots() -> Scenario:
    """Three attacks on the leader, each exposing one weakness of a contract.

    1. Its responses are dropped until clients time out. Retries without idempotence duplicate.
    2. It is partitioned from its followers for less than replica.lag.time.max.ms, then killed.
       acks=0 and acks=1 lose records.
    3. It is partitioned until it is the only ISR member, then loses power. With
       min.insync.replicas=1, even acks=all loses records.

    acks=all with min.insync.replicas=2 and idempotence survives all three at the cost of
    availability, but only with eligible leader replicas (the default for new clusters since 4.1).
    Without them, the last ISR member leads again with a truncated log and the others follow it:
    the "last replica standing" case of KIP-966.
    """
    leader = LeaderOf("orders", 0)
    partition = Partition(listener="replication")
    return Scenario(
        name="weak_spots",
        cluster=ClusterSpec(config=(("replica.lag.time.max.ms", str(LAG_TIME_MS)),)),
        contract=Contract(),
        workload=SendPoll(partitions=1),
        schedule=Script(
            script=(
                # Requests time out after 10 s (socket.timeout.ms in all workloads).
                Step(at_s=3, fault=ClientLink(direction="to_client"), target=leader, hold_s=12),
                Step(at_s=22, fault=partition, target=leader, hold_s=7),
                Step(at_s=26, fault=BrokerKill(), target=leader, hold_s=6),
                Step(at_s=48, fault=partition, target=leader, hold_s=19),
                Step(at_s=63, fault=PowerLoss(), target=leader, hold_s=6),
            )
        ),
        duration_s=80,
        max_at_once=2,
        provokes=provoked,
    )


def provoked(contract: Contract) -> frozenset[str]:
    """Return the anomalies that the three attacks must cause under a contract."""
    loses = contract.acks != "all" or contract.min_isr == 1
    # With acks=0 the producer expects no response, so it does not retry a dropped one.
    duplicates = not contract.idempotent and contract.retries != 0 and contract.acks != "0"
    return frozenset(
        name for name, holds in (("lost-write", loses), ("duplicate", duplicates)) if holds
    )
