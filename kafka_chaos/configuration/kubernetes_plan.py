"""Fits a scenario to a cluster on Kubernetes, which is looked at before anything is planned."""

from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from faults.pods.pod_delete import PodDelete, PodEvict
from harness.core.deployment.spec import ClusterSpec
from harness.core.fault import fault_traits
from harness.core.scenario import Schedule
from harness.core.schedule import Mix
from kafka_chaos.configuration.stated_contract import Statement, node_statements
from kafka_chaos.scenarios import leader_cut_and_kill


def described_cluster(spec: ClusterSpec) -> tuple[ClusterSpec, list[Statement]]:
    """Return the spec with what its cluster has, and what its brokers state about the contract."""
    from harness.cluster.kubernetes.connect import discover_once

    found = discover_once(str(spec.kube_context), str(spec.kubernetes))
    properties: Mapping[str, Any] = {each.node.service: each.properties for each in found.brokers}
    return found.describe(spec), node_statements(properties, str(spec.kubernetes))


def for_pods(schedule: Schedule, cluster: ClusterSpec) -> Schedule:
    """Return a scenario's own schedule for pods. A mix that stops brokers also replaces pods."""
    if not cluster.backend.manages_pods:
        return schedule
    if schedule == leader_cut_and_kill.WITH_PARTITION and not cluster.backend.has_agent:
        return leader_cut_and_kill.WITH_PAUSE
    if isinstance(schedule, Mix) and any(fault_traits(f).stops_process for f in schedule.faults):
        return replace(schedule, faults=(*schedule.faults, PodDelete(), PodEvict()))
    return schedule
