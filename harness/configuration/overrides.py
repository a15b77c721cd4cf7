"""Apply a caller's overrides to a scenario, and check that the result can run."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from harness.app_records.check import sample_records
from harness.configuration.app_checklist import APP_SCENARIO, choose_plan
from harness.configuration.app_settings import check_app, names_app, with_app_faults
from harness.configuration.broker_defaults import overridden_defaults
from harness.configuration.client_capabilities import (
    Unsupported,
    contract_for_client,
    workload_for_client,
)
from harness.configuration.client_settings import (
    check_client_settings,
    warn_once,
    with_producer_keys,
)
from harness.configuration.cluster_choice import choose_cluster
from harness.configuration.descriptions import (
    means_none,
    parse_fault,
    parse_pattern,
    parse_step,
    parse_target,
)
from harness.configuration.fault_requirements import (
    with_extra_targets,
    with_request_target,
    with_supported_faults,
)
from harness.configuration.field_values import field_values
from harness.configuration.kubernetes_plan import described_cluster, for_pods
from harness.configuration.schedule_fit import (
    fit_to_cluster,
    reject_container_only,
    with_workload_ids,
    without_absent_targets,
)
from harness.configuration.skip import skipped_names
from harness.configuration.stated_contract import (
    broker_statements,
    resolve_contract,
    split_topic_config,
)
from harness.configuration.stored_run import released_settings, with_stored_steps
from harness.core.app.model import APP_WORKLOAD
from harness.core.clients.library import INSTALLED, ClientLibrary
from harness.core.contract import Contract
from harness.core.deployment.needs import (
    cluster_for_workload,
    cluster_to_start,
    with_broker_defaults,
)
from harness.core.deployment.spec import ClusterSpec
from harness.core.errors import UsageError
from harness.core.fault import fault_traits
from harness.core.kafka.time_limits import AUTO_REBALANCE
from harness.core.scenario import SCENARIOS, Scenario, Schedule
from harness.core.schedule import CHECKLIST_S, Checklist, Mix, map_fields, schedule_of
from harness.core.workload import WORKLOADS, Demanding, Grouped, Workload
from harness.core.workload_hooks import workload_hooks
from harness.journals.run_dir import RunDir
from harness.journals.run_info import salvage_info
from harness.parsers.spellings import registered_spelling

DEFAULT_SCENARIO = "mixed"
_SHARED_CLUSTER_TOPIC = "kafka-chaos-orders"
_PLAN_FIELDS = ("faults", "dense_faults", "targets", "patterns", "hold_s", "gap_s", "steps")
SCHEDULE_FLAGS = ("faults", "dense_faults", "targets", "patterns", "hold", "gap")
"""The flags that configure a generated schedule. Explicit steps replace them."""
CONSENT_FIELDS = ("kube_context", "allow_other_topics")


@dataclass(frozen=True, slots=True, kw_only=True)
class Overrides:
    """Changes to a scenario. None keeps the scenario's value.

    `faults`, `dense_faults`, `targets`, `patterns`, `hold_s` and `gap_s` apply only to a `Mix`.
    Faults, targets, patterns and steps are parsed by `harness.configuration.descriptions`.

    Attributes:
        cluster: fields of `ClusterSpec`.
        contract: fields of `Contract`.
        workload_name: another registered workload. It keeps the scenario's topic and partitions.
        workload: fields of the workload. A new topic also applies to targets, faults and `steps`.
        hold_s: minimum and maximum fault duration. By default, durations are sampled around the
            timeouts of the cluster and its clients.
        gap_s: minimum quiet time between patterns.
        calm_share: the part of a `Mix` without faults. By default the workload decides.
        steps: explicit steps that replace the schedule.
        available_within_s: maximum time without an acknowledgement.
        lease_margin_s: the agent heals a fault itself this long after its planned end.
        client: a client library, in the syntax of `ClientLibrary.parse`; "java" is that of the
            brokers' version, and "librdkafka" the installed one.
        client_cmd: instead of `client`, a command that implements docs/reference/workloads.md.
        skip: names for `Scenario.skip`, as a list or comma-separated.
    """

    cluster: Mapping[str, Any] = field(default_factory=dict)
    contract: Mapping[str, Any] = field(default_factory=dict)
    workload_name: str | None = None
    workload: Mapping[str, Any] = field(default_factory=dict)
    faults: tuple[str | Mapping[str, Any], ...] | None = None
    targets: tuple[str | Mapping[str, Any], ...] | None = None
    patterns: tuple[str | Mapping[str, Any], ...] | None = None
    hold_s: tuple[float, float] | None = None
    gap_s: float | None = None
    steps: tuple[Mapping[str, Any], ...] | None = None
    duration_s: float | None = None
    max_at_once: int | None = None
    available_within_s: float | None = None
    lease_margin_s: float | None = None
    client: str | None = None
    client_cmd: str | None = None
    producer_config: Mapping[str, Any] | None = None
    consumer_config: Mapping[str, Any] | None = None
    topic_config: Mapping[str, Any] | None = None
    dense_faults: tuple[str | Mapping[str, Any], ...] | None = None
    calm_share: float | None = None
    skip: str | Sequence[str] | None = None


def configure(name: str, overrides: Overrides) -> Scenario:
    """Return a registered scenario with overrides, or raise UsageError if it cannot run."""
    scenario = _configure(name, overrides)
    if setup := workload_hooks(scenario.workload).app_setup_plan:
        sample_records(setup.formats)
    return scenario


def _configure(name: str, overrides: Overrides) -> Scenario:
    """As `configure`, but accepts the templates that runs of earlier releases have stored."""
    name, overrides = _with_app_defaults(name, overrides)
    scenario = SCENARIOS[registered_spelling(name, SCENARIOS)]()
    overrides = _with_client_settings(_without_none(overrides))
    if overrides.cluster.get("bootstrap") or overrides.cluster.get("kubernetes"):
        # The cluster is shared, so use a topic name that is clearly this tool's.
        overrides = replace(
            overrides, workload={"topic": _SHARED_CLUSTER_TOPIC, **overrides.workload}
        )
    changes = field_values(ClusterSpec, overrides.cluster, owner="The cluster")
    if changes.get("compose") and "brokers" in changes and overrides.workload_name == APP_WORKLOAD:
        changes["replaces_kafka"] = True
    cluster, compose_file = choose_cluster(scenario.cluster, changes)
    of_brokers = broker_statements(changes.get("config", ()), compose_file)
    if cluster.kubernetes:
        cluster, of_brokers = described_cluster(cluster)
    of_topic, topic_config = split_topic_config(overrides.workload.get("topic_config", ()))
    if of_topic:
        overrides = replace(
            overrides, workload={**overrides.workload, "topic_config": topic_config}
        )
    contract, contract_sources = resolve_contract(
        scenario, overrides.contract, of_topic=of_topic, of_brokers=of_brokers,
        brokers=cluster.brokers, is_compose=bool(compose_file or cluster.kubernetes),
    )  # fmt: skip
    client = _client(overrides, cluster, scenario.client)
    workload = _workload(scenario, overrides)
    hooks = workload_hooks(workload)
    contract = contract_for_client(
        contract, client, requested=overrides.contract, uses_defaults=hooks.client_defaults
    )
    workload = hooks.under(contract) if hooks.under else workload
    workload = workload_for_client(workload, client, stated=overrides.workload)
    topics = [workload_hooks(each).topic for each in (scenario.workload, workload)]
    scenario, workload = _with_steps(scenario, overrides, workload)
    schedule, checklist = _on_topic(for_pods(scenario.schedule, cluster), *topics), None
    if isinstance(schedule, Checklist) and isinstance(schedule.rest, Mix):
        checklist, schedule = schedule, schedule.rest
    schedule = with_app_faults(schedule, workload)
    schedule = _with_mix_overrides(name, schedule, overrides, topic=topics[1])
    schedule = with_extra_targets(schedule, has_user_targets=overrides.targets is not None)
    schedule = with_workload_ids(schedule, workload, has_user_targets=overrides.targets is not None)
    if cluster.is_ours:
        cluster = _with_broker_config(cluster, scenario, workload, schedule)
    schedule = _within_reach(schedule, cluster, workload, overrides)
    schedule = with_supported_faults(
        schedule, cluster_for_workload(cluster, workload), is_requested=overrides.faults is not None
    )
    contract = contract.kept_by(cluster.kafka)
    contract.check_producer()
    if isinstance(workload, Demanding):
        workload.refuse(contract, kafka=cluster.kafka)
    if isinstance(schedule, Mix):
        schedule = _completed(schedule, overrides, cluster, contract, workload)
        schedule = replace(checklist, rest=schedule) if checklist else schedule
    bounds = {
        name: getattr(overrides, name)
        for name in ("duration_s", "max_at_once", "available_within_s", "lease_margin_s")
    }
    scenario = replace(
        scenario,
        cluster=cluster,
        contract=contract,
        contract_sources=contract_sources,
        workload=workload,
        schedule=schedule,
        client=client,
        skip=skipped_names(scenario.skip, overrides.skip),
        **field_values(Scenario, bounds, owner="The scenario"),
    )
    check_client_settings(scenario)
    check_app(scenario)
    for warning in overridden_defaults(scenario, changes.get("config", ()), compose_file):
        warn_once(warning)
    cluster_to_start(scenario)  # Fails if faults need clusters that exclude each other.
    return scenario


def _within_reach(
    schedule: Schedule, cluster: ClusterSpec, workload: Workload, overrides: Overrides
) -> Schedule:
    """Drop the default targets that the cluster's back end cannot resolve."""
    has_user_targets = overrides.targets is not None
    if not cluster.backend.sees_nodes:
        reject_container_only(schedule, has_user_targets=has_user_targets)
    if isinstance(schedule, Mix) and not (has_user_targets or cluster.backend.reaches_nodes):
        return without_absent_targets(schedule, cluster, workload)
    return schedule


