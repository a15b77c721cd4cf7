"""Let the faults of a plan prepare the cluster before the clients start."""

from harness.core.cluster import Lease
from harness.core.errors import ClusterBroken
from harness.core.fault import FAULTS, brief
from harness.core.fault_hooks import fault_hooks
from harness.core.scenario import Scenario
from harness.run.context import RunContext
from harness.run.nemesis import plan

_OVERRUN_S = 900.0
"""Covers the clients' start, the recovery and the final read."""


def prepare_faults(scenario: Scenario, context: RunContext) -> None:
    """Call `prepare` on each distinct fault that has it.

    The agent undoes the changes when the cluster is released, or when their lease expires.
    """
    # The run of a program has its own routes, and a case may never be tried.
    steps = plan(scenario, context.seed)
    faults = [step.fault for step in steps if not (step.case and FAULTS.is_built_in(step.fault))]
    # Steps start late when the cluster recovers slowly.
    limit_s = 2 * scenario.duration_s + _OVERRUN_S
    lease = Lease(fault_id="prepare", hold_s=scenario.duration_s, limit_s=limit_s)
    prepared = []
    for fault in faults:
        prepare = fault_hooks(fault).prepare
        if prepare is not None and fault not in prepared:
            prepared.append(fault)
            try:
                prepare(context.cluster.leased(lease))
            except ClusterBroken as error:
                if not FAULTS.is_built_in(fault):
                    raise
                # Its injection does the same again, and is skipped if that fails too.
                context.progress.say(f"{brief(fault)} could not be prepared: {error}")
