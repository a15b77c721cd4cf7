"""What the request proxy learns about a program, and the rules that apply only to it."""

import json

import pytest

from harness.cluster.protocol.admin import CLIENT_CONFIG
from harness.core.app.traffic import ProgramRoutes, client_prefix
from harness.gateway.census import Census
from harness.gateway.rules import Rule, Settings
from harness.run.app.traffic import traffic_of
from tests.unit.harness.gateway.bench import frame, parsed, written
from verifiers.facts.timeline.late_requests import process_of_client
from workloads.clients.settings import ClientSettings


def produce(version=9, acks=-1, producer_id=5, transactional_id=None):
    body = written(bytes(16) if version >= 13 else "invoices", acks=acks, producer=producer_id)
    return frame("Produce", version, TransactionalId=transactional_id, **body)


def seen(*frames, is_open=True):
    census = Census()
    for each in frames:
        census.count(1, parsed(each), lambda: is_open)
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
        frame("ApiVersions", 3, ClientSoftwareName="client", ClientSoftwareVersion="1.2"),
        frame("Fetch", fetch, IsolationLevel=1),
        frame("JoinGroup", join, GroupId="g", SessionTimeoutMs=45_000),
    )

    assert str(traffic.profile) == "client 1.2 · read_committed · group g · session timeout 45 s"
    assert traffic.profile.apis == ("ApiVersions", "Fetch", "JoinGroup")


@pytest.mark.parametrize(
    ("api", "version"),
    [*(("Fetch", version) for version in (4, 11, 12, 17)), ("ListOffsets", 1), ("ListOffsets", 7)],
)
def test_a_read_request_shows_its_partitions(api, version):
    partitions = [{"Partition": number, "PartitionIndex": number} for number in (0, 3)]
    topic = {"Name": "orders", "Topic": "orders", "TopicId": b"\xff" * 16, "Partitions": partitions}

    traffic = seen(frame(api, version, Topics=[topic]))

    place = api, "_" * 21 + "w" if version == 17 else "orders"
    assert traffic.reads == {(*place, 0): 1, (*place, 3): 1}


def test_libraries_that_do_not_report_their_name_are_recognised():
    census = {"apis": {}, "writes": {}, "disconnected": []}
    of_go = {"values": {"client_id": ["shop@host (github.com/segmentio/kafka-go)"]}}

    for assignor, libraries in (("RoundRobinAssigner", ("kafkajs",)), ("roundrobin", ())):
        join = frame("JoinGroup", 5, GroupId="g", Protocols=[{"Name": assignor}])
        assert seen(join).profile.libraries == libraries
    assert traffic_of(census | of_go).profile.libraries == ("kafka-go",)


def test_a_truncated_request_is_counted_and_shows_no_settings():
    header_bytes = 4 + 10 + len("app")

    for length in range(header_bytes, len(produce())):
        traffic = seen(produce()[:length])
        assert (traffic.requests, traffic.profile.acks) == ({"Produce": 1}, ())


@pytest.mark.parametrize(
    ("instance_id", "is_open", "dead"),
    [(None, False, (("g", "m"),)), (None, True, ()), ("static", False, ())],
)
def test_only_a_dynamic_member_without_a_connection_is_dead(instance_id, is_open, dead):
    heartbeat = frame("Heartbeat", 4, GroupId="g", MemberId="m", GroupInstanceId=instance_id)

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
        run_id=run_id,
        seed=1,
        process=3,
        history="",
        bootstrap="unused",
        topic="in",
        app_formats={"inputs": {}},
    ).kafka_config("producer")["client.id"]

    assert rule.applies_to("10.0.0.2", client_id)
    assert not rule.applies_to("10.0.0.2", own)
    assert not rule.applies_to("10.0.0.2", CLIENT_CONFIG["client.id"])
    assert Rule(Settings(effect="drop")).applies_to("10.0.0.2", own)
    assert process_of_client(own) == process_of_client("kafka-chaos-producer-3") == 3
