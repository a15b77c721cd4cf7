"""The scenario that `kafka-chaos search` runs."""

from faults.broker_kill import BrokerKill
from faults.broker_pause import BrokerPause
from faults.broker_stop import BrokerStop
from faults.client_link import ClientLink
from faults.fetch_stall import FetchStall
from faults.gc_pause import GcPause
from faults.link import Link
from faults.partition import Partition
from faults.power_loss import PowerLoss
from faults.scheduling.patterns import (
    Alternation,
    Blackout,
    Divided,
    LastInSync,
    Late,
    Recovering,
    Relapse,
    Returned,
    StaleLeader,
    StaleReplica,
    Successor,
)
from faults.scheduling.targets import (
    Controller,
    CoordinatorOf,
    FollowerOf,
    LastRestarted,
    LeaderAndFollower,
    LeaderOf,
    Minority,
    RandomBroker,
    ShareCoordinatorOf,
    TransactionCoordinatorOf,
    TwoFollowers,
)
from harness.core.contract import Contract
from harness.core.deployment.spec import ClusterSpec
from harness.core.kafka.time_limits import frequent_upkeep, short_limits
from harness.core.scenario import Scenario, scenario
from harness.core.schedule import Mix
from workloads.send_poll import SendPoll


@scenario("search")
def search() -> Scenario:
    """Random cascades of all faults, up to three at a time, triggered by cluster events.

    Most data-loss windows last a second or less, just after an election or a broker's return.
    Steps that wait for those events hit them, which random timing rarely does. The faults target
    two partitions but affect all, because every broker leads some. Group, transaction and
    share coordinators are also targeted, and only they are partitioned from clients. Data is never
    destroyed on more brokers at once than the contract tolerates.
    """
    return Scenario(
        name="search",
        cluster=ClusterSpec(),
        contract=Contract(),
        workload=SendPoll(partitions=6, producers=3, own_partitions=True),
        broker_config=lambda cluster: {**short_limits(cluster), **frequent_upkeep(cluster)},
        schedule=Mix(
            faults=(
                BrokerKill(),
                BrokerStop(),
                BrokerPause(),
                GcPause(),
                Partition(),
                Partition(listener="replication"),
                PowerLoss(),
                Link(),
                FetchStall(),
                ClientLink(),
            ),
            targets=(
                LeaderOf("orders", 0),
                LeaderOf("orders", 1),
                FollowerOf("orders", 0),
                Controller(),
                RandomBroker(),
                LastRestarted(),
                Minority(),
                LeaderAndFollower("orders", 0),
                TwoFollowers("orders", 0),
                CoordinatorOf(),
                TransactionCoordinatorOf(),
                ShareCoordinatorOf("orders", 0),
            ),
            patterns=(
                Successor(),
                Returned(),
                Recovering(),
                Relapse(),
                LastInSync(),
                StaleReplica(),
                Alternation(),
                StaleLeader(),
                Divided(),
                Blackout(),
                Late(),
            ),
            gap_s=1.0,
            around_clients=True,
            prefers_short_holds=True,
        ),
        duration_s=90,
        # Limits the time lost to a hung cluster, which happens before Kafka 1.1 (KAFKA-2729).
        full_isr_within_s=60,
        max_at_once=3,
        keeps_within_contract=True,
        keeps_going=True,
        wait_limit_s=60,
    )
