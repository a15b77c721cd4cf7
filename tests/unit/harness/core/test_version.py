"""Version strings of Apache Kafka and Confluent Platform, read as Apache Kafka versions."""

import pytest

from harness.cluster.agent import Jvm
from harness.cluster.docker.compose_files.adapt import kafka_version
from harness.core.version import Versions, numbers

KAFKA_BY_CONFLUENT = {
    "3.0": (0, 10, 0), "3.1": (0, 10, 1), "3.2": (0, 10, 2), "3.3": (0, 11, 0),
    "4.0": (1, 0), "4.1": (1, 1),
    "5.0": (2, 0), "5.1": (2, 1), "5.2": (2, 2), "5.3": (2, 3), "5.4": (2, 4), "5.5": (2, 5),
    "6.0": (2, 6), "6.1": (2, 7), "6.2": (2, 8),
    "7.0": (3, 0), "7.3": (3, 3), "7.6": (3, 6), "7.9": (3, 9),
    "8.0": (4, 0), "8.1": (4, 1),
}  # fmt: skip


@pytest.mark.parametrize(
    "spelling", ["{}.2-ccs", "{}.0-ce", "confluentinc/cp-kafka:{}.1", "cp-server:{}.1-1-ubi8"]
)
def test_confluent_versions_map_to_the_kafka_release_they_contain(spelling):
    mapped = {line: numbers(spelling.format(line)) for line in KAFKA_BY_CONFLUENT}

    assert mapped == {line: (*kafka, 0) for line, kafka in KAFKA_BY_CONFLUENT.items()}


@pytest.mark.parametrize(
    ("version", "expected"),
    [
        ("3.3.1", (3, 3, 1)),
        ("4.1.0", (4, 1, 0)),
        ("5.0.0", (5, 0, 0)),
        ("0.10.2.2", (0, 10, 2, 2)),
        ("7.6.0", (3, 6, 0)),
        ("7.6.1.arm64", (3, 6, 0)),
        ("7.6", (3, 6)),
        ("2.0.1-cp4", (2, 0, 1)),
        ("4.3.1 and 7.6.0-ccs", (3, 6, 0)),
        ("confluentinc/cp-kafka:latest", ()),
        ("unknown", ()),
    ],
)
def test_other_spellings(version, expected):
    assert numbers(version) == expected


def test_version_dependent_decisions_use_the_kafka_release():
    assert "7.6.0-ccs" in Versions(since="3.6.0", before="3.7")
    assert "7.9.0-ce" not in Versions(since="4.0")


def test_a_mixed_cluster_lists_its_oldest_kafka_release_first():
    jvms = [
        Jvm(pid_inside=1, words=(), jars=(f"/libs/kafka-clients-{version}.jar",))
        for version in ("4.3.1", "7.6.0-ccs")
    ]

    assert kafka_version(jvms) == "7.6.0-ccs and 4.3.1"
