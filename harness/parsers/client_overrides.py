"""The keys of --producer-config and --consumer-config.

Only listed keys are accepted, within ranges that both libraries take and in which a healthy
cluster keeps working. None of them is a secret, so the run folder can hold their values.

Source: Kafka's ProducerConfig and ConsumerConfig; librdkafka's CONFIGURATION.md.
"""

import difflib
import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Literal

from harness.core.errors import UsageError

Side = Literal["producer", "consumer"]
Pairs = tuple[tuple[str, str], ...]

_MIB = 1024**2
_HOUR_MS = 3_600_000


@dataclass(frozen=True, slots=True)
class Key:
    """A key's values: an inclusive range or a regular expression. `only` names its one library."""

    values: tuple[int, int] | str
    only: Literal["java", "librdkafka"] | None = None


_COMMON: Mapping[str, Key] = {
    "client.rack": Key(r"[!-~]{1,255}"),
    "client.dns.lookup": Key("use_all_dns_ips|resolve_canonical_bootstrap_servers_only"),
    "connections.max.idle.ms": Key((1_000, 24 * _HOUR_MS)),
    "metadata.recovery.strategy": Key("none|rebootstrap"),
    "topic.metadata.refresh.interval.ms": Key((100, _HOUR_MS)),
    "topic.metadata.refresh.fast.interval.ms": Key((1, 10_000), "librdkafka"),
    "reconnect.backoff.ms": Key((0, 10_000)),
    "reconnect.backoff.max.ms": Key((0, 30_000)),
    "retry.backoff.ms": Key((1, 10_000)),
    "retry.backoff.max.ms": Key((1, 30_000)),
    "socket.connection.setup.timeout.ms": Key((1_000, 60_000)),
    "socket.connection.setup.timeout.max.ms": Key((1_000, 120_000), "java"),
    "socket.timeout.ms": Key((1_000, 300_000), "librdkafka"),
    "socket.send.buffer.bytes": Key((4_096, 100_000_000)),
    "socket.receive.buffer.bytes": Key((4_096, 100_000_000)),
    "socket.keepalive.enable": Key("true|false", "librdkafka"),
    "socket.nagle.disable": Key("true|false", "librdkafka"),
    "broker.address.family": Key("any|v4|v6", "librdkafka"),
}
KEYS: Mapping[Side, Mapping[str, Key]] = {
    "producer": {
        **_COMMON,
        "message.max.bytes": Key((1_000_000, 32 * _MIB)),
        "batch.num.messages": Key((1, 1_000_000), "librdkafka"),
        "sticky.partitioning.linger.ms": Key((0, 900_000), "librdkafka"),
        "buffer.memory": Key((8 * _MIB, 128 * _MIB), "java"),
        "max.block.ms": Key((1_000, 60_000), "java"),
        "metadata.max.idle.ms": Key((5_000, _HOUR_MS), "java"),
    },
    "consumer": {
        **_COMMON,
        "auto.offset.reset": Key("earliest|latest|error"),
        "auto.commit.interval.ms": Key((10, 10_000)),
        "request.timeout.ms": Key((1_000, 300_000)),
        "default.api.timeout.ms": Key((1_000, 300_000), "java"),
        # The brokers' default group.min.session.timeout.ms and group.max.session.timeout.ms.
        "session.timeout.ms": Key((6_000, 1_800_000)),
        "heartbeat.interval.ms": Key((100, 600_000)),
        "max.poll.interval.ms": Key((6_000, 24 * _HOUR_MS)),
        "max.poll.records": Key((1, 100_000), "java"),
        "fetch.min.bytes": Key((1, 100_000_000)),
        "fetch.max.bytes": Key((1_000_000, 100 * _MIB)),
        "fetch.wait.max.ms": Key((0, 10_000)),
        "max.partition.fetch.bytes": Key((1, 100 * _MIB)),
        "fetch.error.backoff.ms": Key((0, 10_000), "librdkafka"),
        "fetch.queue.backoff.ms": Key((0, 10_000), "librdkafka"),
        "queued.min.messages": Key((1, 10_000_000), "librdkafka"),
        "queued.max.messages.kbytes": Key((1_024, 2_097_151), "librdkafka"),
    },
}
"""Keyed by librdkafka's name, where it has one."""

FLAG_OF_PRODUCER_KEY: Mapping[str, str] = {
    "acks": "--acks",
    "enable.idempotence": "--idempotence",
    "retries": "--retries",
    "max.in.flight.requests.per.connection": "--max-in-flight",
    "linger.ms": "--linger-ms",
    "batch.size": "--batch-size",
    "delivery.timeout.ms": "--delivery-timeout",
    "request.timeout.ms": "--request-timeout",
    "compression.type": "--compression",
    "transaction.timeout.ms": "--transaction-timeout",
}
"""Keys that set a field of the contract or the workload, exactly as their flag does."""

