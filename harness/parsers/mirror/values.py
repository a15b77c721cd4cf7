"""Refuses the values with which MirrorMaker would not start, or a run could not check it."""

import re

from harness.parsers.mirror.keys import FIRST_IDENTITY_POLICY, Release
from harness.parsers.mirror.model import UnusableFile

PLACEHOLDER = re.compile(r"\$\{|\{\{|^\$\w+$")

_MIRROR = "org.apache.kafka.connect.mirror."
_IDENTITY_POLICY = f"{_MIRROR}IdentityReplicationPolicy"
_CLASSES = {
    "replication.policy.class": (f"{_MIRROR}DefaultReplicationPolicy", _IDENTITY_POLICY),
    "topic.filter.class": (f"{_MIRROR}DefaultTopicFilter",),
    "group.filter.class": (f"{_MIRROR}DefaultGroupFilter",),
    "config.property.filter.class": (f"{_MIRROR}DefaultConfigPropertyFilter",),
}
_NAMES_CLASSES = re.compile(r"\.(class|classes|assignment\.strategy|(de)?serializer)$")
_BYTES = r"(org\.apache\.kafka\.connect\.converters\.)?ByteArray(Converter)?"
_FORMS = (
    (r"exactly\.once\.source\.support", "(?i)enabled|preparing|disabled", "enabled or disabled"),
    (r"exactly\.once\.support", "(?i)required|requested", "required or requested"),
    (r"isolation\.level", "read_(un)?committed", "read_committed or read_uncommitted"),
    (r"acks", "(?i)all|-1|0|1", "all, 1 or 0"),
    (r"auto\.offset\.reset", "earliest|latest|none|by_duration:.+", "earliest or latest"),
    (r"offset-syncs\.topic\.location", "source|target", "source or target"),
    (r"errors\.tolerance", "(?i)none|all", "none or all"),
    (r"transaction\.boundary", "(?i)poll|interval", "poll or interval"),
    (r"enabled|enable\.idempotence|internal\.rest", "(?i)true|false", "true or false"),
    (r"ms|seconds|bytes|size|max|records|retries|partitions|memory", r"[-+]?\d{1,19}", "a number"),
)
"""The end of a key, the values that Kafka accepts for it, and their description."""


def check_value(key: str, label: str, value: str, release: Release) -> None:
    """Raise UnusableFile for the value of a harmless key that has an effect."""
    if PLACEHOLDER.search(value):
        raise UnusableFile(
            f"has a placeholder for {label}, which the run cannot resolve. Write the value."
        )
    for ending, form, description in _FORMS:
        if _ends_with(key, ending) and not re.fullmatch(form, value):
            comment = " A comment needs a line of its own." if "#" in value else ""
            raise UnusableFile(
                f"has a value of {label} that MirrorMaker refuses: write {description}.{comment}"
            )
    if _ends_with(key, r"(key|value|header)\.converter") and not re.fullmatch(_BYTES, value):
        raise UnusableFile(
            f"has a {label} that changes the records, but the run compares each copy with its "
            "record. Use org.apache.kafka.connect.converters.ByteArrayConverter."
        )
    if _ends_with(key, r"connector\.class"):
        raise UnusableFile(
            f"has {label}, which in dedicated mode replaces the class of all three connectors. "
            "Leave it out."
        )
    if _NAMES_CLASSES.search(key):
        _check_classes(key, label, value, release)


def _check_classes(key: str, label: str, value: str, release: Release) -> None:
    known = next((names for name, names in _CLASSES.items() if key.endswith(name)), None)
    if known is None:
        is_kafkas = all(
            each.startswith("org.apache.kafka.") for each in re.findall(r"[^,\s]+", value)
        )
    else:
        is_kafkas = value in known
    if not is_kafkas:
        remedy = f"Use {' or '.join(known)}." if known else "Leave it out."
        raise UnusableFile(
            f"has a class for {label} that is not Kafka's, and the run loads no other. {remedy}"
        )
    if value == _IDENTITY_POLICY and release < FIRST_IDENTITY_POLICY:
        raise UnusableFile(f"has IdentityReplicationPolicy for {label}, which came with 3.0.")


def _ends_with(key: str, ending: str) -> bool:
    return bool(re.search(rf"(^|\.)({ending})$", key))