def _with_broker_config(
    cluster: ClusterSpec, scenario: Scenario, workload: Workload, schedule: Schedule
) -> ClusterSpec:
    defaults = dict(scenario.broker_config(cluster))
    if isinstance(workload, Grouped):
        defaults |= workload.cluster_config(cluster.kafka)
    if isinstance(schedule, Mix) and any(fault_traits(each).hits_code for each in schedule.faults):
        # Kafka would move leaders back after each restart, and away from an armed failpoint.
        defaults.pop(AUTO_REBALANCE, None)
    return with_broker_defaults(cluster, defaults)


def _completed(
    mix: Mix, overrides: Overrides, cluster: ClusterSpec, contract: Contract, workload: Workload
) -> Mix:
    if overrides.targets is None:
        mix = with_request_target(without_absent_targets(mix, cluster, workload))
    needed = max(mix.calm_share, workload_hooks(workload).calm_share)
    calm_share = needed if overrides.calm_share is None else overrides.calm_share
    return replace(fit_to_cluster(mix, cluster, contract, workload), calm_share=calm_share)


def _with_app_defaults(name: str, overrides: Overrides) -> tuple[str, Overrides]:
    """The settings of a program imply the workload `app`, and its scenario as the default."""
    if overrides.workload_name is None and names_app(overrides.workload):
        overrides = replace(overrides, workload_name=APP_WORKLOAD)
    is_app = overrides.workload_name == APP_WORKLOAD
    return APP_SCENARIO if is_app and name == DEFAULT_SCENARIO else name, overrides


