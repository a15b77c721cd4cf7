"""The agent's request proxy, in this process on loopback."""

import asyncio
import socket
import ssl
import struct
from contextlib import suppress
from random import Random

import pytest

from fault_agent.proxy.framing import REQUEST_HEAD_BYTES, Framer, Request, parse_request
from fault_agent.proxy.rules import Rule, Settings
from fault_agent.proxy.server import Proxy
from harness.security.access import OBSERVER_CIPHERS

PRODUCE, END_TXN = 0, 26


def request(key, number, client=b"app", body=b""):
    frame = struct.pack(">hhih", key, 1, number, len(client)) + client + body
    return struct.pack(">i", len(frame)) + frame


def response(number):
    return struct.pack(">ii", 4, number)


async def until(condition, poll_s=0.002):
    while not condition():
        await asyncio.sleep(poll_s)


class Bench:
    """A proxy before a server that echoes, responds to each request, or reads nothing."""

    def __init__(self, mode):
        self.mode, self.seen, self.writers = mode, [], []
        self.proxy = Proxy(lambda _: None, "127.0.0.1")

    async def serve(self, reader, writer):
        self.writers.append(writer)
        with suppress(ConnectionError, asyncio.IncompleteReadError):
            while self.mode == "kafka":
                frame = await reader.readexactly(int.from_bytes(await reader.readexactly(4)))
                self.seen.append(int.from_bytes(frame[4:8]))
                writer.write(response(self.seen[-1]))
            while self.mode == "echo" and (data := await reader.read(999)):
                writer.write(data)
        if self.mode != "deaf":
            writer.close()

    async def connect(self, *requests):
        reader, writer = await asyncio.open_connection("127.0.0.1", self.proxy_port)
        self.writers.append(writer)
        writer.write(b"".join(requests))
        return reader, writer

    def arm(self, effect, **settings):
        self.proxy.arm("r", {"effect": effect, **settings}, 1, self.port, 7)
        return self.proxy.shared.rules["r"]


def run(test, mode="kafka"):
    async def main():
        bench = Bench(mode)
        async with await asyncio.start_server(bench.serve, "127.0.0.1", 0) as server:
            bench.port = server.sockets[0].getsockname()[1]
            bench.proxy_port = bench.proxy.listen(1, bench.port, "a")["proxy_port"]
            try:
                await asyncio.wait_for(test(bench), 60)
            finally:
                # The warning about an unclosed writer would fail an unrelated test.
                bench.proxy.unlisten(1, bench.port, "a")
                for writer in bench.writers:
                    writer.transport.abort()
                    with suppress(ConnectionError):
                        await writer.wait_closed()
            await asyncio.wait_for(until(lambda: len(asyncio.all_tasks()) <= 2), 60)
            await asyncio.wait_for(until(lambda: not bench.proxy.shared.connections), 60)

    asyncio.run(main())


async def is_reset(reader):
    with pytest.raises(ConnectionResetError):
        await reader.read()
    return True


def stream_and_splits(seed):
    random = Random(seed)
    sizes = [random.choice((0, 3, 300, 70_000)) for _ in range(random.randrange(8))]
    frames = [request(PRODUCE, n, body=random.randbytes(size)) for n, size in enumerate(sizes)]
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

    async def test(bench):
        if has_rule:
            bench.arm("hold", api_key=END_TXN)
        reader, writer = await bench.connect()
        for part in splits:
            writer.write(part)
            if has_rule:
                await asyncio.sleep(0)
            else:
                assert await reader.readexactly(len(part)) == part
        writer.write_eof()
        assert await reader.read() == (data if has_rule else b"")

    run(test, "echo")


@pytest.mark.parametrize("seed", range(20))
def test_every_header_is_found_however_the_stream_is_split(seed):
    frames, _, splits = stream_and_splits(seed)
    framer = Framer(REQUEST_HEAD_BYTES)

    heads = [piece.head for part in splits for piece in framer.feed(part) if piece.head]

    assert [parse_request(head) for head in heads[: len(frames)]] == [
        Request(len(frame) - 4, PRODUCE, n, "app") for n, frame in enumerate(frames)
    ]


def test_a_broker_that_reads_nothing_stops_the_proxy_from_reading():
    async def test(bench):
        await bench.connect(request(PRODUCE, 1, body=bytes(32 << 20)))
        await until(lambda: bench.proxy.shared.connections)
        (connection,) = bench.proxy.shared.connections
        await until(lambda: not connection.sender.transport.is_reading())
        assert connection.broker.transport.get_write_buffer_size() < 1 << 20

    run(test, "deaf")


