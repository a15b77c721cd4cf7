"""What a client can reach through an entrance: versions, names, ids and SASL."""

import re
from contextlib import suppress

import pytest

from harness.gateway.names import Names
from harness.provision.message_definitions import codec
from tests.unit.harness.gateway.bench import (
    LOOPBACK,
    NODE,
    UNKNOWN_TOPIC_ID,
    fetched,
    frame,
    id_of,
    only_partition,
    parsed,
    read_frame,
    run,
    sized,
    until,
    written,
)

TOPICS = {"run-orders": 3, "orders": 3, "payroll": 3, "rates": 3, "__consumer_offsets": 3}
"""The run's own topic, two of others, a readable one and an internal one."""
KEYS = codec().definitions.keys
TOPIC_AUTHORIZATION_FAILED, ILLEGAL_SASL_STATE, UNSUPPORTED_VERSION = 29, 34, 35


def run_prefixed(test):
    """Await `test(client, broker)` once the client has got the metadata."""

    async def connected(bench):
        bench.broker.topics = TOPICS
        client = await bench.client()
        await client.call("Metadata", 12, Topics=None)
        await test(client, bench.broker)

    run(connected, front="entrance", names=Names("run-", ["rates"], is_restricted=True))


def test_a_client_is_sent_to_the_entrance_and_a_new_broker_gets_a_port():
    async def test(bench):
        client = await bench.client()
        real = {"Host": LOOPBACK, "Port": bench.broker.port}
        bench.broker.canned["Metadata"] = {"Brokers": [{"NodeId": n, **real} for n in (NODE, 8)]}

        known, joined = (await client.call("Metadata", 12))["Brokers"]

        assert (known["Host"], known["Port"]) == (LOOPBACK, bench.ports[0])
        assert (8, 0, joined["Port"]) in bench.proxy.listeners()["listeners"]
        assert joined["Port"] not in (bench.broker.port, bench.ports[0])

    run(test, front="entrance")


@pytest.mark.parametrize("version", [12, 16])
def test_a_record_that_looks_like_an_address_is_unchanged(version):
    async def test(bench):
        leaders = {"NodeEndpoints": [{"NodeId": NODE, "Host": LOOPBACK, "Port": bench.broker.port}]}
        records = codec().encode_response(KEYS["Fetch"], 16, 1, leaders)
        bench.broker.canned["Fetch"] = leaders | {
            "Responses": [{"Partitions": [{"Records": records}]}]
        }

        response = await (await bench.client()).call("Fetch", version)

        assert only_partition(response)["Records"] == records

    run(test, front="entrance")


def test_only_versions_that_the_broker_and_the_gateway_know_are_offered():
    served = {
        KEYS["Produce"]: (3, 60),
        KEYS["Fetch"]: (4, 6),
        KEYS["ShareFetch"]: (0, 1),
        KEYS["Metadata"]: (50, 60),
        KEYS["CreateAcls"]: (1, 2),
        126: (0, 1),
    }

    async def test(client, broker):
        apis = [{"ApiKey": k, "MinVersion": a, "MaxVersion": b} for k, (a, b) in served.items()]
        broker.canned["ApiVersions"] = {"ApiKeys": apis}

        offered = (await client.call("ApiVersions", 3))["ApiKeys"]

        assert {api["ApiKey"]: (api["MinVersion"], api["MaxVersion"]) for api in offered} == {
            KEYS["Produce"]: (3, codec().definitions.versions(KEYS["Produce"])[-1]),
            KEYS["Fetch"]: (4, 6),
            KEYS["ShareFetch"]: (1, 1),
        }

    run_prefixed(test)


