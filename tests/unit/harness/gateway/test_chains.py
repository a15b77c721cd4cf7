"""Chains of faults, and the failovers that only they and `client_outage` have."""

import pytest

from faults.support.broker_errors import broker_errors
from faults.support.chain_links import links_of
from harness.gateway import chain
from harness.gateway.partitions import partitions
from tests.unit.harness.gateway.bench import frame, is_reset, parsed, until
from tests.unit.harness.gateway.test_failovers import NOT_LEADER, read, run_aliased, state, write

LEADERLESS = 5


@pytest.fixture(autouse=True)
def _no_gap(monkeypatch):
    monkeypatch.setattr(chain, "_GAP_S", 0)


def arm(bench, text):
    cells = [error.cell() for error in broker_errors() if error.kind == "retriable"]
    return bench.arm("chain", links=[link.in_gateway(1) for link in links_of(text)], cells=cells)


async def metadata_as(bench, client_id):
    """Return whether a new connection of that client gets a response."""
    client = await bench.client()
    client.writer.write(data := frame("Metadata", 12, 1, client_id))
    try:
        await client.receive(parsed(data))
    except (OSError, EOFError):
        return False
    return True


def test_an_aimed_link_counts_only_the_requests_of_the_client_that_met_the_last_one():
    async def test(bench, _):
        rule = arm(bench, "drop drop@2")

        answered = [await metadata_as(bench, client) for client in "abbaaa"]

        assert answered == [False, True, True, True, False, True]
        assert [(e["client_id"], len(e["hits"])) for e in rule.facts["links"]] == [("a", 1)] * 2

    run_aliased(test)


def test_a_link_that_lasts_spares_other_clients_and_ends_with_its_chain():
    async def test(bench, _):
        rule = arm(bench, "refuse:600 drop")

        during = [await metadata_as(bench, client) for client in "aab"]
        rule.stop()

        assert during == [False, False, True]
        assert await metadata_as(bench, "a")
        assert len(rule.facts["links"]) == 1

    run_aliased(test)


def test_an_error_link_returns_one_error():
    async def test(bench, clients):
        arm(bench, "error")

        codes = [(await write(clients[0], "t", 0))["ErrorCode"] for _ in range(3)]

        assert list(map(bool, codes)) == [True, False, False]

    run_aliased(test)


def test_a_move_takes_the_roles_of_the_alias_that_the_request_has_reached():
    async def test(bench, clients):
        arm(bench, "move")

        refused = await write(clients[1], "t", 1)

        _, leaders, _ = await state(clients[0])
        assert (refused["ErrorCode"], bench.broker.appended) == (NOT_LEADER, [])
        assert (leaders[0], leaders[1] != 1, leaders[2]) == (0, True, 2)

    run_aliased(test)


def test_a_blackout_closes_every_alias_until_it_ends():
    async def test(bench, clients):
        rule = arm(bench, "blackout:0.2")
        clients[0].send("Metadata", 12)

        assert [await is_reset(client.reader) for client in clients] == [True] * 3
        await until(lambda: "ended_ns" in rule.facts["links"][0])
        assert await metadata_as(bench, "a")

    run_aliased(test)


def test_an_offline_partition_has_no_leader_and_the_others_work():
    async def test(bench, clients):
        *_, epoch = await state(clients[0])
        rule = bench.arm("failover", how="offline", victim="1")

        metadata = await clients[0].call("Metadata", 12)
        codes = [
            (await call(clients[n], "t", n))["ErrorCode"] for call in (write, read) for n in (0, 1)
        ]
        rule.stop()

        shown = [
            (p["ErrorCode"], p["LeaderId"] < 0) for t, _, p in partitions(metadata) if t == "t"
        ]
        assert shown == [(0, False), (LEADERLESS, True), (0, False)]
        assert (codes, bench.broker.appended) == ([0, NOT_LEADER] * 2, [("t", 0)])
        _, leaders, last_epoch = await state(clients[0])
        assert (leaders, last_epoch > epoch + 1) == ([0, 1, 2], True)

    run_aliased(test)
