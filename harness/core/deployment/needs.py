"""What the faults and the workload of a scenario need from the cluster and the machine."""

from collections.abc import Mapping
from dataclasses import replace
from urllib.parse import urlsplit

from harness.core.app.exec_targets import exec_targets
from harness.core.deployment.spec import ClusterSpec
from harness.core.fault import fault_traits
from harness.core.fault_hooks import fault_hooks
from harness.core.scenario import Scenario
from harness.core.schedule import scheduled_faults
from harness.core.workload import Workload
from harness.core.workload_hooks import workload_hooks


def cluster_to_start(scenario: Scenario) -> ClusterSpec:
    """Return the scenario's cluster after `adapt_cluster` of its workload and of each fault."""
    cluster, app = scenario.cluster, workload_hooks(scenario.workload).application
    if app is not None and app.services:
        services = (each for each in app.programs if each.service)
        first, *others = sorted(services, key=lambda each: not each.endpoint)
        cluster = replace(
            cluster,
            app_service=first.service,
            app_instances=first.instances,
            app_endpoint=first.endpoint and first.endpoint.partition(":")[0],
            other_stages=tuple((str(each.service), each.instances) for each in others),
        )
    if app and cluster.compose and (setup := workload_hooks(scenario.workload).app_setup_plan):
        entered = (name for command in setup.commands.values() for name in exec_targets(command))
        hosts = (app.registry_host, urlsplit(setup.feed_url or "").hostname, *entered)
        cluster = replace(cluster, app_hosts=tuple(filter(None, hosts)))
    if app and not cluster.backend.owns_cluster:
        cluster = replace(cluster, is_prefixed=True, readable_topics=app.readable_topics)
    cluster = cluster.behind_gateway() if app and app.commands else cluster
    if not cluster.is_ours:
        return cluster
    cluster = cluster_for_workload(cluster, scenario.workload)
    for fault in scheduled_faults(scenario.schedule):
        if adapt := fault_hooks(fault).adapt_cluster:
            cluster = adapt(cluster)
    return cluster


def cluster_for_workload(cluster: ClusterSpec, workload: Workload) -> ClusterSpec:
    """Return the cluster after the workload's `adapt_cluster`: the one that faults must support."""
    adapt = workload_hooks(workload).adapt_cluster
    return adapt(cluster) if adapt and cluster.is_ours else cluster


def with_broker_defaults(cluster: ClusterSpec, defaults: Mapping[str, str]) -> ClusterSpec:
    """Return the cluster with more broker properties. The user's properties win."""
    return replace(cluster, config=tuple(sorted({**defaults, **dict(cluster.config)}.items())))


def doctor_checks(scenario: Scenario) -> set[str]:
    """Return the fault agent's optional checks that the scenario's faults depend on."""
    faults = scheduled_faults(scenario.schedule)
    return {fault_traits(fault).doctor_check for fault in faults} - {""}
