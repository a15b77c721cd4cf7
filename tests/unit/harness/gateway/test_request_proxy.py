"""The rules for requests, in the agent's proxy and in an entrance of the gateway."""

import asyncio
import socket
import ssl
from contextlib import suppress
from random import Random

import pytest

from harness.gateway.framing import Framer, parse_request
from harness.gateway.rules import Rule, Settings
from harness.provision.message_definitions import codec
from tests.unit.harness.gateway.bench import (
    END_TXN,
    LOOPBACK,
    PRODUCE,
    frame,
    is_reset,
    only_partition,
    parsed,
    responses,
    run,
    until,
    written,
)


@pytest.fixture(params=["agent", "entrance"])
def front(request):
    return request.param


def request(key, number, client="app", records=b""):
    data = [{"Name": "t", "PartitionData": [{"Records": records}]}]
    return frame(key, 1, number, client, Acks=-1, TopicData=data)


def stream_and_splits(seed):
    random = Random(seed)
    sizes = [random.choice((0, 3, 300, 70_000)) for _ in range(random.randrange(8))]
    frames = [request(PRODUCE, n, records=random.randbytes(size)) for n, size in enumerate(sizes)]
    tail = random.choice((b"", b"\0\0", bytes(4), b"\x16\x03\x01\x02", random.randbytes(500)))
    data = b"".join(frames) + tail + random.randbytes(random.choice((0, 9)))
    splits, start = [], 0
    while start < len(data):
        splits.append(data[start : (start := start + random.choice((1, 2, 5, 13, 4000)))])
    return frames, data, splits


@pytest.mark.parametrize("seed", range(20))
@pytest.mark.parametrize("has_rule", [False, True])
def test_any_stream_passes_unchanged_however_it_is_split(seed, has_rule):
    _, data, splits = stream_and_splits(seed)
    # A frame is forwarded once it is complete.
    complete = 0
    while complete + 4 <= len(data):
        size = int.from_bytes(data[complete : complete + 4])
        if size > 1 << 28:
            complete = len(data)
        elif complete + 4 + size <= len(data):
            complete += 4 + size
        else:
            break

    async def test(bench):
        if has_rule:
            bench.arm("hold", api_key=END_TXN)
        reader, writer = await bench.connect()
        for part in splits:
            writer.write(part)
            await asyncio.sleep(0)
        writer.write_eof()
        assert await reader.read() == data[:complete]

    run(test, "echo")


@pytest.mark.parametrize("seed", range(20))
def test_every_header_is_found_however_the_stream_is_split(seed):
    frames, _, splits = stream_and_splits(seed)
    framer = Framer()

    found = [bytes(each) for part in splits for each in framer.feed(part)][: len(frames)]

    assert found == [each[4:] for each in frames]
    requests = [parse_request(each, codec()) for each in found]
    assert [(r.api_key, r.correlation_id, r.client_id) for r in requests] == [
        (PRODUCE, n, "app") for n in range(len(frames))
    ]


def test_a_broker_that_reads_nothing_stops_the_proxy_from_reading(front):
    async def test(bench):
        await bench.connect(request(PRODUCE, 1, records=bytes(1 << 16)) * 512)
        await until(lambda: bench.proxy.shared.connections)
        (connection,) = bench.proxy.shared.connections
        await until(lambda: not connection.sender.transport.is_reading())
        assert connection.broker.transport.get_write_buffer_size() < 1 << 20

    run(test, "deaf", front)


@pytest.mark.parametrize("release", ["until", "delay", "heal"])
def test_a_held_request_is_delivered_later_and_answered(front, release):
    async def test(bench):
        rule = bench.arm(
            "hold",
            api_key=END_TXN,
            limit=1,
            ms=1 if release == "delay" else 600_000,
            until_key=PRODUCE if release == "until" else None,
        )
        reader, _ = await bench.connect(request(END_TXN, 1), request(PRODUCE, 99))
        assert await is_reset(reader)
        reader, _ = await bench.connect(request(END_TXN, 2), request(PRODUCE, 3))
        assert await responses(reader, 2) == [2, 3]
        if release == "heal":
            assert bench.seen == [2, 3]
            bench.proxy.disarm("r")
        await until(lambda: not rule.unanswered)
        assert (sorted(bench.seen) == [1, 2, 3]) if release == "delay" else bench.seen == [2, 3, 1]
        assert {"retried_ns", "delivered_ns", "answered_ns"} <= rule.hits[0].keys()

    run(test, front=front)


def test_a_dropped_response_follows_a_performed_request(front):
    async def test(bench):
        rule = bench.arm("drop", api_key=PRODUCE)
        reader, _ = await bench.connect(request(PRODUCE, 1))
        assert await is_reset(reader)
        assert bench.seen == [1]
        assert "reconnected_ns" not in rule.hits[0]

    run(test, front=front)


