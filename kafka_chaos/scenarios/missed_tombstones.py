"""The scenario in which a follower of a compacted topic misses tombstones."""

from faults.broker_kill import BrokerKill
from faults.scheduling.targets import BrokerOfId
from harness.core.contract import Contract
from harness.core.deployment.spec import ClusterSpec
from harness.core.kafka.time_limits import short_limits
from harness.core.scenario import Scenario, Step, scenario
from harness.core.schedule import Script
from workloads.compacted import Compacted


@scenario("missed_tombstones")
def missed_tombstones() -> Scenario:
    """Kill a replica of a compacted topic for longer than its tombstones are kept.

    The leader's cleaner does not wait for a replica outside the ISR, so that replica returns with
    values of deleted keys, or with transactions that never end. The verdict is INVALID on every
    Kafka version that has this defect.
    """
    return Scenario(
        name="missed_tombstones",
        cluster=ClusterSpec(),
        contract=Contract(),
        workload=Compacted(partitions=3, tombstones_s=2.0),
        broker_config=short_limits,
        schedule=Script(
            script=(Step(at_s=3, fault=BrokerKill(), target=BrokerOfId(1), hold_s=15),)
        ),
        duration_s=25,
    )
