"""The default scenario."""

from faults.broker_kill import BrokerKill
from faults.broker_pause import BrokerPause
from faults.gc_pause import GcPause
from faults.partition import Partition
from faults.scheduling.targets import (
    Controller,
    FollowerOf,
    LeaderAndFollower,
    LeaderOf,
    RandomBroker,
)
from harness.core.contract import Contract
from harness.core.deployment.spec import ClusterSpec
from harness.core.kafka.time_limits import short_limits
from harness.core.scenario import Scenario, scenario
from harness.core.schedule import Mix
from workloads.send_poll import SendPoll


@scenario("mixed")
def mixed() -> Scenario:
    """Kills, partitions, GC pauses and freezes in random order: acks=all must lose nothing.

    With min.insync.replicas=2 and one fault at a time, a fault may cost availability but never an
    acknowledged record. There are five brokers and each producer has its own partitions, so some
    writes continue during every fault. Broker timeouts are shortened to suit a one-minute run. The
    producers send four times a second, so that two cores can serve their requests.
    """
    return Scenario(
        name="mixed",
        cluster=ClusterSpec(brokers=5),
        contract=Contract(),
        workload=SendPoll(partitions=9, producers=3, own_partitions=True, tick_s=0.25),
        broker_config=short_limits,
        schedule=Mix(
            faults=(BrokerKill(), Partition(), GcPause(), BrokerPause()),
            targets=(
                LeaderOf("orders", 0),
                FollowerOf("orders", 0),
                Controller(),
                RandomBroker(),
                LeaderAndFollower("orders", 0),
            ),
        ),
        duration_s=60,
    )