@pytest.mark.parametrize("release", ["until", "delay", "heal"])
def test_a_held_request_is_delivered_later_and_answered(release):
    async def test(bench):
        rule = bench.arm(
            "hold", api_key=END_TXN, limit=1, ms=1 if release == "delay" else 600_000,
            until_key=PRODUCE if release == "until" else None,
        )  # fmt: skip
        reader, _ = await bench.connect(request(END_TXN, 1), request(PRODUCE, 99))
        assert await is_reset(reader)
        reader, _ = await bench.connect(request(END_TXN, 2), request(PRODUCE, 3))
        assert await reader.readexactly(16) == response(2) + response(3)
        if release == "heal":
            assert bench.seen == [2, 3]
            bench.proxy.disarm("r")
        await until(lambda: not rule.unanswered)
        assert (sorted(bench.seen) == [1, 2, 3]) if release == "delay" else bench.seen == [2, 3, 1]
        assert {"retried_ns", "delivered_ns", "answered_ns"} <= rule.hits[0].keys()

    run(test)


def test_a_dropped_response_follows_a_performed_request():
    async def test(bench):
        rule = bench.arm("drop", api_key=PRODUCE)
        reader, _ = await bench.connect(request(PRODUCE, 1))
        assert await is_reset(reader)
        assert bench.seen == [1]
        assert "reconnected_ns" not in rule.hits[0]

    run(test)


@pytest.mark.parametrize("effect", ["hold", "drop", "delay"])
@pytest.mark.parametrize("ending", ["close", "reset"])
def test_a_request_whose_connection_ends_before_the_hit_does_not_use_the_limit(effect, ending):
    async def test(bench):
        rule = bench.arm(effect, api_key=PRODUCE, limit=1)
        _, writer = await bench.connect(request(PRODUCE, 1, body=bytes(5000))[:-1])
        await until(lambda: rule.matched)
        if ending == "close":
            writer.close()
        else:
            next(iter(bench.proxy.shared.connections)).reset()
        await until(lambda: not bench.proxy.shared.connections)

        await bench.connect(request(PRODUCE, 2))
        await until(lambda: rule.hits)
        await bench.connect(request(PRODUCE, 3))
        await until(lambda: 3 in bench.seen)

        assert [hit["correlation_id"] for hit in rule.hits] == [2]
        bench.proxy.disarm("r")

    run(test)


def test_a_connection_is_listed_before_its_first_request_is_handled():
    async def test(bench):
        rule = bench.arm("drop", api_key=PRODUCE)
        with socket.create_connection(("127.0.0.1", bench.proxy_port)) as sender:
            sender.sendall(request(PRODUCE, 1))
            await until(lambda: rule.matched, poll_s=0)
            assert len(bench.proxy.shared.connections) == 1

    run(test)


def test_a_delayed_response_keeps_its_place():
    async def test(bench):
        rule = bench.arm("delay", api_key=END_TXN, ms=600_000)
        reader, _ = await bench.connect(*(request(k, n) for n, k in enumerate((0, END_TXN, 0))))
        await until(lambda: rule.pending and len(bench.seen) == 3)
        assert await reader.read(99) == response(0)
        bench.proxy.disarm("r")
        assert await reader.readexactly(16) == response(1) + response(2)

    run(test)


@pytest.mark.parametrize("effect", ["hold", "drop", "delay", "reset"])
def test_observers_are_never_hit(effect):
    async def test(bench):
        reader, writer = await bench.connect(request(PRODUCE, 1, b"kafka-chaos"))
        await reader.readexactly(8)
        rule = bench.arm(effect)
        writer.write(request(PRODUCE, 2, b"kafka-chaos"))
        assert await reader.readexactly(8) == response(2)
        assert not rule.hits

    run(test)


def test_a_reset_is_followed_by_a_reconnection():
    async def test(bench):
        reader, _ = await bench.connect(request(PRODUCE, 1))
        await reader.readexactly(8)
        rule = bench.arm("reset")
        assert await is_reset(reader)
        reader, _ = await bench.connect(request(PRODUCE, 2))
        assert await reader.readexactly(8) == response(2)
        assert ["reconnected_ns" in hit for hit in rule.hits] == [True]

    run(test)


def test_close_for_the_program_spares_the_clients_of_the_run():
    async def test(bench):
        program, _ = await bench.connect(request(PRODUCE, 1))
        own, _ = await bench.connect(request(PRODUCE, 2, b"kafka-chaos-1"))
        for reader in (program, own):
            await reader.readexactly(8)

        rule = bench.arm("close", of_program=True)

        assert await program.read() == b""
        new, _ = await bench.connect(request(PRODUCE, 3))
        assert await new.read() == b""
        new_own, _ = await bench.connect(request(PRODUCE, 4, b"kafka-chaos-1"))
        assert await new_own.readexactly(8) == response(4)
        assert [hit["client_id"] for hit in rule.hits] == ["app", "app"]

    run(test)


