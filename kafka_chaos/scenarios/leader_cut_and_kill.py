"""The control scenario, which must lose records under acks=1."""

from faults.broker_kill import BrokerKill
from faults.broker_pause import BrokerPause
from faults.partition import Partition
from faults.scheduling.targets import IsrDownTo, LeaderOf
from harness.core.contract import Contract
from harness.core.deployment.spec import ClusterSpec
from harness.core.scenario import Scenario, Step, scenario
from harness.core.schedule import Script
from workloads.send_poll import SendPoll

_LEADER = LeaderOf("orders", 0)
WITH_PARTITION = Script(
    script=(
        Step(at_s=5, fault=Partition(listener="replication"), target=_LEADER, hold_s=8),
        Step(at_s=9, fault=BrokerKill(), target=_LEADER, hold_s=14),
    )
)
WITH_PAUSE = Script(
    script=(
        Step(at_s=5, fault=BrokerPause(), target=IsrDownTo(1, "orders", 0), hold_s=2),
        Step(at_s=6, fault=BrokerKill(), target=_LEADER, hold_s=4),
    )
)
"""For pods without an agent. The followers are paused for less than their session timeout."""


@scenario("leader_cut_and_kill")
def leader_cut_and_kill() -> Scenario:
    """Partition a leader from its followers, then kill it: acks=1 must lose records.

    The partition affects only the replication listener and is shorter than replica.lag.time.max.ms,
    so the followers stay in the ISR and the controller notices nothing. The records that only the
    leader has are lost when a follower takes over. If acks=1 loses nothing, the run is UNKNOWN.
    Under acks=all the same faults must lose nothing.
    """
    return Scenario(
        name="leader_cut_and_kill",
        cluster=ClusterSpec(),
        contract=Contract(acks="1"),
        workload=SendPoll(partitions=1),
        schedule=WITH_PARTITION,
        duration_s=40,
        max_at_once=2,
        provokes=lambda contract: (
            frozenset() if contract.acks == "all" else frozenset({"lost-write"})
        ),
    )
