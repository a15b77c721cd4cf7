"""A search's waits end about a minute after the last fault."""

from dataclasses import replace

import pytest

from faults.broker_kill import BrokerKill
from faults.operations.rolling_restart import RollingRestart
from harness.core.changes import Change
from harness.core.cluster import Lease
from harness.core.errors import ClusterBroken, WaitTimeout
from harness.core.support.patience import Patience
from harness.journals.run_dir import Journal
from harness.operations.change_checks import HEALTHY_BOUND_S
from harness.operations.operation import OperationRun
from harness.run.injector import Header, Injector
from harness.run.operation_hosting import OperationHosting
from tests.scenarios import scenario_of
from tests.unit.fake_operations import operated
from tests.unit.faults.test_faults import Unstartable

LIMIT_S = scenario_of({"scenario": "search"}).wait_limit_s
START_S = 1000.0
"""Where the clock of `instant_time` starts."""
LEASE = Lease(fault_id="1", hold_s=0, limit_s=30, wait_limit_s=LIMIT_S)
CHANGE = Change(kind="partitions", topic="orders", value=(5,))


def test_the_limit_starts_again_with_each_fault():
    now_s = 0
    patience = Patience(limit_s=60, is_quiet=lambda: now_s != 50, clock=lambda: now_s)

    for now_s in range(200):  # noqa: B007 (the lambdas read it)
        if patience.is_over():
            break

    assert now_s == 110


@pytest.fixture
def hosting(tmp_path):
    journal = Journal(tmp_path / "faults.jsonl")
    cluster = operated(tmp_path, brokers=3)
    injector = Injector(cluster=cluster, journal=journal, wait_limit_s=LIMIT_S)
    injector.host_of = OperationHosting(injector=injector, seed=1)
    yield injector.host_of
    journal.close()


def header():
    return Header(fault_id="1", fault=RollingRestart(), target="all", at_s=0, hold_s=0)


@pytest.mark.parametrize("stuck", ["after a restart", "before a restart"])
def test_a_rolling_restart_gives_up_on_an_isr_that_stays_small(hosting, instant_time, stuck):
    injector = hosting.injector
    states = injector.cluster.operations.states
    states["orders", 0] = replace(states["orders", 0], isr=(1,))
    hosting.admits = lambda *_: stuck == "after a restart"

    evidence = injector.heal(injector.inject(header(), injector.cluster.brokers))

    assert not evidence.observed
    assert "Waited 60 s with no fault active" in evidence.details["error"]
    assert 60 <= instant_time[0] - START_S < 70


def operation_run(hosting):
    return OperationRun(hosting.injector.cluster.leased(LEASE), (), hosting(header()))


def test_a_request_without_a_response_is_given_up(hosting, instant_time):
    hosting.injector.cluster.operations.errors = [ClusterBroken("no response")] * 1000

    assert not operation_run(hosting).request([CHANGE])
    assert 60 <= instant_time[0] - START_S < 70


@pytest.mark.parametrize("is_healthy", [True, False])
def test_a_check_ends_soon_and_is_still_conclusive(hosting, instant_time, monkeypatch, is_healthy):
    client, run = hosting.injector.cluster.operations, operation_run(hosting)
    client.ignores.add("partitions")
    monkeypatch.setattr(client, "is_replicated", lambda: is_healthy)
    assert run.request([CHANGE])

    assert not run.await_completion([CHANGE])

    (requested,) = client.journal.current()
    assert (requested.checks[-1].healthy_s >= HEALTHY_BOUND_S) is is_healthy
    assert 60 <= instant_time[0] - START_S < 80


def test_only_a_broker_that_cannot_start_ends_the_wait_for_a_restart_early(instant_time):
    cluster = Unstartable()
    leased, victims = cluster.leased(LEASE), cluster.brokers[:1]
    BrokerKill().inject(leased, victims)
    with pytest.raises(WaitTimeout, match="Waited 180 s"):
        BrokerKill().heal(leased, victims)
    instant_time[0] = START_S
    cluster.statuses = (1,)

    assert BrokerKill().heal(leased, victims).details["cannot_start"] == [1]
    assert 60 <= instant_time[0] - START_S < 70
