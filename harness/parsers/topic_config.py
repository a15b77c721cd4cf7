"""The topic settings that --topic-config accepts, and the combinations that can be verified."""

import difflib
from collections.abc import Mapping
from dataclasses import dataclass

from harness.core.contract import Contract
from harness.core.errors import UsageError
from harness.core.version import FIRST_WITH_LARGE_SEGMENTS, SMALLEST_SEGMENT, numbers
from harness.parsers.client_overrides import Pairs

_INT, _LONG = 2**31 - 1, 2**63 - 1
_BOOLEAN = ("true", "false")
_POLICIES = ("delete", "compact", "compact,delete", "delete,compact")
_BATCH_OVERHEAD_BYTES = 1024


@dataclass(frozen=True, slots=True)
class _Key:
    """A setting's valid values, as choices or as an inclusive range, and its first version."""

    values: tuple[str, ...] | tuple[int, int] | tuple[float, float]
    since: tuple[int, ...] = ()


_KEYS: Mapping[str, _Key] = {
    "cleanup.policy": _Key(_POLICIES),
    "compression.type": _Key(("producer", "uncompressed", "gzip", "snappy", "lz4", "zstd")),
    "compression.gzip.level": _Key((1, 9), since=(3, 8)),
    "compression.lz4.level": _Key((1, 17), since=(3, 8)),
    "compression.zstd.level": _Key((-131_072, 22), since=(3, 8)),
    "delete.retention.ms": _Key((0, _LONG)),
    "file.delete.delay.ms": _Key((0, _LONG)),
    "flush.messages": _Key((1, _LONG)),
    "flush.ms": _Key((0, _LONG)),
    "index.interval.bytes": _Key((0, _INT)),
    "local.retention.bytes": _Key((-2, _LONG), since=(3, 6)),
    "local.retention.ms": _Key((-2, _LONG), since=(3, 6)),
    "max.compaction.lag.ms": _Key((1, _LONG), since=(2, 3)),
    "max.message.bytes": _Key((0, _INT)),
    "message.timestamp.after.max.ms": _Key((0, _LONG), since=(3, 6)),
    "message.timestamp.before.max.ms": _Key((0, _LONG), since=(3, 6)),
    "message.timestamp.type": _Key(("CreateTime", "LogAppendTime")),
    "min.cleanable.dirty.ratio": _Key((0.0, 1.0)),
    "min.compaction.lag.ms": _Key((0, _LONG)),
    "preallocate": _Key(_BOOLEAN),
    "retention.bytes": _Key((-1, _LONG)),
    "retention.ms": _Key((-1, _LONG)),
    "segment.bytes": _Key((14, _INT)),
    "segment.index.bytes": _Key((1024, _INT)),
    "segment.jitter.ms": _Key((0, _LONG)),
    "segment.ms": _Key((1, _LONG)),
}

_FLAG_OF_KEY = {
    "min.insync.replicas": "--min-isr",
    "unclean.leader.election.enable": "--unclean-election",
    "remote.storage.enable": "--workload retention --tiered on",
}

_ORDERED = (
    ("min.compaction.lag.ms", "max.compaction.lag.ms"),
    ("local.retention.ms", "retention.ms"),
    ("local.retention.bytes", "retention.bytes"),
)
"""Pairs of settings of which Kafka requires the first not to exceed the second."""


def parse_topic_config(pairs: Pairs) -> dict[str, str]:
    """Return the settings by key, or raise UsageError for an unsupported key or value."""
    config: dict[str, str] = {}
    for key, given in pairs:
        if key in _FLAG_OF_KEY:
            raise UsageError(f"--topic-config cannot set {key}: use {_FLAG_OF_KEY[key]}.")
        if key not in _KEYS:
            similar = difflib.get_close_matches(key, _KEYS, n=1, cutoff=0.8)
            hint = f"did you mean {similar[0]}?" if similar else "see docs/reference/workloads.md."
            raise UsageError(f"--topic-config does not support {key}: {hint}")
        value = _valid_value(key, given.replace(" ", ""))
        if config.setdefault(key, value) != value:
            raise UsageError(f"--topic-config sets {key} to both {config[key]} and {value}.")
    return config


def _valid_value(key: str, text: str) -> str:
    values = _KEYS[key].values
    low, high = values[0], values[-1]
    if isinstance(low, str) or isinstance(high, str):
        for choice in map(str, values):
            if choice.lower() == text.lower():
                return choice
        expected = f"one of {'; '.join(map(str, values))}"
    else:
        try:
            if low <= (number := type(low)(text)) <= high:
                return str(number)
        except ValueError:
            pass
        kind = "a whole number" if isinstance(low, int) else "a number"
        expected = f"{kind} from {low}" + ("" if high == _LONG else f" to {high}")
    raise UsageError(f"--topic-config {key} must be {expected}, not {text!r}.")


def reject_unusable(
    config: Mapping[str, str], contract: Contract, *, kafka: str, record_size_bytes: int
) -> None:
    """Raise UsageError if Kafka would reject the topic, or a healthy broker the producers' records.

    `config` is the topic's complete configuration.
    """
    version = numbers(kafka)
    for key in config.keys() & _KEYS.keys():
        if version and version < (since := _KEYS[key].since):
            first = ".".join(map(str, since))
            raise UsageError(
                f"Kafka {kafka} has no topic setting {key}: it needs {first} or later."
            )
    for lower, upper in _ORDERED:
        if 0 <= int(config.get(upper, -1)) < int(config.get(lower, -1)):
            raise UsageError(f"{lower}={config[lower]} must not exceed {upper}={config[upper]}.")
    segment_bytes = int(config.get("segment.bytes", SMALLEST_SEGMENT))
    if version >= FIRST_WITH_LARGE_SEGMENTS and segment_bytes < SMALLEST_SEGMENT:
        raise UsageError(
            f"Kafka {kafka} needs a segment.bytes of at least {SMALLEST_SEGMENT}: use segment.ms "
            "to roll segments sooner."
        )
    batch_bytes = max(contract.batch_size_bytes, record_size_bytes + _BATCH_OVERHEAD_BYTES)
    for key in ("max.message.bytes", "segment.bytes"):
        if int(config.get(key, batch_bytes)) < batch_bytes:
            raise UsageError(
                f"With {key}={config[key]}, brokers would reject batches of up to {batch_bytes} "
                "bytes: raise it, or lower --batch-size and --record-size."
            )
    for key in ("message.timestamp.before.max.ms", "message.timestamp.after.max.ms"):
        if int(config.get(key, _LONG)) < contract.delivery_timeout_ms:
            raise UsageError(
                f"With {key}={config[key]}, brokers could reject records that a fault delays: "
                f"raise it to the delivery timeout, {contract.delivery_timeout_ms}."
            )
