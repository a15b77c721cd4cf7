"""Kafka's version numbers, compared as numbers."""

import re
from dataclasses import dataclass

from harness.core.errors import UsageError

DEFAULT_KAFKA = "4.4.0"
BUILD_MARK = "+"
"""Separates the version of a user's build from its checksum, as in "4.5.0-rc1+1f0c9a7e"."""
PATCH_MARK = f"{BUILD_MARK}patch."
"""Separates a version or a build's label from a patch's checksum, as in "4.4.0+patch.1f0c9a7e"."""

FIRST_IDEMPOTENCE = (0, 11)
"""Idempotent and transactional producers, record format v2, leader epochs, DescribeConfigs."""
FIRST_DELETIONS = (1, 0)
"""delete.topic.enable is true by default (KAFKA-5384)."""
FIRST_INCREMENTAL_CONFIGS = (2, 3)
"""IncrementalAlterConfigs (KIP-339)."""
FIRST_ELECTIONS = (2, 4)
"""ElectLeaders, unclean ones included (KIP-460)."""
FIRST_SCRAM_BY_ADMIN = (2, 7)
"""AlterUserScramCredentials (KIP-554)."""
FIRST_PRODUCER_EXPIRY = (3, 4)
"""Producer ids expire independently of transactional ids (KIP-854)."""
FIRST_SCRAM_IN_KRAFT = (3, 5)
"""SCRAM without ZooKeeper (KIP-900)."""
FIRST_LOG_DIRS_IN_KRAFT = (3, 7)
"""KIP-858."""
FIRST_OFFLINE_LOG_DIRS = (1, 0)
"""KIP-112: a broker survives the failure of one of several log directories."""
FIRST_FOLLOWER_FETCH = (2, 4)
"""KIP-392."""
FIRST_SAMPLED_REPLICAS = (2, 8)
"""The fault agent's sampler knows the classes of a partition and its log from this version on."""
FIRST_STRICT_MIN_ISR = (3, 7)
"""The high watermark does not rise below min.insync.replicas (KIP-966, KAFKA-15583)."""
FIRST_KRAFT = (3, 3)
"""KRaft is declared production-ready (KIP-833)."""
FIRST_FEATURE_FLAGS = (3, 9)
"""The storage formatter takes --feature (KIP-1022)."""
FIRST_DYNAMIC_QUORUM = (3, 9)
"""Voters can be added and removed (KIP-853)."""
FIRST_CONSUMER_PROTOCOL = (4, 0)
"""The KIP-848 group protocol is enabled by default."""
FIRST_RENEWED_EPOCHS = (4,)
"""Brokers and the Java client use a new epoch for each transaction (KIP-890, part 2)."""
FIRST_WITHOUT_ZOOKEEPER = (4,)
FIRST_WITH_LARGE_SEGMENTS = (4,)
"""No segment may be smaller than SMALLEST_SEGMENT (KIP-1030)."""
SMALLEST_SEGMENT = 1 << 20
"""Bytes."""

_CONFLUENT = re.compile(r"-(?:ccs|ce)\b|\bcp-[a-z-]+:")
"""A jar's suffix, or an image's name, that marks a Confluent Platform version."""
_CONFLUENT_PATCH = re.compile(r"-cp\d+")
"""Up to Confluent Platform 5.2, jars have Kafka's own version and this suffix."""
_QUALIFIER = re.compile(r"-(?!(?:ccs|ce)$).*")
"""The end of a build's version, such as "-rc1" or "-SNAPSHOT", but not Confluent's mark."""
_ONLY_CONFLUENT = range(6, 9)
"""Major versions that are Confluent's without a mark, because Apache Kafka is far from them."""
_EARLY_CONFLUENT = {(3, 0): (0, 10, 0), (3, 1): (0, 10, 1), (3, 2): (0, 10, 2), (3, 3): (0, 11, 0)}


def numbers(version: str) -> tuple[int, ...]:
    """Return the Apache Kafka version in a version string as numbers; empty if it has none.

    "0.10.2.2" is (0, 10, 2, 2). A Confluent Platform version gives the Kafka release that it is
    based on, with patch level 0 because the two number their patches independently: "7.6.1-ccs" is
    (3, 6, 0). A mixed cluster, "3.9.1 and 4.3.1", gives its oldest version.
    """
    return min(_numbers_of_one(part) for part in version.split(" and "))


def without_patch(version: str) -> str:
    """Return the release, or the label of the build, that a patch was applied to."""
    return version.partition(PATCH_MARK)[0]


def _numbers_of_one(version: str) -> tuple[int, ...]:
    if BUILD_MARK in version:
        version = _QUALIFIER.sub("", version.partition(BUILD_MARK)[0])
    tag = _CONFLUENT_PATCH.sub("", version.rpartition(":")[2])
    digits = tuple(int(part) for part in re.findall(r"\d+", tag))
    if len(digits) < 2 or not (_CONFLUENT.search(version) or digits[0] in _ONLY_CONFLUENT):
        return digits
    release = _kafka_in_confluent(digits[0], digits[1])
    return (*release, 0) if len(digits) > 2 else release


def _kafka_in_confluent(major: int, minor: int) -> tuple[int, ...]:
    """Map a Confluent Platform release to Kafka's, as Confluent's interoperability table does."""
    if major >= 7:
        return (major - 4, minor)
    if major == 6:
        return (2, 6 + minor)
    if major >= 4:
        return (major - 3, minor)
    return _EARLY_CONFLUENT.get((major, minor), (major, minor))


@dataclass(frozen=True, slots=True, kw_only=True)
class Versions:
    """A version range from `since` up to but excluding `before`. An empty bound is open."""

    since: str = ""
    before: str = ""

    def __post_init__(self) -> None:
        if self.since and self.before and numbers(self.since) >= numbers(self.before):
            raise UsageError(
                f"The version range from {self.since} to before {self.before} is empty."
            )

    def __contains__(self, version: object) -> bool:
        parsed = numbers(str(version))
        return numbers(self.since) <= parsed and (not self.before or parsed < numbers(self.before))

    def __str__(self) -> str:
        if self.since and self.before:
            return f"{self.since} to before {self.before}"
        if self.before:
            return f"before {self.before}"
        return f"{self.since} and later" if self.since else "all"
