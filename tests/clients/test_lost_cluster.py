"""A run on --bootstrap ends with exit code 4 and one sentence if its cluster is lost."""

from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from harness.cluster import outside_cluster, pool
from harness.core.errors import ClusterBroken
from harness.core.support.progress import Progress
from harness.core.wait import wait_until
from harness.run import outside_watch
from harness.run.scenario_run import ScenarioRun
from tests.clients.mock_service import LikeEventHubs
from tests.clients.outside_runs import join, said, start, topics_of
from tests.scenarios import scenario_of

__all__ = ["join", "said", "start"]

OWN_COMMAND = {"faults": "own_command(./break.sh, ./heal.sh, ./look.sh)"}


@pytest.fixture
def watch(join, said, monkeypatch):
    """Return the poll of a run's watch, and the run's context."""
    monkeypatch.setattr(outside_watch, "_WARN_S", 0)
    monkeypatch.setattr(outside_watch, "_GIVE_UP_S", 0.5)

    def watch(service, *, is_prefixed=True, **flags):
        cluster = join(service, is_prefixed=is_prefixed)
        cluster.create_topic(topics_of()[0])
        flags = {"bootstrap": service.access.bootstrap, **(flags or {"scenario": "undisturbed"})}
        context = SimpleNamespace(
            cluster=cluster,
            topics=("orders",),
            seed=1,
            progress=Progress(say=said.append),
            give_up=Mock(),
            clients=[Mock(is_running=True)],
        )
        watcher = outside_watch.outside_watcher(ScenarioRun(scenario_of(flags)), context)
        return watcher._repeat, context

    return watch


def cause_of(poll, context):
    wait_until(lambda: poll() or context.give_up.called, timeout_s=60, what="the run to give up")
    (cause,) = context.give_up.call_args.args
    return cause


@pytest.mark.parametrize("is_prefixed", [True, False])
def test_a_lost_broker_ends_the_run_and_its_clients(is_prefixed, start, watch, said, monkeypatch):
    service = start()
    poll, context = watch(service, is_prefixed=is_prefixed)
    poll()
    assert not context.clients[0].kill.called
    monkeypatch.setattr(outside_watch, "_REQUEST_S", 0.2)
    monkeypatch.setattr(outside_cluster, "_LISTINGS", 1)

    service.close()

    cause = cause_of(poll, context)
    assert cause.exit_code == 4
    assert str(cause).startswith(f"No broker at {service.access.bootstrap} responds, and no fault")
    assert context.clients[0].kill.called
    pool.remove(context.cluster, said.append)
    assert said[-1].endswith(f"Use `kafka-chaos clean --bootstrap {service.access.bootstrap}`.")


def test_a_partition_without_a_leader_ends_a_programs_run_only_if_it_lasts(start, watch, said):
    service = start()
    poll, context = watch(service)

    for service.leader in (-1, 1):
        poll()
    assert said[-1] == "The cluster works again."
    assert not context.give_up.called

    service.leader = -1
    assert "A partition of orders has no leader" in str(cause_of(poll, context))


def test_an_outage_that_the_verdict_covers_does_not_end_a_run(start, watch, monkeypatch):
    monkeypatch.setattr(outside_watch, "_GIVE_UP_S", 0)
    leaderless, stopped = start(), start()
    watches = [watch(leaderless, is_prefixed=False), watch(stopped, **OWN_COMMAND)]
    leaderless.leader = -1
    stopped.close()

    for poll, context in watches:
        poll()
        assert not context.give_up.called


def test_a_run_may_not_outlast_the_retention_that_a_service_imposes(start, watch):
    service = start(LikeEventHubs)
    service.retention_ms = 3_600_000
    with pytest.raises(ClusterBroken, match="only 3,600 s"):
        watch(service, scenario="undisturbed", duration="2h")

    poll, context = watch(service, scenario="undisturbed", duration="10m")
    poll()
    assert not context.give_up.called
    context.cluster.retention_s = 0
    assert "too short for this run" in str(cause_of(poll, context))