_ALIASES = {
    "metadata.max.age.ms": "topic.metadata.refresh.interval.ms",
    "send.buffer.bytes": "socket.send.buffer.bytes",
    "receive.buffer.bytes": "socket.receive.buffer.bytes",
    "max.request.size": "message.max.bytes",
    "fetch.max.wait.ms": "fetch.wait.max.ms",
    "fetch.message.max.bytes": "max.partition.fetch.bytes",
    "request.required.acks": "acks",
    "message.send.max.retries": "retries",
    "max.in.flight": "max.in.flight.requests.per.connection",
    "queue.buffering.max.ms": "linger.ms",
    "message.timeout.ms": "delivery.timeout.ms",
    "compression.codec": "compression.type",
}
_RESET_ALIASES = {
    "smallest": "earliest",
    "beginning": "earliest",
    "largest": "latest",
    "end": "latest",
    "none": "error",
}
_REJECTED = {
    r"security\..*|sasl\..*|ssl\..*|enable\.ssl\..*": "use --client-config or --security",
    r"bootstrap\.servers|metadata\.broker\.list": "use --bootstrap or --compose",
    r"transactional\.id": "use --workload transactional, which sets one per producer",
    r"isolation\.level": (
        "consumers use read_committed, and --workload transactional also runs read_uncommitted ones"
    ),
    r"enable\.auto\.(commit|offset\.store)": "use --workload consumer_group with --commits",
    r"partition\.assignment\.strategy|group\.(protocol|remote\.assignor)": (
        "use --workload consumer_group with --assignor"
    ),
    r"enable\.partition\.eof": "use --workload consumer_group with --partition-eof",
    r"partitioner(\..*)?": "use --partitioning",
    r"(group|group\.instance|client)\.id": "each run chooses its own ids",
    r"(key|value)\.(de)?serializer|interceptor\.classes|check\.crcs": (
        "the verifier must receive each record's bytes unchanged and checked"
    ),
}


def parse_overrides(side: Side, pairs: Iterable[tuple[str, str]]) -> dict[str, str]:
    """Return the settings under librdkafka's names, or raise UsageError.

    The values of `FLAG_OF_PRODUCER_KEY` are checked by the fields that they set.
    """
    settings: dict[str, str] = {}
    for written, text in pairs:
        name, value = _ALIASES.get(written, written), text
        if side == "producer" and name in FLAG_OF_PRODUCER_KEY:
            value = text.lower()
        elif name in KEYS[side]:
            value = _checked(side, written, text, KEYS[side][name])
        else:
            raise UsageError(f"--{side}-config cannot set {_why_not(side, written)}")
        if settings.setdefault(name, value) != value:
            raise UsageError(f"--{side}-config sets {written} twice: remove one of the values.")
    return settings


def _checked(side: Side, name: str, text: str, key: Key) -> str:
    if isinstance(key.values, tuple):
        low, high = key.values
        if re.fullmatch(r"[0-9]{1,12}", text) and low <= int(text) <= high:
            return str(int(text))
        expected = f"a whole number from {low:,} to {high:,}"
    elif name == "client.rack":
        if re.fullmatch(key.values, text):
            return text
        expected = "a rack name without spaces"
    else:
        value = text.lower()
        value = _RESET_ALIASES.get(value, value) if name == "auto.offset.reset" else value
        if re.fullmatch(key.values, value):
            return value
        expected = f"one of {key.values.replace('|', ', ')}"
    raise UsageError(f"--{side}-config {name} must be {expected}, not {text!r}.")


def _why_not(side: Side, name: str) -> str:
    for pattern, advice in _REJECTED.items():
        if re.fullmatch(pattern, name):
            return f"{name}: {advice}."
    names = {
        "producer": {*KEYS["producer"], *FLAG_OF_PRODUCER_KEY},
        "consumer": {*KEYS["consumer"]},
    }
    other = "consumer" if side == "producer" else "producer"
    if _ALIASES.get(name, name) in names[other]:
        return f"{name}: use --{other}-config."
    aliases = [alias for alias, own in _ALIASES.items() if own in names[side]]
    near = difflib.get_close_matches(name, [*names[side], *aliases], n=1, cutoff=0.8)
    hint = f"Did you mean {near[0]}?" if near else "docs/reference/workloads.md lists the keys."
    return f"{name}: it is not a supported {side} setting. {hint}"


def reject_other_library(side: Side, pairs: Pairs, library: str) -> None:
    """Raise UsageError for a key that the library, "java" or "librdkafka", does not have."""
    for name in parse_overrides(side, pairs):
        only = KEYS[side][name].only
        if only not in (None, library):
            raise UsageError(
                f"--{side}-config {name} is a setting of the {only} client only: "
                "remove it, or choose that library with --client."
            )


def reject_keys_except(side: Side, pairs: Pairs, keys: Iterable[str], *, library: str) -> None:
    """Raise UsageError for a setting that is not among a library's `keys`, by Java's names."""
    # The harness applies these two itself.
    known = {"auto.offset.reset", "auto.commit.interval.ms", *(_ALIASES.get(k, k) for k in keys)}
    for name, _ in pairs:
        if _ALIASES.get(name, name) not in known:
            raise UsageError(
                f"--{side}-config {name} cannot be passed to {library}: remove it. "
                "docs/reference/clients.md lists the settings of each library."
            )
