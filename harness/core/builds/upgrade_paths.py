"""The rolling upgrades that Kafka supports, from the upgrade notes of its releases."""

import re
from collections.abc import Mapping

from harness.core.builds.distribution import read_distribution
from harness.core.builds.patch import read_patch
from harness.core.version import FIRST_WITHOUT_ZOOKEEPER, numbers

INSTALLED_VERSION = "installed_version"
"""The evidence of an injection that switched nodes to another version, by node id."""
PROTOCOL_VERSION = "protocol_version"
"""The evidence of a heal after which a version's protocol and all of its features are in effect."""

_METADATA_VERSION_OF_3_3 = 7
_FIRST_ZOOKEEPER_3_5 = (2, 4)
_FIRST_ZOOKEEPER_3_8 = (3, 6)
_LAST_RELEASES = (
    "3.3.2",
    "3.4.1",
    "3.5.2",
    "3.6.2",
    "3.7.2",
    "3.8.1",
    "3.9.2",
    "4.0.2",
    "4.1.2",
    "4.2.1",
    "4.3.1",
    "4.4.0",
)
_WITHOUT_FEATURES = (
    ("4.0.2", ("eligible.leader.replicas.version", 0)),
    ("3.9.2", ("transaction.version", 1)),
)
"""The last release in which a feature that adds a guarantee was at most at this level by default.

Newest first. Source: KIP-966, and part 2 of KIP-890.
"""


def is_release(target: str) -> bool:
    """Return whether an upgrade's target is a version number, and not the path of a build."""
    return re.fullmatch(r"[\d.]*\d", target) is not None


def version_of_target(target: str, patch: str | None = None) -> str:
    """Return a target's version, or its label if it is a build or has a patch."""
    version = target if is_release(target) else read_distribution(target).label
    return version if patch is None else version + read_patch(patch).suffix


def unsupported_upgrade(
    old: str, new: str, *, has_zookeeper: bool, features: Mapping[str, int]
) -> str | None:
    """Return why Kafka cannot be upgraded between two versions, or None if it can."""
    if new == old:
        return f"The cluster already runs Kafka {new}: choose an older --kafka, or rolling_restart."
    if numbers(new) < numbers(old):
        return f"Kafka {new} is older than {old}, and upgrade does not downgrade: set --kafka."
    if numbers(new) >= FIRST_WITHOUT_ZOOKEEPER:
        if has_zookeeper:
            return (
                f"Kafka {old} in ZooKeeper mode cannot be upgraded to {new}, which has only KRaft: "
                "upgrade to 3.9, or start from KRaft on 3.3 or later."
            )
        if features.get("metadata.version", _METADATA_VERSION_OF_3_3) < _METADATA_VERSION_OF_3_3:
            return f"Kafka {new} needs metadata.version {_METADATA_VERSION_OF_3_3} (3.3) or later."
    if numbers(old) < _FIRST_ZOOKEEPER_3_5 and numbers(new) >= _FIRST_ZOOKEEPER_3_8:
        return (
            f"Kafka {new} does not support the ZooKeeper of Kafka {old} (KIP-902): upgrade to a "
            "version from 2.4 to 3.5 first."
        )
    return None


def previous_release(kafka: str) -> str | None:
    """Return the last release of the series before a version's; None before KRaft had two."""
    series = numbers(kafka)[:2]
    earlier = [each for each in _LAST_RELEASES if numbers(each)[:2] < series]
    return earlier[-1] if earlier else None


def protocol_of(kafka: str, features: Mapping[str, int]) -> str:
    """Return the release whose guarantees a cluster has that was formatted with these levels."""
    protocol = kafka
    for release, (name, level) in _WITHOUT_FEATURES:
        if numbers(kafka)[:2] > numbers(release)[:2]:
            if features.get(name, level + 1) > level:
                break
            protocol = release
    return protocol


def earlier_feature_levels(kafka: str) -> list[tuple[tuple[str, int], ...]]:
    """Return the values of `--feature` with which a version acts like each earlier release."""
    version = numbers(kafka)[:2]
    levels = [level for release, level in _WITHOUT_FEATURES if version > numbers(release)[:2]]
    return [tuple(levels[: count + 1]) for count in range(len(levels))]
