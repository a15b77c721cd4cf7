"""What the request proxy learns about a program, and the rules that apply only to it."""

import json
import struct

import pytest

from fault_agent.proxy import refusal
from fault_agent.proxy.census import Census
from fault_agent.proxy.fields import fields_of
from fault_agent.proxy.framing import parse_request
from fault_agent.proxy.rules import Rule, Settings
from harness.cluster.protocol.admin import CLIENT_CONFIG
from harness.core.app.traffic import ProgramRoutes, client_prefix
from harness.run.app.traffic import traffic_of
from tests.unit.compose.test_request_proxy import END_TXN, PRODUCE, request, response, run, until
from verifiers.facts.timeline.late_requests import process_of_client
from workloads.clients.settings import ClientSettings

JOIN_GROUP, HEARTBEAT = 11, 12


def frame(key, version, is_flexible, *parts):
    """Encode a request. A part is bytes, a string or None, or a tuple with a length."""
    body = b"\0" * is_flexible
    for part in parts:
        if isinstance(part, bytes):
            body += part
            continue
        length = part[0] if isinstance(part, tuple) else -1 if part is None else len(part)
        fixed = struct.pack(">i" if isinstance(part, tuple) else ">h", length)
        body += bytes([length + 1]) if is_flexible else fixed
        body += part.encode() if isinstance(part, str) else b""
    return struct.pack(">ihhih", len(body) + 13, key, version, 1, 3) + b"app" + body


def produce(version=9, acks=-1, producer_id=5, transactional_id=None):
    batch = bytes(16) + b"\x02" + bytes(26) + struct.pack(">q", producer_id) + bytes(10)
    return frame(
        PRODUCE, version, version >= 9, transactional_id, struct.pack(">hi", acks, 0), (1,),
        bytes(16) if version >= 13 else "invoices", (1,), bytes(4), (len(batch),), batch,
    )  # fmt: skip


def seen(*frames, is_open=True):
    census = Census()
    for each in frames:
        census.count(1, parse_request(each), lambda: is_open)
    return traffic_of(json.loads(json.dumps(census.summary())))


@pytest.mark.parametrize("version", [3, 8, 9, 13])
@pytest.mark.parametrize(
    ("settings", "text"),
    [
        ({"acks": 1, "producer_id": -1}, "acks=1 · idempotence off"),
        ({}, "acks=all · idempotence on"),
        ({"transactional_id": "t"}, "acks=all · transactions"),
    ],
)
def test_a_produce_request_shows_the_settings_of_its_producer(version, settings, text):
    assert str(seen(produce(version, **settings)).profile) == f"library not seen · {text}"


@pytest.mark.parametrize(("fetch", "join"), [(11, 5), (12, 6), (17, 9)])
def test_the_requests_of_a_consumer_show_its_settings(fetch, join):
    traffic = seen(
        frame(18, 3, True, "client", "1.2"),
        frame(1, fetch, fetch >= 12, bytes(12 if fetch >= 15 else 16), b"\x01"),
        frame(JOIN_GROUP, join, join >= 6, "g", struct.pack(">ii", 45_000, 0), "", None),
    )

    assert str(traffic.profile) == "client 1.2 · read_committed · group g · session timeout 45 s"
    assert traffic.profile.apis == ("ApiVersions", "Fetch", "JoinGroup")


@pytest.mark.parametrize(
    ("api", "version", "before", "after"),
    [
        (1, 4, 17, 12),
        (1, 11, 25, 24),
        (1, 12, 25, 29),
        (1, 17, 21, 29),
        (2, 1, 4, 8),
        (2, 7, 5, 13),
    ],
)
def test_a_read_request_shows_its_partitions(api, version, before, after):
    has_ids, is_flexible = (api, version) == (1, 17), version >= (12 if api == 1 else 6)
    partitions = (number.to_bytes(4) + bytes(after) for number in (0, 3))
    topic = b"\xff" * 16 if has_ids else "orders"

    traffic = seen(frame(api, version, is_flexible, bytes(before), (1,), topic, (2,), *partitions))

    place = "Fetch" if api == 1 else "ListOffsets", "_" * 21 + "w" if has_ids else "orders"
    assert traffic.reads == {(*place, 0): 1, (*place, 3): 1}


