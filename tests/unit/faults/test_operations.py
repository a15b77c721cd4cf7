"""The operations against an in-memory controller, with a negative control for each."""

import threading
from dataclasses import replace
from itertools import pairwise
from random import Random

import pytest

from faults.operations.add_partitions import AddPartitions
from faults.operations.age_coordinators import AgeCoordinators
from faults.operations.config_change import ConfigChange
from faults.operations.leader_election import LeaderElection
from faults.operations.log_dir_move import LogDirMove
from faults.operations.reassign import Reassign
from faults.operations.topic_recreate import TopicRecreate
from faults.operations.voter_change import VoterChange
from harness.core.changes import Change
from harness.core.cluster import Lease
from harness.core.errors import ClusterBroken, KafkaChaosError, UsageError
from harness.journals.operations import OPERATIONS_JOURNAL, ChangeHistory
from harness.journals.run_dir import read_lines
from harness.operations import change_checks, operation
from harness.operations.operation import HOST, OperationHost
from harness.run.nemesis import plan
from tests.scenarios import scenario_of
from tests.unit.fake_operations import RecordedGuard, operated

LEASE = Lease(fault_id="1", hold_s=5.0, limit_s=35.0)


@pytest.fixture(autouse=True)
def _no_waits(monkeypatch, instant_time):
    monkeypatch.setattr(operation, "HealGuard", RecordedGuard)
    monkeypatch.setattr(RecordedGuard, "armed", [])


@pytest.fixture
def cluster(tmp_path):
    return operated(tmp_path).leased(LEASE)


def perform(fault, cluster):
    """Return whether the operation was confirmed on broker 1."""
    victims = cluster.brokers[:1]
    try:
        begun = fault.inject(cluster, victims).observed
    except KafkaChaosError:
        begun = False
    return fault.heal(cluster, victims).observed and begun


def replicas(cluster):
    return [state.replicas for state in cluster.operations.states.values()]


def history(tmp_path):
    return ChangeHistory(read_lines(tmp_path / OPERATIONS_JOURNAL)).changes


@pytest.mark.parametrize(
    ("fault", "after"),
    [
        (Reassign(), [(4, 2, 3), (2, 3, 4)]),
        (Reassign(partitions=1), [(4, 2, 3), (2, 3, 1)]),
        (Reassign(throttle_kib=1), [(4, 2, 3), (2, 3, 4)]),
        (Reassign(how="cancel"), [(1, 2, 3), (2, 3, 1)]),
        (Reassign(how="add"), [(1, 2, 3), (2, 3, 1)]),
        (AddPartitions(), [(1, 2, 3), (2, 3, 1), (1, 2, 3)]),
        (ConfigChange("num.io.threads"), [(1, 2, 3), (2, 3, 1)]),
        (TopicRecreate(), [(1, 2, 3), (2, 3, 1)]),
        (AgeCoordinators(), [(1, 2, 3), (2, 3, 1)]),
        (VoterChange(), [(1, 2, 3), (2, 3, 1)]),
    ],
)
def test_an_operation_leaves_its_result_and_nothing_else(cluster, tmp_path, fault, after):
    assert perform(fault, cluster)

    assert replicas(cluster) == after
    assert (cluster.operations.settings, cluster.operations.pending) == ({}, {})
    assert RecordedGuard.armed == []
    assert all(each.completed_ns or each.is_superseded for each in history(tmp_path))


def test_an_election_moves_only_the_partitions_that_the_target_leads(cluster):
    assert perform(LeaderElection(), cluster)

    first, second = cluster.operations.states.values()
    assert first.leader == first.replicas[0] != 1
    assert (sorted(first.replicas), second.replicas) == ([1, 2, 3], (2, 3, 1))


@pytest.mark.parametrize(
    ("fault", "ignored"),
    [
        (Reassign(), "replicas"),
        (Reassign(how="add"), "replicas"),
        (Reassign(how="cancel"), "cancelled"),
        (Reassign(throttle_kib=1), "broker_config"),
        (LeaderElection(), "leader"),
        (AddPartitions(), "partitions"),
        (ConfigChange("segment.ms"), "topic_config"),
        (AgeCoordinators(), "topic_config"),
        (TopicRecreate(), "topic"),
        (LogDirMove(), "log_dir"),
        (VoterChange(), "voter"),
        (VoterChange("replace"), "voter"),
    ],
)
def test_an_acknowledgement_without_effect_confirms_nothing(cluster, tmp_path, fault, ignored):
    cluster.operations.ignores = {ignored}

    assert not perform(fault, cluster)

    checks = [c for each in history(tmp_path) if each.change.kind == ignored for c in each.checks]
    assert max(check.healthy_s for check in checks) >= change_checks.HEALTHY_BOUND_S
    assert cluster.operations.settings == {}


