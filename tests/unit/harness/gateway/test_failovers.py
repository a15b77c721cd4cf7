"""Imitated failovers. At first, alias n leads partition n, 1 has the groups and 2 transactions."""

import pytest

from harness.gateway import failovers
from harness.gateway.node_ids import NodeIds
from harness.gateway.partitions import partitions
from tests.unit.harness.gateway.bench import (
    EPOCH,
    NODE,
    fetched,
    id_of,
    is_reset,
    only_partition,
    run,
    until,
    written,
)

NOT_LEADER, NOT_COORDINATOR = 6, 16
NEVER_MS = 600_000
STEPS = []


@pytest.fixture(autouse=True)
def _steps_by_hand(monkeypatch):
    """Time passes only in `next_step`."""
    monkeypatch.setattr(failovers.Failover, "_later", lambda _, __, step: STEPS.append(step))
    STEPS.clear()


def next_step():
    STEPS.pop(0)()


def run_aliased(test):
    """Await `test(bench, clients)`, with a client of each alias that knows the metadata."""

    async def connected(bench):
        bench.broker.topics = {"t": 3, "single": 1}
        clients = [await bench.client(alias) for alias in range(3)]
        for client in clients:
            await client.call("Metadata", 12)
        await test(bench, clients)

    run(connected, front="entrance", has_aliases=True)


def fail(bench, how, victim="0"):
    return bench.arm("failover", how=how, victim=victim, ms=NEVER_MS, topics=["t"])


