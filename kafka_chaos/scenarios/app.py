"""Random faults for a run with --app."""

from faults.app_kill import AppKill
from faults.app_pause import AppPause
from faults.app_scale import AppScale
from faults.app_stop import AppStop
from faults.broker_kill import BrokerKill
from faults.partition import Partition
from faults.scheduling.targets import LeaderOf, RandomBroker
from harness.core.contract import Contract
from harness.core.deployment.spec import ClusterSpec
from harness.core.kafka.time_limits import short_limits
from harness.core.scenario import Scenario, scenario
from harness.core.schedule import Mix
from workloads.app import App

APP_FAULTS = (AppKill(), AppKill(), AppStop(), AppPause(), AppScale())
"""Kills come twice as often, because each tests another moment."""


@scenario("app")
def app() -> Scenario:
    """Test the program of --app: with the checklist, or with a mix if --faults or --hold is given.

    The mix kills, stops, freezes and scales the program, and kills and partitions brokers.
    """
    return Scenario(
        name="app",
        cluster=ClusterSpec(),
        contract=Contract(),
        workload=App(partitions=6),
        broker_config=short_limits,
        schedule=Mix(
            faults=(*APP_FAULTS, BrokerKill(), Partition()),
            targets=(LeaderOf("orders", 0), RandomBroker()),
            hold_s=(3.5, 5.5),
        ),
        duration_s=60,
    )