def test_libraries_that_do_not_report_their_name_are_recognised():
    join = ("g", struct.pack(">ii", 30_000, 0), "", None, "consumer", (1,))
    census = {"apis": {}, "writes": {}, "disconnected": []}
    of_go = {"values": {"client_id": ["shop@host (github.com/segmentio/kafka-go)"]}}

    for assignor, libraries in (("RoundRobinAssigner", ("kafkajs",)), ("roundrobin", ())):
        assert seen(frame(JOIN_GROUP, 5, False, *join, assignor)).profile.libraries == libraries
    assert traffic_of(census | of_go).profile.libraries == ("kafka-go",)


def test_a_truncated_request_shows_only_what_it_has():
    whole = fields_of(PRODUCE, produce())

    for length in range(len(produce())):
        assert fields_of(PRODUCE, produce()[:length]).items() <= whole.items()


@pytest.mark.parametrize(
    ("instance_id", "is_open", "dead"),
    [(None, False, (("g", "m"),)), (None, True, ()), ("static", False, ())],
)
def test_only_a_dynamic_member_without_a_connection_is_dead(instance_id, is_open, dead):
    heartbeat = frame(HEARTBEAT, 4, True, "g", bytes(4), "m", instance_id)

    assert seen(heartbeat, is_open=is_open).disconnected == dead


@pytest.mark.parametrize(
    ("settings", "client_id", "is_program"),
    [
        ({}, "app", True),
        ({}, "kafka-chaos-producer", False),
        ({"other_addresses": ["10.0.0.2"]}, "broker-2-fetcher-0", False),
        ({"addresses": ["10.0.0.2"]}, "app", True),
        ({"addresses": ["10.0.0.3"]}, "registry", False),
    ],
)
def test_followers_and_other_services_are_not_the_program(settings, client_id, is_program):
    rule = Rule(Settings(effect="watch", of_program=True, **settings))

    assert rule.applies_to("10.0.0.2", client_id) == is_program


@pytest.mark.parametrize(
    "client_id",
    ["kafka-chaos-demo-1f0c-StreamThread-1-consumer", "kafka-chaos-producer", "kafka-chaos2"],
)
def test_only_the_clients_of_this_run_are_not_the_program(client_id):
    run_id = "0123456789abcdef"
    routes = ProgramRoutes(own_prefix=client_prefix(run_id))
    rule = Rule(Settings(effect="watch", **routes.senders()))
    own = ClientSettings(
        run_id=run_id, seed=1, process=3, history="", bootstrap="unused", topic="in",
        app_formats={"inputs": {}},
    ).kafka_config("producer")["client.id"]  # fmt: skip

    assert rule.applies_to("10.0.0.2", client_id)
    assert not rule.applies_to("10.0.0.2", own)
    assert not rule.applies_to("10.0.0.2", CLIENT_CONFIG["client.id"])
    assert Rule(Settings(effect="drop")).applies_to("10.0.0.2", own)
    assert process_of_client(own) == process_of_client("kafka-chaos-producer-3") == 3


def test_a_refusal_changes_only_acks_and_the_errors_that_this_causes():
    def partitions(*codes):
        return bytearray(b"".join(struct.pack(">ihq", 21, code, -1) for code in codes))

    sent, answered = bytearray(produce()), partitions(21, 3, 21)
    refusal.invalidate(sent, parse_request(produce()))

    assert sent == produce(acks=2)
    assert refusal.replace_errors(answered, 29) == 2
    assert answered == partitions(29, 3, 29)
    assert not refusal.can_refuse(parse_request(produce(acks=0)))


def test_a_request_that_the_broker_accepts_does_not_count_as_refused():
    async def test(bench):
        rule = bench.arm("refuse", api_key=PRODUCE, error_code=29)
        reader, _ = await bench.connect(produce())

        assert await reader.readexactly(8) == response(1)
        assert ["refused" in hit for hit in rule.hits] == [False]

    run(test)


def test_a_program_is_cut_off_before_a_request_that_never_reaches_the_broker():
    async def test(bench):
        rule = bench.arm("cut_off", api_keys=[END_TXN], before=True, skip=1)
        reader, _ = await bench.connect(request(END_TXN, 1), request(END_TXN, 2))
        await reader.readexactly(8)
        await until(lambda: rule.hits)
        bench.proxy.disarm("r")

        assert (bench.seen, rule.hits[0]["correlation_id"]) == ([1], 2)

    run(test)
