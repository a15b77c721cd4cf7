"""Faults and workloads can change the cluster that a scenario starts."""

from dataclasses import dataclass, replace

from faults.broker_kill import BrokerKill
from faults.scheduling.targets import RandomBroker
from harness.core.deployment.spec import ClusterSpec
from harness.core.scenario import SCENARIOS, Step
from harness.core.schedule import Script
from harness.run.scenario_run import ScenarioRun


@dataclass(frozen=True)
class NeedsHeap(BrokerKill):
    def adapt_cluster(self, cluster):
        return replace(cluster, heap_mib=512)


def scenario_with(fault, **changes):
    step = Step(at_s=1, fault=fault, target=RandomBroker(), hold_s=1)
    return replace(SCENARIOS["mixed"](), schedule=Script(script=(step,)), **changes)


def test_a_scheduled_fault_adapts_the_cluster_to_start():
    scenario = scenario_with(NeedsHeap())
    assert ScenarioRun(scenario).cluster == replace(scenario.cluster, heap_mib=512)


def test_other_faults_leave_the_cluster_unchanged():
    scenario = scenario_with(BrokerKill())
    assert ScenarioRun(scenario).cluster == scenario.cluster


def test_a_cluster_of_the_user_is_not_adapted():
    cluster = ClusterSpec(compose="compose.yaml")
    assert ScenarioRun(scenario_with(NeedsHeap(), cluster=cluster)).cluster == cluster