def _with_steps(
    scenario: Scenario, overrides: Overrides, workload: Workload
) -> tuple[Scenario, Workload]:
    """Replace the scenario's schedule by explicit steps or by the checklist, if there are any."""
    if overrides.steps is not None:
        topic = workload_hooks(workload).topic
        schedule = schedule_of([parse_step(step, topic=topic) for step in overrides.steps])
        duration_s = CHECKLIST_S if isinstance(schedule, Checklist) else scenario.duration_s
        scenario = replace(scenario, schedule=schedule, duration_s=duration_s)
    return choose_plan(
        scenario,
        workload,
        has_plan=any(getattr(overrides, name) is not None for name in _PLAN_FIELDS),
        duration_s=overrides.duration_s,
        cluster=overrides.cluster,
    )


def _without_none(overrides: Overrides) -> Overrides:
    """Replace `none` in place of faults by an empty list or an empty schedule."""
    if means_none(overrides.dense_faults):
        overrides = replace(overrides, dense_faults=())
    if not means_none(overrides.faults):
        return overrides
    if overrides.steps:
        raise UsageError("The plan has fixed steps, which --faults cannot change: leave it out.")
    if overrides.dense_faults:
        raise UsageError("--dense-faults run beside other faults, so --faults cannot be none.")
    return replace(
        overrides, steps=(), faults=None, dense_faults=None, targets=None, patterns=None,
        hold_s=None, gap_s=None,
    )  # fmt: skip


def _with_client_settings(overrides: Overrides) -> Overrides:
    given = {
        name: getattr(overrides, name)
        for name in ("producer_config", "consumer_config", "topic_config")
        if getattr(overrides, name) is not None
    }
    contract, workload = with_producer_keys(overrides.contract, {**overrides.workload, **given})
    return replace(overrides, contract=contract, workload=workload)


def _with_mix_overrides(
    scenario: str, schedule: Schedule, overrides: Overrides, *, topic: str | None
) -> Schedule:
    """Apply the overrides that configure a `Mix`. Any other schedule rejects them."""
    requested: dict[str, Any] = {}
    if overrides.faults is not None:
        requested["faults"] = tuple(parse_fault(kind) for kind in overrides.faults)
    if overrides.targets is not None:
        requested["targets"] = tuple(
            parse_target(target, topic=topic) for target in overrides.targets
        )
    if overrides.dense_faults is not None:
        requested["dense_faults"] = tuple(map(parse_fault, overrides.dense_faults))
    if overrides.patterns is not None:
        requested["patterns"] = tuple(parse_pattern(pattern) for pattern in overrides.patterns)
    if overrides.hold_s is not None:
        requested["hold_s"] = overrides.hold_s
    if overrides.gap_s is not None:
        requested["gap_s"] = overrides.gap_s
    if not requested:
        return schedule
    if not isinstance(schedule, Mix):
        flags = " and ".join(f"--{name.removesuffix('_s').replace('_', '-')}" for name in requested)
        raise UsageError(
            f"The {'plan' if overrides.steps else f'scenario {scenario!r}'} has fixed steps, "
            f"which {flags} cannot change: leave out {flags}, or choose another."
        )
    return replace(schedule, **requested)