@pytest.mark.parametrize("fault", [LeaderElection(), Reassign(), AddPartitions()])
def test_an_operation_with_nothing_to_hold_ends_before_its_heal(cluster, fault):
    fault.inject(cluster, cluster.brokers[:1])

    assert cluster.fault_state[operation.RUN]._ended.result(timeout=10).observed


def test_a_move_that_was_never_in_progress_is_not_confirmed_as_cancelled(cluster):
    cluster.operations.throttles = False

    assert not Reassign(how="cancel").inject(cluster, cluster.brokers[:1]).observed
    Reassign(how="cancel").heal(cluster, cluster.brokers[:1])


def test_without_a_free_broker_the_replicas_are_removed_and_added_again(tmp_path):
    cluster = operated(tmp_path, brokers=3).leased(LEASE)

    assert perform(Reassign(), cluster)

    requested = [change.value for change in cluster.operations.applied]
    assert requested == [(2, 3), (2, 3), (1, 2, 3), (2, 3, 1)]


def test_the_guard_can_undo_a_throttled_move_while_it_is_held(cluster):
    fault = Reassign(throttle_kib=1, partitions=1)

    fault.inject(cluster, cluster.brokers[:1])
    (undo,) = RecordedGuard.armed
    cluster.operations.apply(undo)

    assert (cluster.operations.settings, replicas(cluster)[0]) == ({}, (1, 2, 3))
    fault.heal(cluster, cluster.brokers[:1])


def test_an_interrupted_operation_is_undone(cluster):
    stop = threading.Event()
    cluster.fault_state[HOST] = OperationHost(stop=stop)
    fault = Reassign(throttle_kib=1)
    fault.inject(cluster, cluster.brokers[:1])

    stop.set()
    evidence = fault.heal(cluster, cluster.brokers[:1])

    assert not evidence.observed
    assert (cluster.operations.settings, replicas(cluster)) == ({}, [(1, 2, 3), (2, 3, 1)])
    assert RecordedGuard.armed == []


def test_the_guard_takes_over_if_the_cluster_does_not_acknowledge_the_undo(cluster):
    fault = ConfigChange("segment.ms")
    fault.inject(cluster, cluster.brokers[:1])
    cluster.operations.errors = [ClusterBroken("timed out")] * 10_000

    assert not fault.heal(cluster, cluster.brokers[:1]).observed
    assert [change.value for (change,) in RecordedGuard.armed] == [None]


def test_a_request_is_retried_and_may_then_arrive_late(cluster, tmp_path):
    cluster.operations.errors = [ClusterBroken("timed out")]

    assert perform(ConfigChange("segment.ms"), cluster)

    changed, restored = history(tmp_path)
    assert (changed.may_arrive_late, restored.may_arrive_late) == (True, False)
    assert [restored.allows(value) for value in ("2000", None, "1")] == [True, True, False]


def test_a_rejected_request_is_not_retried(cluster, tmp_path):
    cluster.operations.errors = [UsageError("invalid")]

    assert not perform(AddPartitions(), cluster)
    assert [each.response for each in history(tmp_path)] == ["rejected"]


def test_a_setting_that_disappears_during_the_hold_is_recorded(cluster, tmp_path):
    fault = ConfigChange("segment.ms")
    fault.inject(cluster, cluster.brokers[:1])

    cluster.operations.settings.clear()
    fault.heal(cluster, cluster.brokers[:1])

    completed, lost = history(tmp_path)[0].checks
    assert (completed.reading.value, lost.reading.value) == ("2000", None)
    assert lost.healthy_s >= change_checks.HEALTHY_BOUND_S


def test_no_time_counts_as_healthy_while_a_fault_is_active(cluster, tmp_path):
    cluster.fault_state[HOST] = OperationHost(is_quiet=lambda: False)
    cluster.operations.ignores = {"partitions"}

    assert not perform(AddPartitions(), cluster)
    assert [check.healthy_s for check in history(tmp_path)[0].checks] == [0]


