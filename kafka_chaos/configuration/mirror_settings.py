"""Checks that the rest of a scenario fits the presence of a mirror."""

from dataclasses import replace

from harness.core.errors import UsageError
from harness.core.fault import describe, fault_traits
from harness.core.fault_hooks import fault_hooks
from harness.core.mirror import FIRST_MIRROR
from harness.core.scenario import Scenario, Schedule
from harness.core.schedule import Mix, scheduled_faults
from harness.core.version import numbers
from harness.core.workload import Workload
from harness.core.workload_hooks import workload_hooks


def without_default_losses(schedule: Schedule, workload: Workload) -> Schedule:
    """Drop a scenario's own faults that destroy data, if the run has a mirror."""
    if not (isinstance(schedule, Mix) and workload_hooks(workload).mirror):
        return schedule
    kept = (fault for fault in schedule.faults if not fault_traits(fault).destroys_data)
    return replace(schedule, faults=tuple(kept))


def check_mirror(scenario: Scenario) -> None:
    """Raise UsageError unless it does."""
    mirror, cluster = workload_hooks(scenario.workload).mirror, scenario.cluster
    for fault in scheduled_faults(scenario.schedule):
        name = describe(fault)["name"]
        if fault_hooks(fault).needs_mirror and not mirror:
            raise UsageError(f"{name} needs a mirror to hit: give --mirror-maker VERSION.")
        if mirror and fault_traits(fault).destroys_data:
            raise UsageError(f"The source of a mirror must lose nothing: leave out {name}.")
    if mirror and not (cluster.has_built_in_image and cluster.security == "plaintext"):
        raise UsageError(
            "--mirror-maker starts two built-in clusters in plaintext: leave out --bootstrap, "
            "--compose, --kubernetes, --image and --security."
        )
    if mirror and numbers(cluster.kafka) < FIRST_MIRROR:
        raise UsageError("The clusters of a mirror need --kafka 2.4.0 or later.")