async def state(client):
    """Return the listed aliases, the leader of each partition of `t`, and their epoch."""
    metadata = await client.call("Metadata", 12)
    own = [partition for topic, _, partition in partitions(metadata) if topic == "t"]
    (epoch,) = {partition["LeaderEpoch"] for partition in own}
    listed = [broker["NodeId"] // 1000 for broker in metadata["Brokers"]]
    return listed, [partition["LeaderId"] // 1000 for partition in own], epoch


async def write(client, *place, **batch):
    return only_partition(await client.call("Produce", 9, **written(*place, **batch)))


async def read(client, *place):
    return only_partition(await client.call("Fetch", 12, **fetched(*place)))


def test_a_new_topic_gets_only_as_many_replicas_as_there_are_real_brokers():
    async def test(bench, clients):
        topics = [{"Name": f"t{n}", "ReplicationFactor": n} for n in (-1, 1, 3, 4)]

        await clients[0].call("CreateTopics", 5, Topics=topics)

        sent = bench.broker.requests[-1].body["Topics"]
        assert [topic["ReplicationFactor"] for topic in sent] == [-1, 1, 1, 4]

    run_aliased(test)


def test_one_broker_appears_as_three_that_each_serve_their_own_roles():
    async def test(bench, clients):
        brokers = (await clients[0].call("Metadata", 12))["Brokers"]
        assert {broker["NodeId"]: broker["Port"] for broker in brokers} == {
            NODE + 1000 * alias: port for alias, port in enumerate(bench.ports)
        }
        assert await state(clients[0]) == ([0, 1, 2], [0, 1, 2], EPOCH)
        for key_type, alias in ((0, 1), (1, 2)):
            found = await clients[0].call("FindCoordinator", 3, Key="k", KeyType=key_type)
            assert found["Port"] == bench.ports[alias]

        assert [(await write(c, "t", 1))["ErrorCode"] for c in clients] == [6, 0, 6]
        assert [bool((await read(c, "t", 1))["Records"]) for c in clients] == [False, True, False]
        assert [(await c.call("Heartbeat", 4))["ErrorCode"] for c in clients] == [16, 0, 16]
        assert [(await c.call("EndTxn", 3))["ErrorCode"] for c in clients] == [16, 16, 0]
        assert bench.broker.appended == [("t", 1)]
        assert [request.api for request in bench.broker.requests].count("EndTxn") == 1

    run_aliased(test)


def test_in_an_outage_an_alias_is_unreachable_and_then_loses_its_roles():
    async def test(bench, clients):
        rule = fail(bench, "outage", "group")

        assert await is_reset(clients[1].reader)
        with pytest.raises(ConnectionResetError):
            await (await bench.client(1)).reader.read()
        assert await state(clients[0]) == ([0, 1, 2], [0, 1, 2], EPOCH)
        assert not rule.facts["is_elected"]

        next_step()

        assert await state(clients[0]) == ([0, 2], [0, 2, 2], EPOCH + 1)
        assert (await clients[2].call("Heartbeat", 4))["ErrorCode"] == 0
        assert (rule.facts["is_elected"], rule.hit_count) == (True, 1)

        bench.proxy.disarm("r")

        returned = await bench.client(1)
        assert await state(returned) == ([0, 1, 2], [0, 2, 2], EPOCH + 1)
        assert (await returned.call("Heartbeat", 4))["ErrorCode"] == NOT_COORDINATOR

    run_aliased(test)


def test_in_a_restart_an_alias_gives_its_roles_away_before_it_closes():
    async def test(bench, clients):
        rule = fail(bench, "restart")

        listed, leaders, epoch = await state(clients[0])
        assert (listed, leaders, epoch > EPOCH) == ([1, 2], [1, 1, 2], True)
        assert (await write(clients[0], "t", 0, 1))["ErrorCode"] == NOT_LEADER
        assert (await read(clients[0], "t", 0))["ErrorCode"] == NOT_LEADER
        assert (bench.broker.appended, rule.hit_count) == ([], 2)
        assert (await write(clients[1], "t", 0))["ErrorCode"] == 0

        next_step()

        assert await is_reset(clients[0].reader)
        assert (bench.broker.appended, rule.facts["dropped"]) == ([("t", 0)], [])

    run_aliased(test)


def test_the_broker_gets_its_real_epoch_and_fences_an_outdated_one():
    async def test(bench, clients):
        fail(bench, "restart")
        *_, epoch = await state(clients[1])

        async def at_broker(sent):
            await read(clients[1], "t", 0, sent)
            return only_partition(bench.broker.requests[-1].body)["CurrentLeaderEpoch"]

        assert (await at_broker(epoch), await at_broker(-1)) == (EPOCH, -1)
        for outdated in range(epoch):
            assert await at_broker(outdated) in (-2, *range(EPOCH))

    run_aliased(test)


def test_while_roles_move_only_the_current_leader_appends():
    async def test(bench, clients):
        fail(bench, "moves")
        leaders, epochs = [], []
        for _ in range(12):
            _, (leader, *_), epoch = await state(clients[0])
            codes = [(await write(client))["ErrorCode"] for client in clients]
            assert codes == [0 if alias == leader else NOT_LEADER for alias in range(3)]
            leaders.append(leader)
            epochs.append(epoch)
            next_step()

        assert (len(set(leaders)) > 1, sorted(set(epochs))) == (True, epochs)
        assert len(bench.broker.appended) == 12

    run_aliased(test)


def test_the_leader_that_the_program_writes_to_is_the_victim():
    async def test(bench, clients):
        await write(clients[2], "t", 2)

        fail(bench, "outage", "leader")

        assert await is_reset(clients[2].reader)

    run_aliased(test)


@pytest.mark.parametrize("topic", ["t", id_of("t")], ids=["name", "id"])
def test_a_deposed_leader_drops_and_journals_writes_that_await_no_follower(topic):
    version = 9 if topic == "t" else 13

    async def test(bench, clients):
        await write(clients[0])
        rule = fail(bench, "deposed")

        response = await clients[0].call("Produce", version, **written(topic, 0, 1, records=4))
        clients[0].send("Produce", version, **written(topic, 0, 0, records=2))
        await state(clients[0])

        result = only_partition(response)
        assert (result["Index"], result["ErrorCode"], result["BaseOffset"]) == (0, 0, 1)
        assert bench.broker.appended == [("t", 0)]
        assert [
            (each["topic"], each["partition"], each["offset"], each["records"])
            for each in rule.facts["dropped"]
        ] == [("t", 0, 1, 4), ("t", 0, 5, 2)]
        assert (await write(clients[1], "t", 1, 1))["ErrorCode"] == 0
        assert bench.broker.appended == [("t", 0), ("t", 1)]

        # The writes are lost only if another leader takes over, however early the heal comes.
        bench.proxy.disarm("r")

        assert ((await state(clients[0]))[1], rule.facts["is_elected"]) == ([1, 1, 2], True)
        assert (await write(clients[0], "t", 0, 1))["ErrorCode"] == NOT_LEADER

    run_aliased(test)


@pytest.mark.parametrize("acks", [0, 1])
def test_a_deposed_leader_drops_nothing_of_a_partition_with_one_replica(acks):
    async def test(bench, clients):
        rule = fail(bench, "deposed")

        clients[0].send("Produce", 9, **written("single", 0, acks))
        await until(lambda: bench.broker.requests[-1].api == "Produce")

        assert (bench.broker.appended, rule.facts["dropped"]) == ([("single", 0)], [])
        assert rule.facts["unreplicated"]

    run_aliased(test)


def test_a_deposed_leader_drops_no_write_that_the_journal_would_lack(monkeypatch):
    monkeypatch.setattr("harness.gateway.aliases.MAX_JOURNAL", 1)

    async def test(bench, clients):
        rule = fail(bench, "deposed")

        for _ in range(2):
            await write(clients[0], "t", 0, 1)

        assert (len(rule.facts["dropped"]), bench.broker.appended) == (1, [("t", 0)])

    run_aliased(test)


@pytest.mark.parametrize("topic", ["t", "single"])
def test_a_deposed_leader_never_acknowledges_a_write_with_acks_all(topic):
    async def test(bench, clients):
        rule = fail(bench, "deposed")

        request = clients[0].send("Produce", 9, **written(topic))
        await until(lambda: len(rule.pending) == 2)
        next_step()
        assert (await state(clients[1]))[1] == [1, 1, 2]
        assert clients[0].reader._buffer == b""
        bench.proxy.disarm("r")

        assert only_partition(await clients[0].receive(request))["ErrorCode"] == NOT_LEADER
        assert (bench.broker.appended, rule.facts["dropped"]) == ([], [])
        assert rule.facts["writes"] == 1

    run_aliased(test)


def test_an_entrance_without_aliases_has_no_failover():
    async def test(bench):
        with pytest.raises(ValueError, match="no aliases"):
            fail(bench, "outage")

    run(test, front="entrance")


@pytest.mark.parametrize("brokers", [(1, 2), (1, 1001, 2001), (100_000_000,), (2**31 - 1, 999)])
def test_every_alias_has_an_id_of_its_own_that_fits_the_protocol(brokers):
    ids = NodeIds(brokers)
    # The last one joins later, with the id that an alias already has.
    routes = [(node, alias) for node in brokers for alias in range(3)]
    routes.append((ids.id_of(brokers[0], 1), 0))

    shown = [ids.id_of(*route) for route in routes]

    assert [ids.route_of(each) for each in shown] == routes
    assert all(0 <= each < 2**31 for each in shown)
    assert [ids.id_of(node, 0) for node in brokers] == list(brokers)


def test_an_alias_acquires_records_only_while_it_leads():
    async def share_fetch(bench, client, epoch, *named):
        topics = [{"TopicId": id_of("t"), "Partitions": [{"PartitionIndex": n} for n in named]}]
        member = {"GroupId": "g", "MemberId": "A" * 22, "ShareSessionEpoch": epoch}
        response = await client.call("ShareFetch", 1, Topics=topics, **member)
        sent = bench.broker.requests[-1].body
        return (
            sorted(index for _, index, _ in partitions(sent)),
            sorted(n for topic in sent["ForgottenTopicsData"] for n in topic["Partitions"]),
            {index: each["ErrorCode"] for _, index, each in partitions(response)},
        )

    async def test(bench, clients):
        aliases = bench.proxy._aliases
        assert await share_fetch(bench, clients[0], 0, 0, 1) == ([0], [], {1: NOT_LEADER})
        # The session has both partitions, although later requests name neither.
        aliases.shifts["t", 0], aliases.shifts["t", 1] = 1, 2
        assert await share_fetch(bench, clients[0], 1) == ([1], [0], {0: NOT_LEADER})
        aliases.shifts["t", 0] = 0
        assert await share_fetch(bench, clients[0], 2) == ([0, 1], [], {})

    run_aliased(test)
