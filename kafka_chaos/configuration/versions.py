"""Reject misspelt versions without asking Maven Central, for commands that start nothing."""

import re

from harness.core.builds.upgrade_paths import is_release
from harness.core.deployment.needs import cluster_to_start
from harness.core.errors import UsageError
from harness.core.scenario import Scenario
from harness.core.version import DEFAULT_KAFKA, numbers

_RELEASE = re.compile(r"0\.1[01]\.\d\.\d|[1-9]\d?\.(0|[1-9]\d?)\.\d", re.ASCII)
_OLDEST = (0, 10, 2)
_LAST_MINOR = {1: 1, 2: 8, 3: 9}
"""The last minor release of each major version that has a successor."""


def reject_misspelt_versions(scenario: Scenario) -> list[str]:
    """Raise UsageError if a version that the run would download cannot be an Apache Kafka release.

    Returns a note for each version that is too new to tell.
    """
    cluster, client = cluster_to_start(scenario), scenario.client
    versions = [client.version] if client and client.kind == "java" else []
    if cluster.has_built_in_image and cluster.kafka_dist is None:
        versions.append(cluster.unpatched_kafka)
    if cluster.upgrade_to is not None and is_release(cluster.upgrade_to):
        versions.append(cluster.upgrade_to)
    for version in versions:
        _check_release(version)
    return [
        f"Kafka {version} is newer than {DEFAULT_KAFKA}: a run checks whether it exists."
        for version in versions
        if numbers(version) > numbers(DEFAULT_KAFKA)
    ]


def _check_release(version: str) -> None:
    if not _RELEASE.fullmatch(version):
        raise UsageError(
            f"{version!r} is not a Kafka version: write it in full, as in {DEFAULT_KAFKA}."
        )
    major, minor, *_ = parts = tuple(map(int, version.split(".")))
    is_far_ahead = major > numbers(DEFAULT_KAFKA)[0] + 1
    if parts < _OLDEST or minor > _LAST_MINOR.get(major, 20) or is_far_ahead:
        raise UsageError(
            f"There is no supported Apache Kafka {version}: choose a release from 0.10.2.0 on, "
            f"such as {DEFAULT_KAFKA}."
        )
