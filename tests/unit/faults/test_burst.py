"""A burst against an in-memory controller."""

import threading
from dataclasses import replace
from itertools import pairwise

import pytest

from faults.app_failover import AppFailover
from faults.operations.burst import Burst
from harness.core.cluster import Lease
from harness.core.coordinators import OFFSETS_TOPIC
from harness.core.errors import ClusterBroken, KafkaChaosError, UsageError
from harness.core.fault import describe
from harness.core.view import PartitionState
from harness.journals.operations import OPERATIONS_JOURNAL, ChangeHistory
from harness.journals.run_dir import read_lines
from harness.operations.operation import HOST, OperationHost
from harness.run.app.applicability import as_tried, why_untried
from harness.run.nemesis import plan
from tests.scenarios import scenario_of
from tests.unit.fake_operations import operated

pytestmark = pytest.mark.usefixtures("instant_time")


@pytest.fixture
def cluster(tmp_path):
    made = operated(tmp_path, brokers=3)
    for number in range(2):
        state = PartitionState(leader=1, isr=(1, 2, 3), replicas=(1, 2, 3))
        made.operations.states[OFFSETS_TOPIC, number] = state
    return made.leased(Lease(fault_id="1", hold_s=10.0, limit_s=40.0))


def burst(cluster, *, confirms=True, rounds=40):
    """Return the heal's evidence and the burst's own faults, after some rounds and six faults."""
    injected, has_faults, has_rounds = [], threading.Event(), threading.Event()
    apply = cluster.operations.apply

    def inject(fault, victims, hold_s, alone):
        if len(injected) < 6:
            injected.append((describe(fault)["name"], len(victims)))
        if len(injected) == 6 or not confirms:
            has_faults.set()
        return confirms

    def counting(changes):
        if len(cluster.operations.applied) > 4 * rounds:
            has_rounds.set()
        apply(changes)

    cluster.operations.apply = counting
    cluster.fault_state[HOST] = OperationHost(inject=inject)
    assert Burst().inject(cluster, cluster.brokers).observed
    has_faults.wait()
    has_rounds.wait()
    return Burst().heal(cluster, cluster.brokers), injected


def history(tmp_path):
    return ChangeHistory(read_lines(tmp_path / OPERATIONS_JOURNAL)).changes


def test_a_burst_moves_leaders_and_the_coordinators_in_use_and_has_every_fault(cluster, tmp_path):
    evidence, injected = burst(cluster)

    assert evidence.observed
    assert min(evidence.details.values()) > 0
    assert {change.topic_partition for change in cluster.operations.applied} == {
        ("orders", 0),
        ("orders", 1),
        (OFFSETS_TOPIC, 0),
    }
    assert sorted(injected) == [
        ("connection_reset", 3),
        ("connection_reset", 3),
        ("handshake_failure", 3),
        ("partition", 1),
        ("response_delay", 3),
        ("response_drop", 3),
    ]
    assert all(each.completed_ns for each in history(tmp_path))
    assert all(sorted(state.replicas) == [1, 2, 3] for state in cluster.operations.states.values())


@pytest.mark.parametrize("has_gateway", [True, False])
def test_with_tls_a_burst_hits_responses_only_through_the_gateway(cluster, has_gateway):
    cluster.cluster.spec = replace(cluster.spec, security="ssl")
    cluster.cluster.entrance = object() if has_gateway else None

    evidence, injected = burst(cluster)

    assert evidence.observed
    assert any(name.startswith("response_") for name, _ in injected) == has_gateway


def test_a_burst_leaves_the_coordinators_of_a_users_cluster_alone(cluster):
    cluster.cluster.spec = replace(cluster.spec, compose="kafka.yaml", features=())

    burst(cluster)

    assert {change.topic for change in cluster.operations.applied} == {"orders"}


def test_an_unanswered_move_is_not_counted_and_does_not_end_the_burst(cluster, tmp_path):
    cluster.operations.errors = [ClusterBroken("no response")]

    evidence, _ = burst(cluster)

    changes = history(tmp_path)
    moved = [each for each in changes if each.change.kind == "leader" and each.completed_ns]
    assert evidence.observed
    assert changes[0].response == "unanswered"
    assert evidence.details["leader_moves"] + evidence.details["coordinator_moves"] == len(moved)


def test_a_burst_whose_elections_have_no_effect_is_not_confirmed(cluster):
    cluster.operations.ignores = {"leader"}

    with pytest.raises(KafkaChaosError, match="a leader to move"):
        Burst().inject(cluster, cluster.brokers)


def test_a_burst_is_not_confirmed_if_one_of_its_faults_is_not(cluster):
    assert not burst(cluster, confirms=False)[0].observed


def test_a_mix_plans_ten_seconds_for_a_burst_and_a_pause_before_the_next():
    scenario = scenario_of({"scenario": "search", "faults": "burst", "patterns": "alone"}, None)

    steps = plan(scenario, 1)

    assert [step.hold_s for step in steps] == [10.0] * 6
    assert all(b.at_s - a.at_s >= 13.9 for a, b in pairwise(steps))


def test_a_burst_needs_a_follower():
    flags = {"scenario": "mixed", "faults": "burst", "replication_factor": 1, "min_isr": 1}

    with pytest.raises(UsageError, match="needs a follower"):
        plan(scenario_of(flags, None), 1)


def test_a_checklist_without_followers_imitates_its_burst():
    program = {"app": "true", "app_input": "in", "app_output": "out"}
    scenario = scenario_of({**program, "brokers": 1, "replication_factor": 1, "min_isr": 1}, None)

    (step,) = (step for step in plan(scenario, 1) if isinstance(step.fault, Burst))

    spec = scenario.workload.application
    assert why_untried(step.case, scenario, spec) is None
    assert isinstance(as_tried(step, scenario, spec).fault, AppFailover)
    service = replace(spec, command=None, service="billing")
    assert why_untried(step.case, scenario, service)[0] == "not tried"