@pytest.mark.parametrize("effect", ["hold", "drop", "delay"])
@pytest.mark.parametrize("ending", ["close", "reset"])
def test_a_request_whose_connection_ends_before_the_hit_is_not_counted(front, effect, ending):
    async def test(bench):
        rule = bench.arm(effect, api_key=PRODUCE, limit=1)
        # A request is held as soon as it is complete; the other effects await its response.
        bench.broker.mode, first = "mute", request(PRODUCE, 1, records=bytes(5000))
        _, writer = await bench.connect(first[:-1] if effect == "hold" else first)
        await until(lambda: bench.proxy.shared.connections if effect == "hold" else bench.seen)
        if ending == "close":
            writer.close()
        else:
            next(iter(bench.proxy.shared.connections)).reset()
        await until(lambda: not bench.proxy.shared.connections)
        bench.broker.mode = "kafka"

        await bench.connect(request(PRODUCE, 2))
        await until(lambda: rule.hits)
        await bench.connect(request(PRODUCE, 3))
        await until(lambda: 3 in bench.seen)

        assert [hit["correlation_id"] for hit in rule.hits] == [2]
        bench.proxy.disarm("r")

    run(test, front=front)


def test_a_connection_is_listed_before_its_first_request_is_handled(front):
    async def test(bench):
        rule = bench.arm("drop", api_key=PRODUCE)
        with socket.create_connection((LOOPBACK, bench.ports[0])) as sender:
            sender.sendall(request(PRODUCE, 1))
            await until(lambda: rule.matched, poll_s=0)
            assert len(bench.proxy.shared.connections) == 1

    run(test, front=front)


def test_a_delayed_response_keeps_its_place(front):
    async def test(bench):
        rule = bench.arm("delay", api_key=END_TXN, ms=600_000)
        reader, _ = await bench.connect(*(request(k, n) for n, k in enumerate((0, END_TXN, 0))))
        await until(lambda: rule.pending and len(bench.seen) == 3)
        assert (await responses(reader), reader._buffer) == ([0], b"")
        bench.proxy.disarm("r")
        assert await responses(reader, 2) == [1, 2]

    run(test, front=front)


@pytest.mark.parametrize("effect", ["hold", "drop", "delay", "reset"])
def test_observers_are_never_hit(front, effect):
    async def test(bench):
        reader, writer = await bench.connect(request(PRODUCE, 1, "kafka-chaos"))
        await responses(reader)
        rule = bench.arm(effect)
        writer.write(request(PRODUCE, 2, "kafka-chaos"))
        assert await responses(reader) == [2]
        assert not rule.hits

    run(test, front=front)


def test_a_reset_is_followed_by_a_reconnection(front):
    async def test(bench):
        reader, _ = await bench.connect(request(PRODUCE, 1))
        await responses(reader)
        rule = bench.arm("reset")
        assert await is_reset(reader)
        reader, _ = await bench.connect(request(PRODUCE, 2))
        assert await responses(reader) == [2]
        assert ["reconnected_ns" in hit for hit in rule.hits] == [True]

    run(test, front=front)


def test_close_for_the_program_spares_the_clients_of_the_run(front):
    async def test(bench):
        program, _ = await bench.connect(request(PRODUCE, 1))
        own, _ = await bench.connect(request(PRODUCE, 2, "kafka-chaos-1"))
        for reader in (program, own):
            await responses(reader)

        rule = bench.arm("close", of_program=True)

        assert await program.read() == b""
        new, _ = await bench.connect(request(PRODUCE, 3))
        assert await new.read() == b""
        new_own, _ = await bench.connect(request(PRODUCE, 4, "kafka-chaos-1"))
        assert await responses(new_own) == [4]
        assert [hit["client_id"] for hit in rule.hits] == ["app", "app"]

    run(test, front=front)


def test_close_ends_established_and_new_connections_with_a_fin_but_spares_observers(front):
    async def test(bench):
        established, _ = await bench.connect(request(PRODUCE, 1))
        await responses(established)
        rule = bench.arm("close")
        assert await established.read() == b""
        new, _ = await bench.connect(request(PRODUCE, 2))
        assert await new.read() == b""
        observer, _ = await bench.connect(request(PRODUCE, 3, "kafka-chaos"))
        assert await responses(observer) == [3]

        bench.proxy.disarm("r")

        later, _ = await bench.connect(request(PRODUCE, 4))
        assert await responses(later) == [4]
        assert bench.seen == [1, 3, 4]
        assert ["reconnected_ns" in hit for hit in rule.hits] == [True, True]

    run(test, front=front)


@pytest.mark.parametrize("is_encrypted", [False, True])
def test_a_silent_connection_stays_so_until_its_sender_closes_it(is_encrypted):
    async def test(bench):
        rule = bench.arm("silence")
        silent, writer = await bench.connect(
            client_hello() if is_encrypted else request(PRODUCE, 1)
        )
        await until(lambda: rule.hits)
        bench.proxy.disarm("r")
        writer.write(request(PRODUCE, 2))
        later, _ = await bench.connect(request(PRODUCE, 3))
        await later.readexactly(len(request(PRODUCE, 3)))
        assert (rule.unanswered, silent._buffer, silent.at_eof()) == (1, b"", False)

        writer.close()

        await until(lambda: not rule.unanswered)
        assert "abandoned_ns" in rule.hits[0]

    run(test, "echo")


