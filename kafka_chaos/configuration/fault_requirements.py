"""Check the requirements that faults declare, before anything starts."""

from collections.abc import Sequence
from dataclasses import replace

from faults.scheduling.events import FaultHit
from faults.scheduling.targets import Receivers
from harness.core.deployment.spec import ClusterSpec
from harness.core.errors import UsageError
from harness.core.fault import fault_traits, unmet_requirement
from harness.core.fault_hooks import fault_hooks
from harness.core.scenario import Schedule, Step
from harness.core.schedule import Mix, Script, scheduled_faults
from harness.core.support.registry import registered_name


def with_supported_faults(
    schedule: Schedule, cluster: ClusterSpec, *, is_requested: bool
) -> Schedule:
    """Return the schedule without the default faults that the cluster does not support.

    Args:
        schedule: a script or a mix; any other schedule is checked at injection time.
        cluster: the cluster to be started.
        is_requested: the user chose the faults of the mix, so none may be left out.

    Raises:
        UsageError: a scripted or requested fault is unsupported, or no fault is left.
    """
    if not isinstance(schedule, Script | Mix):
        return schedule
    if isinstance(schedule, Script):
        _check_awaited_hits(schedule)
    targets = schedule.targets if isinstance(schedule, Mix) else [s.target for s in schedule.script]
    for target in targets:
        if reason := unmet_requirement(target, cluster):
            raise UsageError(reason)
    for fault in schedule.dense_faults if isinstance(schedule, Mix) else ():
        if reason := unmet_requirement(fault, cluster):
            raise UsageError(reason)
    faults = schedule.faults if isinstance(schedule, Mix) else scheduled_faults(schedule)
    reasons = [unmet_requirement(fault, cluster) for fault in faults]
    if not any(reasons):
        return schedule
    if isinstance(schedule, Script) or is_requested or all(reasons):
        raise UsageError(next(filter(None, reasons)))
    supported = (fault for fault, reason in zip(faults, reasons, strict=True) if not reason)
    return replace(schedule, faults=tuple(supported))


def awaits_impossible_hit(step: Step, steps: Sequence[Step]) -> bool:
    """Return whether a step waits for a hit that none of the other steps can cause."""
    event = step.after and step.after.event
    return isinstance(event, FaultHit) and not any(
        hasattr(other.fault, "hits") and event.fault in (None, registered_name(other.fault))
        for other in steps
        if other is not step
    )


def _check_awaited_hits(script: Script) -> None:
    for number, step in enumerate(script.script, start=1):
        if awaits_impossible_hit(step, script.script):
            raise UsageError(
                f"Step {number} waits for a hit that no other step can cause: add the request "
                "fault or failpoint before it."
            )


def with_extra_targets(schedule: Schedule, *, has_user_targets: bool) -> Schedule:
    """Add the targets that a mix's faults ask for to the scenario's own."""
    if has_user_targets or not isinstance(schedule, Mix):
        return schedule
    extra = (target for fault in schedule.faults for target in fault_hooks(fault).extra_targets)
    added = tuple(dict.fromkeys(target for target in extra if target not in schedule.targets))
    return replace(schedule, targets=schedule.targets + added) if added else schedule


def with_request_target(mix: Mix) -> Mix:
    """Add the target `receivers` to a scenario's own targets, if the mix has a request fault.

    A leader or a random broker may receive no request of the fault's API at all.
    """
    hits_requests = any(fault_traits(fault).hits_requests for fault in scheduled_faults(mix))
    if Receivers() in mix.targets or not hits_requests:
        return mix
    return replace(mix, targets=(*mix.targets, Receivers()))
