"""`app_reset` and `app_failover` against a real entrance."""

import asyncio
import threading
from collections import Counter
from types import SimpleNamespace

import pytest

from faults import app_reset
from faults.app_failover import AppFailover
from faults.app_reset import AppReset
from harness.core.app.model import APP
from harness.core.errors import NotInjected
from harness.gateway import failovers
from tests.unit.harness.gateway.bench import is_reset, run, written


@pytest.fixture(autouse=True)
def _short_waits(monkeypatch):
    monkeypatch.setattr(failovers, "_SESSION_S", 0.01)
    monkeypatch.setattr(failovers, "_SHUTDOWN_S", 0)


def cluster_of(entrance):
    spec = SimpleNamespace(output_topics=("t",))
    app = SimpleNamespace(spec=spec, stop=threading.Event(), tally=Counter())
    return SimpleNamespace(entrance=entrance, fault_state={APP: app})


async def connected(bench, *aliases):
    clients = [await bench.client(alias) for alias in aliases]
    for client in clients:
        await client.call("Metadata", 12)
    return clients


def run_aliased(test):
    run(lambda bench: test(bench, cluster_of(bench)), front="entrance", has_aliases=True)


def test_each_reset_takes_the_connections_to_another_broker():
    async def test(bench, cluster):
        first, second, other = await connected(bench, 0, 0, 2)

        evidence = await asyncio.to_thread(AppReset().inject, cluster, ())

        assert (evidence.observed, evidence.details) == (True, {"closed_sockets": 2})
        assert await is_reset(first.reader)
        assert await is_reset(second.reader)
        await other.call("Metadata", 12)
        (again,) = await connected(bench, 0)

        await asyncio.to_thread(AppReset().inject, cluster, ())

        assert await is_reset(other.reader)
        await again.call("Metadata", 12)

    run_aliased(test)


def test_a_program_without_a_connection_does_not_confirm_a_reset(monkeypatch):
    monkeypatch.setattr(app_reset, "_CONNECTED_S", 0.1)

    async def test(_bench, cluster):
        assert not (await asyncio.to_thread(AppReset().inject, cluster, ())).observed

    run_aliased(test)


@pytest.mark.parametrize("how", ["outage", "deposed"])
@pytest.mark.parametrize("is_used", [True, False])
def test_a_failover_is_confirmed_only_if_the_program_used_that_broker(how, is_used):
    async def test(bench, cluster):
        alias, failover = (1 if is_used else 0), AppFailover(how, "group")
        (client,) = await connected(bench, alias)

        assert (await asyncio.to_thread(failover.inject, cluster, ())).observed
        if how == "deposed":
            await client.call("Produce", 9, **written("t", alias, acks=1, records=3))
        evidence = await asyncio.to_thread(failover.heal, cluster, ())

        assert evidence.observed == is_used
        dropped = [batch["records"] for batch in evidence.details.get("dropped", ())]
        assert dropped == ([3] if is_used and how == "deposed" else [])

    run_aliased(test)


def test_a_failover_without_an_election_is_not_confirmed(monkeypatch):
    monkeypatch.setattr(failovers, "_SESSION_S", 600)
    monkeypatch.setattr("faults.app_failover._ELECTION_S", 0.05)

    async def test(bench, cluster):
        failover = AppFailover("outage", "group")
        await connected(bench, 1)
        await asyncio.to_thread(failover.inject, cluster, ())

        assert not (await asyncio.to_thread(failover.heal, cluster, ())).observed

    run_aliased(test)


@pytest.mark.parametrize("fault", [AppReset(), AppFailover()])
def test_neither_is_injected_without_the_gateway(fault):
    with pytest.raises(NotInjected, match="needs a run with --app"):
        fault.inject(cluster_of(None), ())