def test_selection_is_every_nth_request_or_a_seeded_share():
    def selected(**settings):
        rule = Rule(Settings(effect="drop", **settings), routes={(1, 2): 1})
        return [n for n in range(100) if rule.selects((1, 2), parsed(request(PRODUCE, n)))]

    assert selected(every=40) == [0, 40, 80]
    assert selected(limit=2) == [0, 1]
    assert selected(api_key=END_TXN) == []
    assert selected(share=0.3, seed=1) == selected(share=0.3, seed=1) != selected(share=0.3, seed=2)


def client_hello():
    context = ssl.create_default_context()
    sent = ssl.MemoryBIO()
    with suppress(ssl.SSLWantReadError):
        context.wrap_bio(ssl.MemoryBIO(), sent, server_hostname="localhost").do_handshake()
    return sent.read()


def test_an_encrypted_sender_is_known_by_its_address():
    async def test(bench):
        reader, _ = await bench.connect(hello := client_hello())
        assert await reader.readexactly(len(hello)) == hello

        rule = bench.arm("reset")

        assert await is_reset(reader)
        assert [hit["client_id"] for hit in rule.hits] == [LOOPBACK]

    run(test, "echo")


def test_no_request_is_held_that_the_journal_would_lack(front, monkeypatch):
    monkeypatch.setattr("harness.gateway.connection.MAX_JOURNAL", 1)

    async def test(bench):
        rule = bench.arm("hold", ms=600_000)
        reader, _ = await bench.connect(request(PRODUCE, 1))
        assert await is_reset(reader)
        reader, _ = await bench.connect(request(PRODUCE, 2))
        assert await responses(reader) == [2]
        assert rule.hit_count == 1
        bench.proxy.disarm("r")

    run(test, front=front)


def test_a_program_is_cut_off_after_the_request_that_the_broker_performs(front):
    async def test(bench):
        rule = bench.arm("cut_off", api_keys=[END_TXN], ms=600_000, of_program=True)
        reader, _ = await bench.connect(request(PRODUCE, 1))
        assert await responses(reader) == [1]
        await bench.connect(request(END_TXN, 2, "kafka-chaos-producer"), request(END_TXN, 3))
        await until(lambda: rule.hits)
        blocked, _ = await bench.connect(request(PRODUCE, 4))
        ours, _ = await bench.connect(request(PRODUCE, 5, "kafka-chaos-producer"))
        assert await responses(ours) == [5]
        await until(lambda: len(rule.pending) == 2)
        bench.proxy.disarm("r")
        assert await is_reset(blocked)
        assert bench.seen == [1, 2, 3, 5]
        assert [hit["correlation_id"] for hit in rule.hits] == [3]

    run(test, front=front)


def test_blocked_requests_of_a_program_never_reach_the_broker(front):
    async def test(bench):
        rule = bench.arm("cut_off", api_keys=[END_TXN], blocked_keys=[PRODUCE], ms=600_000)
        reader, _ = await bench.connect(request(PRODUCE, 1), request(PRODUCE, 2))
        await until(lambda: rule.pending)
        bench.proxy.disarm("r")
        assert await is_reset(reader)
        assert (bench.seen, rule.hits) == ([], [])

    run(test, front=front)


def test_a_refused_batch_is_not_appended_and_gets_the_error_of_the_rule(front):
    async def test(bench):
        rule = bench.arm("refuse", api_key=PRODUCE, error_code=29)
        client = await bench.client()

        result = only_partition(await client.call(PRODUCE, 9, **written(index=2)))

        assert (result["Index"], result["ErrorCode"], bench.broker.appended) == (2, 29, [])
        assert [hit["refused"] for hit in rule.hits] == [1]

    run(test, front=front)


def test_a_request_without_a_response_is_not_refused(front):
    async def test(bench):
        rule = bench.arm("refuse", api_key=PRODUCE, error_code=29)
        (await bench.client()).send(PRODUCE, 9, **written(acks=0))

        await until(lambda: bench.seen)

        assert (bench.broker.appended, rule.hits) == ([("t", 0)], [])

    run(test, front=front)


def test_a_request_that_the_broker_accepts_does_not_count_as_refused(front):
    async def test(bench):
        bench.broker.canned["Produce"] = {"Responses": [{"Name": "t", "PartitionResponses": [{}]}]}
        rule = bench.arm("refuse", api_key=PRODUCE, error_code=29)
        client = await bench.client()

        assert only_partition(await client.call(PRODUCE, 9, **written()))["ErrorCode"] == 0
        assert ["refused" in hit for hit in rule.hits] == [False]

    run(test, front=front)


def test_a_program_is_cut_off_before_a_request_that_never_reaches_the_broker(front):
    async def test(bench):
        rule = bench.arm("cut_off", api_keys=[END_TXN], before=True, skip=1)
        reader, _ = await bench.connect(request(END_TXN, 1), request(END_TXN, 2))
        await responses(reader)
        await until(lambda: rule.hits)
        bench.proxy.disarm("r")

        assert (bench.seen, rule.hits[0]["correlation_id"]) == ([1], 2)

    run(test, front=front)
