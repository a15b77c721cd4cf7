"""The default scenario of a run with --mirror-maker."""

from faults.broker_kill import BrokerKill
from faults.mirror_cut import MirrorCut
from faults.mirror_kill import MirrorKill
from faults.mirror_target import MirrorTarget
from faults.scheduling.targets import LeaderOf, RandomBroker
from harness.core.contract import Contract
from harness.core.deployment.spec import ClusterSpec
from harness.core.kafka.time_limits import short_limits
from harness.core.scenario import Scenario, scenario
from harness.core.schedule import Mix
from workloads.mirror import Mirrored


@scenario("mirror")
def mirror() -> Scenario:
    """Test the MirrorMaker of --mirror-maker: faults hit it, its links and both clusters.

    The run ends with the loss of the source, and resumes each consumer group on the target.
    """
    return Scenario(
        name="mirror",
        cluster=ClusterSpec(),
        contract=Contract(),
        workload=Mirrored(),
        broker_config=short_limits,
        schedule=Mix(
            faults=(
                MirrorKill(slow_link=True),
                MirrorCut(),
                MirrorCut(side="source"),
                MirrorTarget(),
                BrokerKill(),
            ),
            targets=(LeaderOf("orders", 0), RandomBroker()),
            hold_s=(3.5, 5.5),
        ),
        duration_s=60,
    )
