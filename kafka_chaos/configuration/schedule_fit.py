"""Fit the faults and targets of a schedule to the cluster and the workload of a run."""

from collections.abc import Iterable
from dataclasses import replace
from typing import Any

from harness.core.contract import Contract
from harness.core.deployment.spec import ClusterSpec
from harness.core.errors import UsageError
from harness.core.fault import (
    Fault,
    Target,
    describe,
    fault_traits,
    lacking_capability,
    target_traits,
)
from harness.core.kafka.time_limits import detection_timeouts_s
from harness.core.scenario import Schedule
from harness.core.schedule import Mix, Script, map_fields, scheduled_faults
from harness.core.workload import (
    WORKLOADS,
    Grouped,
    Sharing,
    TimeLimited,
    Workload,
    transactional_ids_of,
)

_WORKLOAD_ID_FIELDS = ("group", "transactional_id")
"""Fields of targets and events that default to the workload's value."""


def reject_container_only(schedule: Schedule, *, has_user_targets: bool) -> None:
    """Reject faults and targets that need a container, for brokers outside Docker."""
    faults: list[Fault] = []
    targets: list[Target] = []
    if isinstance(schedule, Mix):
        faults += scheduled_faults(schedule)
        targets += schedule.targets if has_user_targets else ()
    elif isinstance(schedule, Script):
        faults += [step.fault for step in schedule.script]
        targets += [step.target for step in schedule.script]
    if names := _names_of(fault for fault in faults if fault_traits(fault).needs_container):
        raise UsageError(
            f"Brokers outside Docker do not support {names}: choose request faults such as "
            "--faults response_drop, inject faults with your own commands, "
            "--faults 'own_command(./break.sh, ./heal.sh, ./look.sh)', or run without faults, "
            "`kafka-chaos run undisturbed`."
        )
    if names := _names_of(target for target in targets if target_traits(target).needs_container):
        raise UsageError(
            f"{names} cannot be resolved outside Docker: choose a leader, a follower or id(…)."
        )


def _names_of(entries: Iterable[object]) -> str:
    return ", ".join(dict.fromkeys(describe(entry)["name"] for entry in entries))


def fit_to_cluster(mix: Mix, cluster: ClusterSpec, contract: Contract, workload: Workload) -> Mix:
    """Drop the faults and targets that this cluster cannot have; raise UsageError if none remain.

    Also sets the cluster and client timeouts around which fault durations are sampled.
    """
    faults, targets = mix.faults, mix.targets
    if cluster.brokers + cluster.controllers == 1:
        faults = tuple(fault for fault in faults if not fault_traits(fault).cuts_links)
        if not faults:
            raise UsageError("A single node has no links to partition: raise --brokers.")
    if contract.replication_factor == 1 and any(fault_traits(f).hits_pairs for f in faults):
        raise UsageError("A link needs a leader and a follower: raise --replication-factor.")
    followers = contract.replication_factor - 1
    targets = tuple(t for t in targets if target_traits(t).needs_followers <= followers)
    client_limits_s = workload.limits_s(contract) if isinstance(workload, TimeLimited) else ()
    return replace(
        mix,
        faults=faults,
        targets=targets,
        limits_s=detection_timeouts_s(cluster),
        client_limits_s=client_limits_s if mix.around_clients else (),
        unclean_election=contract.unclean_election,
    )


def without_absent_targets(mix: Mix, cluster: ClusterSpec, workload: Workload) -> Mix:
    """Drop the scenario's default targets that do not exist in this run.

    Targets that the user names are never dropped.
    """
    has_group, has_transactions = isinstance(workload, Grouped), transactional_ids_of(workload)

    # An isolated controller holds no topic data that a fault could destroy or corrupt.
    needs_brokers = cluster.controllers > 0 and any(
        traits.destroys_data or traits.damages_data for traits in map(fault_traits, mix.faults)
    )

    def is_possible(target: Target) -> bool:
        traits = target_traits(target)
        return (
            (has_group or not traits.needs_group)
            and (isinstance(workload, Sharing) or not traits.needs_share_group)
            and (bool(has_transactions) or not traits.needs_transactions)
            and not (needs_brokers and traits.hits_controllers)
            and not lacking_capability(target, cluster)
        )

    return replace(mix, targets=tuple(filter(is_possible, mix.targets)))


def with_workload_ids(
    schedule: Schedule, workload: Workload, *, has_user_targets: bool
) -> Schedule:
    """Fill in the workload's group and transactional id where a target or event names none.

    Raises:
        UsageError: a step or a target chosen by the user needs one that the workload lacks.
    """
    ids: dict[str, str] = {}
    if isinstance(workload, Grouped):
        ids["group"] = workload.group
    if transactional_ids := transactional_ids_of(workload):
        ids["transactional_id"] = transactional_ids[0]
    named: Schedule = map_fields(
        schedule, lambda name, value: ids.get(name) if value is None else value
    )
    requested: list[tuple[str, Any]] = []
    if isinstance(named, Script):
        requested += [("a step", step.target) for step in named.script]
        requested += [
            ("a step", step.after.event) for step in named.script if step.after is not None
        ]
    elif isinstance(named, Mix) and has_user_targets:
        requested += [("--targets", target) for target in named.targets]
    for where, part in requested:
        if (
            target_traits(part).needs_share_group
            and not isinstance(workload, Sharing)
            and part.group == ids.get("group")
        ):
            raise UsageError(
                f"{describe(part)['name']} in {where} needs a share group: choose --workload "
                "share_group, or name your own with group=…."
            )
        for name in _WORKLOAD_ID_FIELDS:
            if getattr(part, name, "") is None:
                part_name, kind = describe(part)["name"], name.replace("_", " ")
                raise UsageError(
                    f"{part_name} in {where} needs the run's {kind}, and the workload "
                    f"{WORKLOADS.name_of(workload)} has none: write {part_name}({name}=…), or "
                    "choose another --workload."
                )
    return named