def with_topic(scenario: Scenario, topic: str) -> Scenario:
    """Return the scenario with another topic in its workload and steps. A program keeps its own."""
    workload: Any = scenario.workload
    changed = replace(workload, topic=topic)
    schedule = _on_topic(scenario.schedule, workload.topic, changed.topic)
    return replace(scenario, workload=changed, schedule=schedule)


def _on_topic(schedule: Schedule, old: str | None, new: str | None) -> Schedule:
    changed: Schedule = map_fields(
        schedule, lambda name, value: new if name == "topic" and value == old else value
    )
    return changed


def _client(
    overrides: Overrides, cluster: ClusterSpec, of_scenario: ClientLibrary | None
) -> ClientLibrary | None:
    if overrides.client and overrides.client_cmd:
        raise UsageError("--client and --client-cmd both choose the client: leave one out.")
    if overrides.client_cmd is not None:
        return ClientLibrary(command=overrides.client_cmd, kind="command")
    if overrides.client == INSTALLED:
        return None
    if overrides.client == "java":
        if not cluster.has_built_in_image or cluster.kafka_dist:
            raise Unsupported(
                "--client java takes its version from a built-in cluster of a release: write the "
                "version, as in java:3.9.1.",
                "--client",
            )
        return ClientLibrary(kind="java", version=cluster.unpatched_kafka)
    return ClientLibrary.parse(overrides.client) if overrides.client else of_scenario


def _workload(scenario: Scenario, overrides: Overrides) -> Workload:
    workload: Any = scenario.workload
    name = overrides.workload_name and registered_spelling(overrides.workload_name, WORKLOADS)
    if name is not None and name != WORKLOADS.name_of(workload):
        # Targets and scripts refer to this topic's partitions.
        kept = {key: getattr(workload, key) for key in ("topic", "partitions")}
        make: Any = WORKLOADS[name]
        most = workload_hooks(make).max_scenario_partitions or kept["partitions"]
        workload = make(**kept | {"partitions": min(kept["partitions"], most)})
    owner = f"The workload {WORKLOADS.name_of(workload)!r} of scenario {scenario.name!r}"
    changed: Workload = replace(
        workload, **field_values(type(workload), overrides.workload, owner=owner)
    )
    return changed


def stored_overrides(run_dir: RunDir) -> Overrides:
    """Return the settings of a stored run. Raises UsageError for the run of a claim."""
    run, _ = salvage_info(run_dir.meta())
    if run.claim is not None:
        raise UsageError(f"{run_dir.path} is the run of a claim: repeat it with `{run.command}`.")
    if not run.scenario or run.seed is None or run.settings is None:
        raise UsageError(
            f"{run_dir.path} does not hold the settings of its run, so it cannot be repeated: give "
            "the flags of the run instead."
        )
    owner = f"settings in {run_dir.path / 'run.json'}"
    return Overrides(**field_values(Overrides, released_settings(run), owner=owner))


def repeated(
    run_dir: RunDir,
    app_cases: str | None = None,
    skip: str | None = None,
    consent: Mapping[str, Any] | None = None,
) -> tuple[Scenario, int]:
    """Return the scenario and seed of a stored run, without executing any of its commands.

    The scenario has the steps of the run's plan, unless `app_cases` replaces them by these cases of
    the checklist. `skip` adds to the names that the run skipped. `CONSENT_FIELDS` are taken from
    `consent`, never from the folder.
    """
    overrides, (run, _) = stored_overrides(run_dir), salvage_info(run_dir.meta())
    assert run.seed is not None  # noqa: S101 (checked with the settings)
    given = (overrides.cluster.get("kubernetes") and consent) or {}
    cluster = {**overrides.cluster, **{name: given.get(name) for name in CONSENT_FIELDS}}
    overrides = replace(overrides, cluster=cluster, skip=skipped_names(overrides.skip, skip))
    if app_cases is not None:
        workload = {**overrides.workload, "app_cases": app_cases}
        unplanned: dict[str, Any] = dict.fromkeys((*_PLAN_FIELDS, "duration_s"))
        overrides = replace(overrides, workload=workload, **unplanned)
        return _configure(APP_SCENARIO, overrides), run.seed
    scenario = _configure(run.scenario, overrides)
    return with_stored_steps(scenario, run, run_dir.path), run.seed
