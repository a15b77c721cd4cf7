"""Make a scenario from the settings of a run, and check that it can run."""

from collections.abc import Callable
from dataclasses import replace
from typing import Any, TypeVar

from harness.app_records.check import sample_records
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
from harness.core.mirror import MIRROR_WORKLOAD
from harness.core.scenario import SCENARIOS, Scenario, Schedule
from harness.core.schedule import CHECKLIST_S, Checklist, Mix, map_fields, schedule_of
from harness.core.settings.declaration import settings_in
from harness.core.settings.record import RUN_TOPIC, SCHEDULE_FIELDS, RunSettings
from harness.core.workload import WORKLOADS, Demanding, Grouped, Workload
from harness.core.workload_hooks import workload_hooks
from harness.parsers.spellings import registered_spelling
from kafka_chaos.configuration.app_checklist import APP_SCENARIO, choose_plan
from kafka_chaos.configuration.app_settings import check_app, with_app_faults
from kafka_chaos.configuration.broker_check import check_broker_limits
from kafka_chaos.configuration.broker_defaults import overridden_defaults
from kafka_chaos.configuration.client_capabilities import (
    Unsupported,
    contract_for_client,
    workload_for_client,
)
from kafka_chaos.configuration.client_settings import (
    check_client_settings,
    warn_once,
    with_producer_keys,
)
from kafka_chaos.configuration.cluster_choice import choose_cluster, with_broker_count
from kafka_chaos.configuration.fault_requirements import (
    with_extra_targets,
    with_request_target,
    with_supported_faults,
)
from kafka_chaos.configuration.field_values import field_values
from kafka_chaos.configuration.kubernetes_plan import described_cluster, for_pods
from kafka_chaos.configuration.mirror_settings import check_mirror, without_default_losses
from kafka_chaos.configuration.schedule_fit import (
    fit_to_cluster,
    reject_container_only,
    with_workload_ids,
    without_absent_targets,
)
from kafka_chaos.configuration.skip import skipped_names
from kafka_chaos.configuration.stated_contract import (
    broker_statements,
    resolve_contract,
    split_topic_config,
)

_Part = TypeVar("_Part")

DEFAULT_SCENARIO = "mixed"
_SHARED_CLUSTER_TOPIC = "kafka-chaos-orders"

MakeScenario = Callable[[RunSettings], Scenario]
"""`configure`, or a campaign's variant of it."""


def configure(settings: RunSettings) -> Scenario:
    """Return the scenario that the settings describe, or raise UsageError if it cannot run."""
    scenario = build_scenario(settings, may_connect=True)
    if setup := workload_hooks(scenario.workload).app_setup_plan:
        sample_records(setup.formats)
    return scenario


