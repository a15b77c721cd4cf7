"""--producer-config and --consumer-config."""

import pytest
from confluent_kafka import Consumer, Producer

from harness.core.errors import UsageError
from harness.parsers.client_overrides import KEYS
from kafka_chaos.cli.scenario_file import scenario_flags
from tests.scenarios import configured, restored, scenario_of
from workloads.clients.client_config import (
    consumer_config,
    overridden,
    producer_config,
    subscriber_config,
)
from workloads.clients.foreign_pipe import kafka_config


@pytest.mark.parametrize("workload", ["send_poll", "transactional", "consumer_group"])
def test_settings_reach_the_clients_but_not_the_final_read(workload):
    plain = scenario_of({"workload": workload})
    scenario = scenario_of(
        {
            "workload": workload,
            "producer_config": ["metadata.max.age.ms=700"],
            "consumer_config": ["client.rack=a", "fetch.max.wait.ms=250"],
        }
    )

    for client in scenario.workload.clients(scenario.contract):
        java = kafka_config(client.settings["config"])
        if client.role == "producer":
            assert (java["metadata.max.age.ms"], java.get("client.rack")) == ("700", None)
        else:
            assert (java["client.rack"], java["fetch.max.wait.ms"]) == ("a", "250")
    assert scenario.workload.readers(scenario.contract) == plain.workload.readers(plain.contract)


@pytest.mark.parametrize(("client", "chosen"), [("librdkafka", "None"), (None, "java:3.9.1")])
def test_librdkafka_without_a_version_replaces_the_client_of_a_scenario(
    client, chosen, monkeypatch
):
    scenario = scenario_of({"client": "java:3.9.1"})
    monkeypatch.setattr("kafka_chaos.configuration.configure.SCENARIOS", {"mine": lambda: scenario})

    assert str(configured("mine", client=client).client) == chosen


def test_keys_that_change_the_guarantees_update_the_contract():
    pairs = ["request.required.acks=1", "retries=0", "max.in.flight=1", "compression.type=lz4"]
    flags = {"acks": "1", "retries": 0, "max_in_flight": 1, "compression": "lz4"}

    scenario, expected = scenario_of({"producer_config": pairs}), scenario_of(flags)

    assert (scenario.contract, scenario.workload) == (expected.contract, expected.workload)


def test_python_settings_survive_again_and_a_scenario_file():
    scenario = configured(
        "mixed",
        producer_config={"enable.idempotence": False, "retry.backoff.ms": 200},
        consumer_config={"client.rack": "a"},
    )

    again = restored(scenario)

    assert not again.contract.idempotent
    assert again.workload == scenario.workload
    assert scenario_flags(scenario)["producer-config"] == ["retry.backoff.ms=200"]


def test_offset_reset_latest_is_a_recorded_seek_and_spares_the_group():
    scenario = scenario_of({"consumer_config": ["auto.offset.reset=latest"]})

    assert {
        (each.settings["config"]["auto.offset.reset"], each.settings.get("resets_to_end"))
        for each in scenario.workload.watchers()
    } == {("error", True), ("earliest", None)}


@pytest.mark.parametrize(("session_ms", "limit_s"), [(6_000, 26), (90_000, 190)])
def test_only_longer_timeouts_move_the_limit_for_a_stuck_group(session_ms, limit_s):
    pairs = [f"session.timeout.ms={session_ms}", f"max.poll.interval.ms={max(session_ms, 10_000)}"]

    scenario = scenario_of({"workload": "consumer_group", "consumer_config": pairs})

    assert scenario.workload.stuck_after_s == max(76, limit_s)


@pytest.mark.parametrize(
    ("side", "pair", "flags", "sentence"),
    [
        ("producer", "acks=1", {"acks": "all"}, "and --acks differ"),
        ("producer", "acks=2", {}, "--producer-config acks"),
        ("producer", "transactional.id=a", {}, "--workload transactional"),
        ("producer", "sasl.password=hush", {}, "--client-config"),
        ("producer", "value.serializer=a", {}, "bytes unchanged"),
        ("producer", "fetch.min.bytes=1", {}, "use --consumer-config"),
        ("producer", "retry.backoff.ms=9000", {"available_within": "10s"}, "--available-within"),
        ("consumer", "client.rak=a", {}, "Did you mean client.rack"),
        ("consumer", "enable.auto.commit=true", {}, "--commits"),
        ("consumer", "group.id=a", {}, "its own ids"),
        ("consumer", "isolation.level=read_uncommitted", {}, "--workload transactional"),
        ("consumer", "session.timeout.ms=10s", {}, "whole number from 6,000"),
        ("consumer", "heartbeat.interval.ms=9000", {}, "session.timeout.ms of at least 11000"),
        ("consumer", "max.poll.records=5", {}, "java client only"),
        ("consumer", "socket.timeout.ms=5000", {"client": "java:3.9.1"}, "librdkafka client only"),
        ("consumer", "auto.offset.reset=latest", {"workload": "consumer_group"}, "use earliest"),
    ],
)
def test_rejected_settings(side, pair, flags, sentence):
    with pytest.raises(UsageError, match=sentence) as error:
        scenario_of({f"{side}_config": [pair], **flags})

    assert "hush" not in str(error.value)


@pytest.mark.parametrize(
    ("side", "base"),
    [
        ("producer", producer_config(scenario_of({}).contract)),
        ("consumer", subscriber_config("read_committed", group="g")),
        ("consumer", consumer_config("read_committed") | {"group.id": "unused"}),
    ],
)
def test_librdkafka_accepts_both_ends_of_every_range(side, base):
    rejected = set()
    for name, key in KEYS[side].items():
        values = key.values.split("|") if isinstance(key.values, str) else key.values
        for value in () if key.only == "java" else values:
            try:
                config = overridden(base, side, ((name, str(value)),)) | {"log_level": 0}
            except UsageError:
                rejected.add(name)
                continue
            (Producer if side == "producer" else Consumer)(config).close()

    # These have a lower bound that depends on another setting.
    assert rejected <= {
        "reconnect.backoff.max.ms",
        "retry.backoff.max.ms",
        "socket.timeout.ms",
        "request.timeout.ms",
        "heartbeat.interval.ms",
    }
