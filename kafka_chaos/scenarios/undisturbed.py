"""A scenario without faults."""

from dataclasses import replace

from harness.core.scenario import Scenario, scenario
from harness.core.schedule import Script
from kafka_chaos.scenarios.mixed import mixed


@scenario("undisturbed")
def undisturbed() -> Scenario:
    """Run the default scenario's clients without faults, and check the history.

    A run that finds nothing is UNKNOWN, because no fault was injected. Use it to check connectivity
    and the contract's settings before injecting faults into your own cluster.
    """
    return replace(mixed(), name="undisturbed", schedule=Script(script=()))
