"""A broker property that the run's topics override is reported."""

import pytest

from kafka_chaos.configuration.broker_defaults import overridden_defaults
from kafka_chaos.configuration.client_settings import warn_once
from kafka_chaos.configuration.setting_text import BY_FIELD
from tests.scenarios import scenario_of


@pytest.fixture
def warnings(caplog):
    def of(**flags):
        warn_once.cache_clear()
        scenario_of(flags)
        return caplog.text

    return of


@pytest.mark.parametrize(
    ("pair", "own", "flags"),
    [
        (
            "log.retention.ms=20000",
            "retention.ms",
            {"app": "cat", "app_input": "i", "app_output": "o"},
        ),
        ("log.retention.minutes=1", "retention.ms", {}),
        ("log.retention.hours=1", "retention.ms", {}),
        ("log.retention.bytes=1000", "retention.bytes", {}),
        ("log.cleanup.policy=compact", "cleanup.policy", {}),
        ("num.partitions=50", "partitions", {}),
        ("log.roll.ms=5", "segment.ms", {"workload": "retention"}),
        ("log.cleaner.delete.retention.ms=5", "delete.retention.ms", {"workload": "compacted"}),
        ("compression.type=lz4", "compression.type", {"topic_config": ["compression.type=gzip"]}),
    ],
)
def test_an_overridden_default_gets_a_warning(pair, own, flags, warnings):
    expected = f"{pair} in --broker-config does not apply to the run's topics, which set {own} "

    assert expected in warnings(broker_config=[pair], **flags)


@pytest.mark.parametrize(
    "pair",
    ["log.retention.ms=-1", "log.roll.ms=5000", "min.insync.replicas=1", "num.io.threads=2"],
)
def test_a_property_that_has_its_effect_gets_none(pair, warnings):
    assert warnings(broker_config=[pair]) == ""


def test_the_brokers_of_a_compose_file_get_it_too(tmp_path, warnings):
    (file := tmp_path / "compose.yaml").write_text(
        "services: {kafka: {image: apache/kafka, environment: {KAFKA_LOG_RETENTION_HOURS: 1, "
        "KAFKA_LISTENERS: 'PLAINTEXT://:9092', KAFKA_ADVERTISED_LISTENERS: 'PLAINTEXT://kafka:9092'}}}"
    )

    assert "log.retention.hours=1 in the Compose file does not apply" in warnings(compose=str(file))


def test_the_warning_names_a_flag_that_exists():
    (warning,) = overridden_defaults(scenario_of({}), (("num.partitions", "50"),), None)

    assert warning.endswith(f"use {BY_FIELD['partitions'].flag}.")