def test_a_newer_client_learns_which_version_of_api_versions_to_send():
    key = KEYS["ApiVersions"]
    last = codec().definitions.versions(key)[-1]

    async def test(client, broker):
        known, earlier = frame(key, last, 2), client.send("Metadata", 1)
        client.writer.write(known[:6] + (last + 1).to_bytes(2) + known[8:])

        assert (await client.receive(earlier))["Brokers"]
        response = codec().decode_response(key, 0, await read_frame(client.reader))

        assert response == {
            "ErrorCode": UNSUPPORTED_VERSION,
            "ApiKeys": [{"ApiKey": key, "MinVersion": 0, "MaxVersion": last}],
        }
        assert (await client.call(key, last))["ErrorCode"] == 0
        # Before a SASL login, a broker closes the connection at a second one.
        assert [each.api for each in broker.requests].count("ApiVersions") == 1

    run_prefixed(test)


def test_a_response_to_a_write_without_acks_is_dropped():
    async def test(client, broker):
        client.writer.write(data := frame("Produce", 7, 9, **written(acks=0)))
        await until(lambda: broker.requests and broker.requests[-1].api == "Produce")
        broker.writers[-1].write(sized(parsed(data).encode_response({})))

        assert (await client.call("Metadata", 1))["Brokers"]

    run_prefixed(test)


@pytest.mark.parametrize(
    ("data", "reason"),
    [
        (frame("CreateAcls", 2), "It does not offer CreateAcls v2"),
        (frame("Fetch", 4)[:6] + b"\0\x3c" + frame("Fetch", 4)[8:], "It does not offer Fetch v60"),
        (sized(frame("Produce", 9, **written())[4:-9]), "Produce v9 is truncated"),
        (b"\x16\x03\x01\x02\x00", "Does it use TLS"),
    ],
    ids=["api", "version", "truncated", "tls"],
)
def test_what_is_not_offered_closes_the_connection(data, reason, caplog):
    async def test(client, broker):
        client.writer.write(data + frame("Metadata", 12))

        assert await client.reader.read() == b""
        assert len(broker.requests) == 1
        assert reason in caplog.text

    run_prefixed(test)


def test_a_response_that_cannot_be_decoded_is_not_passed_on(caplog):
    async def test(bench):
        bench.broker.mode = "mute"
        reader, _ = await bench.connect(frame("Metadata", 12))
        await until(lambda: bench.seen)
        bench.broker.writers[0].write(sized(b"\0\0\0\1\0"))

        assert await reader.read() == b""
        assert "Metadata v12 is truncated" in caplog.text

    run(test, front="entrance")


def test_the_metadata_has_only_own_readable_and_internal_topics():
    async def test(client, broker):
        broker.topics = TOPICS | {"run-rates": 3}

        shown = (await client.call("Metadata", 12, Topics=None))["Topics"]

        assert {topic["Name"]: topic["TopicId"] for topic in shown} == {
            "orders": id_of("run-orders"),
            "rates": id_of("rates"),
            "__consumer_offsets": id_of("__consumer_offsets"),
        }

    run_prefixed(test)


@pytest.mark.parametrize("is_by_id", [False, True])
def test_an_own_topic_is_written_and_read_and_a_readable_one_only_read(is_by_id):
    version = 13 if is_by_id else 12
    own, readable = (id_of("run-orders"), id_of("rates")) if is_by_id else ("orders", "rates")

    async def test(client, broker):
        for topic, records, code in (
            (own, b"of run-orders", 0),
            (readable, b"of rates", TOPIC_AUTHORIZATION_FAILED),
        ):
            read = await client.call("Fetch", version, **fetched(topic))
            result = await client.call("Produce", version, **written(topic))
            assert only_partition(read)["Records"] == records
            assert only_partition(result)["ErrorCode"] == code
        assert broker.appended == [("run-orders", 0)]

    run_prefixed(test)