def build_scenario(settings: RunSettings, *, may_connect: bool = False) -> Scenario:
    """As `configure`, but without trying the templates of a program's records.

    Unless it `may_connect`, it does not ask the brokers of --bootstrap for their number. A stored
    run could name any host.
    """
    settings = with_producer_keys(_without_none(with_implied(settings)))
    name = DEFAULT_SCENARIO if settings.scenario is None else settings.scenario
    scenario = SCENARIOS[registered_spelling(name, SCENARIOS)]()
    cluster, compose_file = choose_cluster(scenario.cluster, settings.cluster)
    of_brokers = broker_statements(settings.get("config") or (), compose_file)
    if cluster.kubernetes:
        cluster, of_brokers = described_cluster(cluster)
    is_counted = bool(compose_file or cluster.kubernetes)
    if may_connect and cluster.bootstrap and settings.workload_name == APP_WORKLOAD:
        cluster, is_counted = with_broker_count(cluster), True
    of_topic, topic_config = split_topic_config(settings.get("topic_config") or ())
    if of_topic:
        settings = settings.replace(topic_config=topic_config)
    contract, contract_sources = resolve_contract(
        scenario,
        settings.contract,
        of_topic=of_topic,
        of_brokers=of_brokers,
        brokers=cluster.brokers,
        is_compose=is_counted,
    )
    client = _client(settings, cluster, scenario.client)
    workload = _workload(scenario, settings)
    hooks = workload_hooks(workload)
    contract = contract_for_client(
        contract, client, stated=settings.contract, uses_defaults=hooks.client_defaults
    )
    workload = hooks.under(contract) if hooks.under else workload
    workload = workload_for_client(workload, client, stated=settings.workload)
    scenario, workload = _with_plan(scenario, settings, cluster, workload)
    schedule, checklist = scenario.schedule, None
    if isinstance(schedule, Checklist) and isinstance(schedule.rest, Mix):
        checklist, schedule = schedule, schedule.rest
    schedule = without_default_losses(with_app_faults(schedule, workload), workload)
    schedule = _with_chosen_faults(name, schedule, settings, workload)
    if cluster.is_ours:
        cluster = _with_broker_config(cluster, scenario, workload, schedule)
    schedule = _within_reach(schedule, cluster, workload, settings)
    contract = contract.kept_by(cluster.kafka)
    contract.check_producer()
    if isinstance(workload, Demanding):
        workload.refuse(contract, kafka=cluster.kafka)
    if isinstance(schedule, Mix):
        schedule = _completed(schedule, settings, cluster, contract, workload)
        schedule = replace(checklist, rest=schedule) if checklist else schedule
    limits = settings.only(*settings_in(Scenario)).faults
    scenario = replace(
        scenario,
        cluster=cluster,
        contract=contract,
        contract_sources=contract_sources,
        workload=workload,
        schedule=schedule,
        client=client,
        tests_own_client=settings.client == INSTALLED or scenario.tests_own_client,
        **limits | {"skip": skipped_names(scenario.skip, limits.get("skip"))},
    )
    check_client_settings(scenario)
    check_broker_limits(scenario, compose_file)
    check_app(scenario)
    check_mirror(scenario)
    for warning in overridden_defaults(scenario, settings.get("config") or (), compose_file):
        warn_once(warning)
    cluster_to_start(scenario)  # Fails if faults need clusters that exclude each other.
    return scenario


def with_implied(settings: RunSettings) -> RunSettings:
    """Add the settings that follow from others, such as the workload and scenario of a program."""
    if settings.workload_name is None and any(v not in ((), []) for v in settings.program.values()):
        settings = settings.replace(workload_name=APP_WORKLOAD)
    if settings.workload_name == APP_WORKLOAD:
        if settings.scenario in (None, DEFAULT_SCENARIO):
            settings = settings.replace(scenario=APP_SCENARIO)
        if settings.get("compose") and settings.has("brokers"):
            settings = replace(settings, cluster=settings.cluster | {"replaces_kafka": True})
    if settings.workload_name is None and settings.has("mirror_maker", "mirror_config"):
        settings = settings.replace(workload_name=MIRROR_WORKLOAD)
    if settings.workload_name == MIRROR_WORKLOAD and settings.scenario in (None, DEFAULT_SCENARIO):
        settings = settings.replace(scenario=MIRROR_WORKLOAD)
    if (settings.get("bootstrap") or settings.get("kubernetes")) and not settings.has("topic"):
        # The cluster is shared, so use a topic name that is clearly this tool's.
        settings = settings.replace(topic=_SHARED_CLUSTER_TOPIC)
    return settings


def _within_reach(
    schedule: Schedule, cluster: ClusterSpec, workload: Workload, settings: RunSettings
) -> Schedule:
    """Drop the default targets and faults that the cluster does not support."""
    has_user_targets = settings.has("targets")
    if not cluster.backend.sees_nodes:
        reject_container_only(schedule, has_user_targets=has_user_targets)
    if isinstance(schedule, Mix) and not (has_user_targets or cluster.backend.reaches_nodes):
        schedule = without_absent_targets(schedule, cluster, workload)
    return with_supported_faults(
        schedule, cluster_for_workload(cluster, workload), is_requested=settings.has("faults")
    )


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
    mix: Mix, settings: RunSettings, cluster: ClusterSpec, contract: Contract, workload: Workload
) -> Mix:
    if not settings.has("targets"):
        mix = with_request_target(without_absent_targets(mix, cluster, workload))
    needed = max(mix.calm_share, workload_hooks(workload).calm_share)
    calm_share = settings.faults.get("calm_share", needed)
    return replace(fit_to_cluster(mix, cluster, contract, workload), calm_share=calm_share)


