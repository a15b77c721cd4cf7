"""The scenario that `kafka-chaos up` runs."""

from dataclasses import replace

from harness.core.scenario import Scenario, scenario
from kafka_chaos.scenarios.mixed import mixed
from workloads.none import NoClients


@scenario("up")
def up() -> Scenario:
    """Inject the default scenario's faults for a day, with no built-in clients."""
    return replace(mixed(), name="up", workload=NoClients(partitions=9), duration_s=86400.0)