def test_lasting_changes_are_read_back_at_the_end_of_a_run(cluster, tmp_path):
    perform(LeaderElection(), cluster)

    change_checks.check_at_end(cluster.operations, timeout_s=1, stop=threading.Event())

    finals = {each.change.kind: each.checks[-1].is_final for each in history(tmp_path)}
    assert finals == {"replicas": True, "leader": False}


def test_a_broker_that_has_left_is_not_queried_for_its_settings(cluster):
    journal = cluster.operations.journal
    setting = Change(kind="broker_config", broker=4, name="num.io.threads", value=None)
    departure = Change(kind="broker", broker=4, value=())

    for change in (setting, departure):
        journal.responded(journal.requested("1", [change]), "acknowledged", attempts=1, error="")

    assert [each.change for each in journal.current()] == [departure]


def test_a_sampled_setting_resolves_to_itself():
    from harness.core.scenario import SCENARIOS

    resolved = ConfigChange().resolve(Random(1), SCENARIOS["mixed"]())

    assert resolved.name
    assert resolved.resolve(Random(2), SCENARIOS["mixed"]()) == resolved


@pytest.mark.parametrize("is_acknowledged", [True, False])
def test_a_recreated_topic_must_be_empty_unless_a_write_may_arrive_late(cluster, is_acknowledged):
    cluster.operations.fills = is_acknowledged

    assert perform(TopicRecreate(), cluster)

    first, deleted, second, last = (change.value for change in cluster.operations.applied)
    assert (deleted, last, second[1:]) == ((), (), (0,) * is_acknowledged)
    assert first[0] != second[0]


def test_a_recreated_topic_is_kept_until_the_other_fault_is_over(cluster):
    applied, when_asked = cluster.operations.applied, []

    def is_quiet():
        when_asked.append(len(applied))
        return when_asked.count(3) > 20

    cluster.fault_state[HOST] = OperationHost(is_quiet=is_quiet)

    assert perform(TopicRecreate(), cluster)
    assert when_asked.count(3) > 20


def test_a_replica_moves_to_a_directory_that_it_is_not_in(cluster):
    assert perform(LogDirMove(), cluster)

    moves = [(c.broker, c.value) for c in cluster.operations.applied if c.partition == 0]
    assert moves[0] == (1, "/disk-2")
    assert all(earlier != later for earlier, later in pairwise(moves))


def test_coordinators_that_reject_every_request_have_not_aged(cluster):
    cluster.operations.responses = {"OffsetCommit": 1}

    assert not perform(AgeCoordinators(), cluster)


@pytest.mark.parametrize(("whole_logs", "is_replaced"), [({1, 2}, True), ({1}, False)])
def test_a_voter_is_replaced_unless_it_has_the_last_whole_log(tmp_path, whole_logs, is_replaced):
    cluster = replace(operated(tmp_path), whole_logs=set(whole_logs)).leased(LEASE)

    assert perform(VoterChange("replace"), cluster)

    directories = {voter.node_id: voter.directory_id for voter in cluster.operations.quorum}
    assert (len(cluster.operations.quorum), directories.keys()) == (3, {1, 2, 3})
    assert sum(name.startswith("old-") for name in directories.values()) == 2
    assert (directories[1] != "old-1") is is_replaced


@pytest.mark.parametrize(
    ("fault", "flags", "message"),
    [
        ("config_change(min.insync.replicas,1)", {}, "can only raise"),
        ("config_change(min.insync.replicas)", {"min_isr": 3}, "can only raise"),
        ("config_change(min.insync.replicas)", {"available_within": "30s"}, "may stop writes"),
        ("voter_change", {"controllers": 1}, "three or more voters"),
        ("voter_change", {"feature": ["kraft.version=0"]}, "dynamic KRaft quorum"),
        ("voter_change", {"kafka": "3.8.1"}, "3.9 or later"),
        ("log_dir_move", {"kafka": "3.6.2"}, "3.7 or later"),
        ("topic_recreate", {"bootstrap": "localhost:9092"}, "built-in cluster"),
        ("reassign(internal=on)", {"bootstrap": "localhost:9092"}, "built-in cluster"),
        ("interrupted_restart(closing_logs,stop)", {}, "already being stopped"),
    ],
)
def test_what_cannot_be_done_or_verified_is_rejected_in_the_plan(fault, flags, message):
    with pytest.raises(UsageError, match=message):
        plan(scenario_of({"scenario": "mixed", "faults": fault, **flags}), 1)