def test_close_ends_established_and_new_connections_with_a_fin_but_spares_observers():
    async def test(bench):
        established, _ = await bench.connect(request(PRODUCE, 1))
        await established.readexactly(8)
        rule = bench.arm("close")
        assert await established.read() == b""
        new, _ = await bench.connect(request(PRODUCE, 2))
        assert await new.read() == b""
        observer, _ = await bench.connect(request(PRODUCE, 3, b"kafka-chaos"))
        assert await observer.readexactly(8) == response(3)

        bench.proxy.disarm("r")

        later, _ = await bench.connect(request(PRODUCE, 4))
        assert await later.readexactly(8) == response(4)
        assert bench.seen == [1, 3, 4]
        assert ["reconnected_ns" in hit for hit in rule.hits] == [True, True]

    run(test)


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
        return [n for n in range(100) if rule.selects((1, 2), Request(20, PRODUCE, n, "app"))]

    assert selected(every=40) == [0, 40, 80]
    assert selected(limit=2) == [0, 1]
    assert selected(api_key=END_TXN) == []
    assert selected(share=0.3, seed=1) == selected(share=0.3, seed=1) != selected(share=0.3, seed=2)


def client_hello(ciphers=None):
    context = ssl.create_default_context()
    if ciphers:
        context.set_ciphers(ciphers)
    sent = ssl.MemoryBIO()
    with suppress(ssl.SSLWantReadError):
        context.wrap_bio(ssl.MemoryBIO(), sent, server_hostname="localhost").do_handshake()
    return sent.read()


def test_a_reset_spares_the_observers_under_tls():
    async def test(bench):
        hellos = client_hello(OBSERVER_CIPHERS), client_hello()
        connections = [await bench.connect() for _ in hellos]
        for hello, (reader, writer) in zip(hellos, connections, strict=True):
            for part in (hello[:3], hello[3:50], hello[50:]):
                writer.write(part)
                await reader.readexactly(len(part))
        (observer, to_observer), (client, _) = connections

        rule = bench.arm("reset")

        assert await is_reset(client)
        to_observer.write(b"more")
        assert await observer.readexactly(4) == b"more"
        assert [hit["client_id"] for hit in rule.hits] == ["127.0.0.1"]

    run(test, "echo")


def test_no_request_is_held_that_the_journal_would_lack(monkeypatch):
    monkeypatch.setattr("fault_agent.proxy.connection.MAX_JOURNAL", 1)

    async def test(bench):
        rule = bench.arm("hold", ms=600_000)
        reader, _ = await bench.connect(request(PRODUCE, 1))
        assert await is_reset(reader)
        reader, _ = await bench.connect(request(PRODUCE, 2))
        assert await reader.readexactly(8) == response(2)
        assert rule.hit_count == 1
        bench.proxy.disarm("r")

    run(test)


def test_a_program_is_cut_off_after_the_request_that_the_broker_performs():
    async def test(bench):
        rule = bench.arm("cut_off", api_keys=[END_TXN], ms=600_000)
        reader, _ = await bench.connect(request(PRODUCE, 1))
        assert await reader.readexactly(8) == response(1)
        await bench.connect(request(END_TXN, 2, b"kafka-chaos-producer"), request(END_TXN, 3))
        await until(lambda: rule.hits)
        blocked, _ = await bench.connect(request(PRODUCE, 4))
        ours, _ = await bench.connect(request(PRODUCE, 5, b"kafka-chaos-producer"))
        assert await ours.readexactly(8) == response(5)
        await until(lambda: len(rule.pending) == 2)
        bench.proxy.disarm("r")
        assert await is_reset(blocked)
        assert bench.seen == [1, 2, 3, 5]
        assert [hit["correlation_id"] for hit in rule.hits] == [3]

    run(test)


def test_blocked_requests_of_a_program_never_reach_the_broker():
    async def test(bench):
        rule = bench.arm("cut_off", api_keys=[END_TXN], blocked_keys=[PRODUCE], ms=600_000)
        reader, _ = await bench.connect(request(PRODUCE, 1), request(PRODUCE, 2))
        await until(lambda: rule.pending)
        bench.proxy.disarm("r")
        assert await is_reset(reader)
        assert (bench.seen, rule.hits) == ([], [])

    run(test)