def _with_plan(
    scenario: Scenario, settings: RunSettings, cluster: ClusterSpec, workload: Workload
) -> tuple[Scenario, Workload]:
    """Give the scenario explicit steps or the checklist, if any, and the workload's topic."""
    old, new = (workload_hooks(each).topic for each in (scenario.workload, workload))
    if settings.steps is not None:
        script = _on_topic(schedule_of(settings.steps), RUN_TOPIC, new)
        duration_s = CHECKLIST_S if isinstance(script, Checklist) else scenario.duration_s
        scenario = replace(scenario, schedule=script, duration_s=duration_s)
    scenario, workload = choose_plan(scenario, workload, settings)
    schedule = _on_topic(for_pods(scenario.schedule, cluster), old, new)
    return replace(scenario, schedule=schedule), workload


def _without_none(settings: RunSettings) -> RunSettings:
    """Replace `--faults none` by an empty schedule."""
    if settings.get("faults") != ():
        return settings
    if settings.steps:
        raise UsageError("The plan has fixed steps, which --faults cannot change: leave it out.")
    if settings.get("dense_faults"):
        raise UsageError("--dense-faults run beside other faults, so --faults cannot be none.")
    return settings.without(*SCHEDULE_FIELDS).replace(steps=())


def _with_chosen_faults(
    scenario: str, schedule: Schedule, settings: RunSettings, workload: Workload
) -> Schedule:
    """Apply the settings of a `Mix`. Any other schedule rejects them."""
    if requested := settings.only(*SCHEDULE_FIELDS).faults:
        if not isinstance(schedule, Mix):
            flags = " and ".join(settings_in(Mix)[name].flag for name in requested)
            raise UsageError(
                f"The {'plan' if settings.steps else f'scenario {scenario!r}'} has fixed steps, "
                f"which {flags} cannot change: leave out {flags}, or choose another."
            )
        targets = _on_topic(requested.get("targets"), RUN_TOPIC, workload_hooks(workload).topic)
        schedule = replace(schedule, **requested | {"targets": targets})
    schedule = with_extra_targets(schedule, has_user_targets=settings.has("targets"))
    return with_workload_ids(schedule, workload, has_user_targets=settings.has("targets"))


def with_topic(scenario: Scenario, topic: str) -> Scenario:
    """Return the scenario with another topic in its workload and steps. A program keeps its own."""
    workload: Any = scenario.workload
    changed = replace(workload, topic=topic)
    schedule = _on_topic(scenario.schedule, workload.topic, changed.topic)
    return replace(scenario, workload=changed, schedule=schedule)


def _on_topic(part: _Part, old: str | None, new: str | None) -> _Part:
    changed: _Part = map_fields(
        part, lambda name, value: new if name == "topic" and value == old else value
    )
    return changed


def _client(
    settings: RunSettings, cluster: ClusterSpec, of_scenario: ClientLibrary | None
) -> ClientLibrary | None:
    if settings.client and settings.client_cmd:
        raise UsageError("--client and --client-cmd both choose the client: leave one out.")
    if settings.client_cmd is not None:
        return ClientLibrary(command=settings.client_cmd, kind="command")
    if settings.client == INSTALLED:
        return None
    if settings.client == "java":
        if not cluster.has_built_in_image or cluster.kafka_dist:
            raise Unsupported(
                "--client java takes its version from a built-in cluster of a release: write the "
                "version, as in java:3.9.1.",
                "--client",
            )
        return ClientLibrary(kind="java", version=cluster.unpatched_kafka)
    return ClientLibrary.parse(settings.client) if settings.client else of_scenario


def _workload(scenario: Scenario, settings: RunSettings) -> Workload:
    workload: Any = scenario.workload
    name = settings.workload_name and registered_spelling(settings.workload_name, WORKLOADS)
    if name is not None and name != WORKLOADS.name_of(workload):
        # Targets and scripts refer to this topic's partitions.
        kept = {key: getattr(workload, key) for key in ("topic", "partitions")}
        make: Any = WORKLOADS[name]
        most = workload_hooks(make).max_scenario_partitions or kept["partitions"]
        workload = make(**kept | {"partitions": min(kept["partitions"], most)})
    owner = f"The workload {WORKLOADS.name_of(workload)!r} of scenario {scenario.name!r}"
    changed: Workload = replace(
        workload, **field_values(type(workload), settings.workload | settings.program, owner=owner)
    )
    return changed