@pytest.mark.parametrize("topic", ["rates", "__consumer_offsets"])
def test_a_shared_topic_cannot_be_deleted_or_altered(topic):
    resources = {"Resources": [{"ResourceType": 2, "ResourceName": topic}]}

    async def test(client, broker):
        for api, version, body in (
            ("DeleteTopics", 5, {"TopicNames": [topic]}),
            ("DeleteTopics", 6, {"Topics": [{"Name": topic}]}),
            ("DeleteRecords", 2, {"Topics": [{"Name": topic}]}),
            ("CreatePartitions", 3, {"Topics": [{"Name": topic}]}),
            ("AddPartitionsToTxn", 3, {"V3AndBelowTopics": [{"Name": topic}]}),
            ("AlterConfigs", 2, resources),
            ("IncrementalAlterConfigs", 1, resources),
        ):
            await client.call(api, version, **body)
            assert re.findall(f"'[\\w-]*{topic}'", repr(broker.requests[-1].body)) == [
                f"'run-{topic}'"
            ], api
        await client.call("DeleteTopics", 6, Topics=[{"Name": None, "TopicId": id_of(topic)}])
        assert broker.requests[-1].body["Topics"][0]["TopicId"] not in map(id_of, TOPICS)
        await client.call("DescribeConfigs", 4, **resources)
        assert broker.requests[-1].body["Resources"][0]["ResourceName"] == topic

    run_prefixed(test)


@pytest.mark.parametrize("api", ["AlterConfigs", "IncrementalAlterConfigs"])
def test_the_settings_of_a_broker_cannot_be_altered(api):
    async def test(client, broker):
        await client.call(api, 1, Resources=[{"ResourceType": 4, "ResourceName": "7"}])

        assert broker.requests[-1].body["Resources"][0]["ResourceType"] == 0

    run_prefixed(test)


@pytest.mark.parametrize("topic", ["payroll", "__consumer_offsets"])
def test_the_id_of_another_topic_is_unknown(topic):
    async def test(client, broker):
        for api, body in (("Fetch", fetched), ("Produce", written)):
            response = await client.call(api, 13, **body(id_of(topic)))
            assert response["Responses"][0]["TopicId"] == id_of(topic)
            assert only_partition(response)["ErrorCode"] == UNKNOWN_TOPIC_ID
        assert broker.appended == []

    run_prefixed(test)


@pytest.mark.parametrize(
    ("pattern", "matched"),
    [
        (".*", ["run-orders"]),
        ("^ord.*$", ["run-orders"]),
        ("(^x)|(^orders)", ["run-orders"]),
        ("payroll|orders", ["run-orders"]),
        ("[^o]rders", []),
        ("[^x]rders", ["run-orders"]),
        (r"\^orders", []),
        # A broker would reject this typing error, which must not close the prefix's group.
        ("orders)|(payroll", []),
    ],
)
def test_a_pattern_matches_only_own_topics(pattern, matched):
    async def test(client, broker):
        await client.call("ConsumerGroupHeartbeat", 1, GroupId="g", SubscribedTopicRegex=pattern)

        sent, found = broker.requests[-1].body["SubscribedTopicRegex"], []
        with suppress(re.error):
            found = [topic for topic in TOPICS if re.fullmatch(sent, topic)]
        assert found == matched

    run_prefixed(test)


@pytest.mark.parametrize(("mechanism", "count"), [("PLAIN", 1), ("SCRAM-SHA-256", 2)])
def test_the_tokens_after_the_first_version_of_the_handshake_pass_unchanged(mechanism, count):
    # The second could be taken for a request's header.
    tokens = [b"\0user\0password", bytes(12)][:count]

    async def test(client, broker):
        await client.call("SaslHandshake", 0, Mechanism=mechanism)
        for token in tokens:
            client.writer.write(sized(token))
            assert await read_frame(client.reader) == b"re:" + token
        await client.call("Produce", 9, **written("orders"))

        assert (broker.tokens, broker.appended) == (tokens, [("run-orders", 0)])

    run_prefixed(test)


def test_a_request_after_a_refused_handshake_is_not_taken_for_a_token():
    """A listener without SASL refuses the handshake, and keeps the connection."""

    async def test(client, broker):
        broker.canned["SaslHandshake"] = {"ErrorCode": ILLEGAL_SASL_STATE}
        await client.call("SaslHandshake", 0, Mechanism="PLAIN")

        with suppress(EOFError):
            await client.call("Produce", 9, **written("orders"))

        assert ("orders", 0) not in broker.appended

    run_prefixed(test)
