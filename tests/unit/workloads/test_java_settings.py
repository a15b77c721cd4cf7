"""The settings that use the Java client as applications do, and how a search samples them."""

import pytest

from harness.core.errors import UsageError
from harness.core.workload_hooks import workload_hooks
from kafka_chaos.campaigns.search.sampled_settings import without_unsupported
from kafka_chaos.configuration.configure import configure
from kafka_chaos.configuration.setting_text import read_flags
from tests.scenarios import scenario_of
from tests.unit import search_fixture

SPLITTING = {"client": "java", "flush_every": 50, "split_batches": "on"}


def sampled(**given):
    make = without_unsupported(configure, read_flags(given))
    flags = (search_fixture.sampled(given, n, kafka="4.2.0") for n in range(30))
    # The search discards candidates whose settings conflict.
    usable = (
        f for f in flags if not (f.get("mixed_protocols") and f.get("assignor") == "consumer")
    )
    return [make(read_flags({"kafka": "4.2.0", **each})) for each in usable]


def test_the_java_client_has_the_version_of_the_brokers():
    assert str(scenario_of({"client": "java", "kafka": "3.9.1"}).client) == "java:3.9.1"


@pytest.mark.parametrize(
    ("flags", "size"),
    [
        ({"client": "java"}, 16_384),
        ({"client": "java", "client_defaults": "on"}, 16_384),
        ({"client": "java", "batch_size": 1_000_000}, 1_000_000),
        ({"client": "java", "producer_config": ["batch.size=1000000"]}, 1_000_000),
        ({}, 1_000_000),
    ],
)
def test_the_java_client_has_its_own_batch_size_unless_one_is_given(flags, size):
    scenario = scenario_of(flags)

    assert scenario.workload.clients(scenario.contract)[0].settings["config"]["batch.size"] == size


def test_split_parts_fit_into_the_topic_and_only_compressed_batches_do_not():
    scenario = scenario_of(SPLITTING | {"topic_partitions": 3, "producers": 1})

    topic = dict(scenario.workload.topics(scenario.contract)[0].config)
    producer = scenario.workload.clients(scenario.contract)[0].settings["config"]

    assert int(topic["max.message.bytes"]) == producer["batch.size"] == 61 + 11 * 110
    assert (producer["compression.type"], topic["compression.type"]) == ("lz4", "uncompressed")


@pytest.mark.parametrize(
    ("flags", "message"),
    [
        ({"flush_every": 5}, "--flush-every needs Kafka's Java client"),
        ({"workload": "consumer_group", "commits": "auto-polled", "client": "aiokafka"}, "java"),
        ({"client": "java", "image": "apache/kafka:4.0.0"}, "write the version"),
        (SPLITTING | {"flush_every": -1}, "cannot be -1"),
        (SPLITTING | {"flush_every": 0}, "add --flush-every"),
        (SPLITTING | {"idempotence": "off"}, "--max-in-flight 1"),
        (SPLITTING | {"topic_config": ["compression.type=gzip"]}, "sets compression.type"),
    ],
)
def test_what_cannot_be_verified_is_rejected(flags, message):
    with pytest.raises(UsageError, match=message):
        scenario_of(flags)


@pytest.mark.parametrize(
    ("workload", "flags"),
    [
        ("send_poll", {"--flush-every", "--split-batches"}),
        ("consumer_group", {None}),
    ],
)
def test_a_search_gives_some_runs_few_java_clients(workload, flags):
    scenarios = sampled(workload=workload)

    java = [each.workload for each in scenarios if str(each.client) == "java:4.2.0"]

    assert 0.2 < len(java) / len(scenarios) < 0.7
    assert {workload_hooks(each).java_flag for each in java} == flags
    assert {each.producers for each in java} == {1}


@pytest.mark.parametrize(
    "given", [{"producers": 6}, {"client": "sarama"}, {"image": "apache/kafka:4.2.0"}]
)
def test_a_search_leaves_out_java_where_it_does_not_fit(given):
    for scenario in sampled(**given):
        assert not str(scenario.client).startswith("java")
        assert workload_hooks(scenario.workload).java_flag is None
