"""Advice names a release only for the library, version and effect of a fixed defect."""

import pytest

from harness.core.app.advice import Symptom, advice_lines
from harness.core.app.model import AppSpec
from harness.core.app.traffic import AppProfile
from harness.core.clients.fixes import CLIENT_FIXES, upgrade_advice, upgrade_advice_for_program
from verifiers.checks.checker import CHECKERS


@pytest.mark.parametrize(
    ("anomaly", "library", "version", "fixed"),
    [
        ("nonmonotonic-send", "sarama", "1.47.0", ["1.48.0"]),
        ("nonmonotonic-send", "sarama", "1.48.0", []),
        ("nonmonotonic-send", "sarama", "1.30.1", []),
        ("nonmonotonic-send", "franz-go", "1.47.0", []),
        ("duplicate", "sarama", "1.47.0", []),
        ("lost-write", "sarama", "1.60.0", ["1.61.1"]),
        ("lost-write", "sarama", "1.61.1", []),
        ("client-stuck", "sarama", "1.32.0", ["1.33.0", "1.46.1"]),
        ("client-stuck", "sarama", "1.33.0", ["1.46.1"]),
        ("client-stuck", "sarama", "1.46.1", []),
        ("client-stuck", "librdkafka", "2.1.1", ["2.3.0"]),
        ("client-stuck", "librdkafka", "2.3.0", []),
    ],
)
def test_a_fix_needs_its_library_release_and_anomaly(anomaly, library, version, fixed):
    lines = upgrade_advice(anomaly, library, version)

    for line, release in zip(lines, fixed, strict=True):
        assert line.startswith("may be ")
        assert f"Release {release} fixes it" in line


@pytest.mark.parametrize(
    ("reported", "begins"),
    [
        ("sarama v1.47.0", "may be IBM/sarama issue 2619: "),
        ("sarama dev", "may be IBM/sarama issue 2619, if sarama is older than 1.48.0: "),
        ("sarama v1.2.3", "may be IBM/sarama issue 2619, if sarama is older than 1.48.0: "),
        ("sarama v1.62.0", "usual fix: "),
        ("kgo 1.41.1", "usual fix: "),
    ],
)
def test_the_version_that_an_old_sarama_reports_is_not_its_own(reported, begins):
    spec = AppSpec(command="x", input="in", outputs=("out",), partitions=1)
    seen = Symptom(anomaly="app-disorder", spec=spec, profile=AppProfile(libraries=(reported,)))

    assert advice_lines(seen)[-1].startswith(begins)


def test_a_defect_that_no_release_has_fixed_gets_its_workaround():
    spec = AppSpec(command="x", input="in", outputs=("out",), partitions=1)
    seen = Symptom(anomaly="app-missing", spec=spec, profile=AppProfile(libraries=("kafkajs",)))

    assert advice_lines(seen)[-1].endswith("names every partition that had records.")
    assert upgrade_advice("app-duplicate", "kafkajs", "") == []


def test_each_fix_names_existing_anomalies():
    assert all(name in CHECKERS for fix in CLIENT_FIXES for name in fix.anomalies)


@pytest.mark.parametrize(
    ("library", "is_affected"),
    [
        ("confluent-kafka-python 2.3.0-rdkafka-2.2.0", True),
        ("confluent-kafka-python 2.2.0-rdkafka-2.3.0", False),
        ("confluent-kafka-go 2.2.0", True),
    ],
)
def test_a_binding_has_the_defects_of_its_librdkafka(library, is_affected):
    assert ("4433" in str(upgrade_advice_for_program("app-stuck", [library]))) == is_affected
