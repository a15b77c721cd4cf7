"""The faults of pods, each with the cases in which it must not be confirmed."""

from concurrent.futures import Executor, Future

import pytest

from faults.pods.node_drain import NodeDrain
from faults.pods.pod_delete import PodDelete, PodEvict
from faults.pods.strimzi import StrimziCaRenewal, StrimziRoll, StrimziUpgrade
from faults.pods.volume_loss import VolumeLoss
from harness.core.deployment.pods import KILLED_AFTER_GRACE
from harness.core.errors import ClusterBroken, NotInjected
from harness.operations.operation import OperationHost, OperationRun
from tests.unit.fake_cluster import FakeCluster
from tests.unit.fake_pods import FakePods, cluster_of

pytestmark = pytest.mark.usefixtures("instant_time")
each_fault = pytest.mark.parametrize("fault", [PodDelete(), PodEvict(), NodeDrain(), VolumeLoss()])


def tried(fault, pods, count=1, **quorum):
    cluster = cluster_of(pods, **quorum)
    victims = cluster.brokers[:count]
    return fault.inject(cluster, victims), fault.heal(cluster, victims)


@each_fault
def test_a_replaced_pod_confirms_both_phases(fault):
    injected, healed = tried(fault, pods := FakePods())

    assert (injected.observed, injected.details["exit_status"]) == (True, {1: 143})
    assert (healed.observed, pods.deleted, pods.cordoned) == (True, {"1"}, set())


@each_fault
def test_a_pod_that_keeps_running_is_no_fault(fault):
    assert not tried(fault, FakePods(ignores_deletions=True))[0].observed


@each_fault
def test_a_pod_that_never_becomes_ready_is_not_healed(fault):
    healed = tried(fault, FakePods(replaces=False))[1]

    assert (healed.observed, healed.details) == (False, {"new_pod": {1: "not ready"}})


def test_a_cluster_without_pods_is_rejected():
    cluster = FakeCluster()

    with pytest.raises(ClusterBroken, match="do not run on Kubernetes"):
        PodDelete().inject(cluster, cluster.brokers[:1])


def test_a_shutdown_that_ends_in_a_kill_is_recorded():
    assert tried(PodDelete(), FakePods(status=137))[0].details[KILLED_AFTER_GRACE] == [1]
    assert KILLED_AFTER_GRACE not in tried(PodDelete(), FakePods())[0].details


@pytest.mark.parametrize("fault", [PodEvict(), NodeDrain()])
def test_an_eviction_that_the_budget_refuses_is_skipped(fault):
    with pytest.raises(NotInjected, match="disruption budget"):
        tried(fault, pods := FakePods(budget=0))

    assert pods.cordoned == set()
    assert not tried(fault, FakePods(budget=1), count=2)[0].observed


def test_a_drain_evicts_the_other_pods_of_the_node():
    injected, _ = tried(NodeDrain(), pods := FakePods(hosts={1: "a", 2: "a", 3: "c"}))

    assert (injected.observed, pods.deleted) == (True, {"1", "2"})


def test_a_volume_is_lost_only_once_its_claim_is_gone():
    lost, kept = (tried(VolumeLoss(), FakePods(keeps_volumes=it))[0] for it in (False, True))

    assert lost.details["cut"] == {1: {"orders-0": {"end_after": 0}}}
    assert (kept.observed, kept.details["cut"]) == (False, {})


@pytest.mark.parametrize("how", [{"count": 2}, {"is_static": False}, {"voters": (1,)}])
def test_the_quorum_keeps_its_metadata(how):
    with pytest.raises(NotInjected, match=r"voter"):
        tried(VolumeLoss(), pods := FakePods(), **how)

    assert pods.deleted == set()


class Operator:
    """Deletes the pods if it works, and reports its work as complete in any case."""

    def __init__(self, pods, *, works, is_complete=True):
        self.pods, self.works, self.is_complete, self.is_withdrawn = pods, works, is_complete, False

    def roll(self, *_):
        self.pods.deleted |= {"1", "2", "3"} if self.works else set()
        return lambda: self.is_complete

    renew_ca = upgrade = roll

    def withdraw(self, pods=None):
        self.is_withdrawn = pods is None


class SameThread(Executor):
    """The test's clock does not wait for other threads."""

    def submit(self, function, *arguments):
        future = Future()
        future.set_result(function(*arguments))
        return future


def performed(operation, monkeypatch, **how):
    pods = FakePods(replaces=how.pop("replaces", True))
    pods.operator, results = Operator(pods, **how), []
    cluster = cluster_of(pods)
    monkeypatch.setattr("faults.pods.strimzi.nodes_to_roll", lambda _, victims: victims)
    monkeypatch.setattr("faults.pods.strimzi.ThreadPoolExecutor", lambda *_: SameThread())
    run = OperationRun(cluster=cluster, victims=cluster.brokers, host=OperationHost())
    monkeypatch.setattr(OperationRun, "finished", lambda _, **result: results.append(result))
    try:
        operation.perform(run)
    finally:
        assert pods.operator.is_withdrawn
    return results[0]


@pytest.mark.parametrize("work", [StrimziRoll(), StrimziCaRenewal(), StrimziUpgrade("4.3.1")])
def test_the_operators_work_is_confirmed_by_its_restarts(work, monkeypatch):
    assert performed(work, monkeypatch, works=True) == {"observed": True, "restarted": [1, 2, 3]}
    assert not performed(work, monkeypatch, works=False)["observed"]
    assert not performed(work, monkeypatch, works=True, replaces=False)["observed"]


def test_an_operator_that_does_nothing_ends_the_operation(monkeypatch):
    with pytest.raises(ClusterBroken, match="no progress"):
        performed(StrimziRoll(), monkeypatch, works=False, is_complete=False)
