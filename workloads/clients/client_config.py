"""librdkafka settings for a contract, with timeouts that suit fault injection.

librdkafka's defaults are 30 s to connect and 60 s for a request. With them, every network
partition would cause a minute of silence that reveals nothing about the cluster.
"""

from collections.abc import Iterable
from typing import Literal

from harness.core.clients.producer_settings import GUARANTEE_KEYS
from harness.core.contract import Contract
from harness.core.errors import UsageError
from harness.core.workload import ClientSpec
from harness.parsers.client_overrides import Pairs, Side, parse_overrides

ConfigValue = str | int | float | bool
Config = dict[str, ConfigValue]

Isolation = Literal["read_committed", "read_uncommitted"]
Compression = Literal["none", "gzip", "snappy", "lz4", "zstd"]

_COMMON: Config = {
    # Time out on a host that drops packets while the fault is still active.
    "socket.connection.setup.timeout.ms": 3_000,
    "socket.timeout.ms": 10_000,
    # Reconnect quickly, or recovery would look slower than it is.
    "reconnect.backoff.ms": 50,
    "reconnect.backoff.max.ms": 1_000,
    # Clients learn of a new leader from metadata, by default only every five minutes.
    "topic.metadata.refresh.interval.ms": 5_000,
    "topic.metadata.refresh.fast.interval.ms": 100,
}

PRODUCER_NICENESS = 10
"""Gives brokers about 90% of a CPU that they share with a producer.

With five requests in flight and more records queued, librdkafka busy-polls for a response. That
uses a core per slow broker and slows the brokers further (docs/results/findings.md).
"""

SLOW_CALLBACK_EVERY = 10
"""With --callback-time, one of so many delivery callbacks is slow."""

_TIMEOUT_SETTINGS = (
    "delivery.timeout.ms",
    "request.timeout.ms",
    "session.timeout.ms",
    "socket.timeout.ms",
)
"""In librdkafka, `request.timeout.ms` is the leader's wait for its followers, and
`socket.timeout.ms` is the client's wait for a response (CONFIGURATION.md).
"""

_SESSION, _MAX_POLL = "session.timeout.ms", "max.poll.interval.ms"
_SESSION_SETTINGS = {"session.timeout.ms", "heartbeat.interval.ms"}
_ORDERED_SETTINGS = (
    ("reconnect.backoff.ms", "reconnect.backoff.max.ms", 0),
    ("retry.backoff.ms", "retry.backoff.max.ms", 0),
    ("fetch.wait.max.ms", "socket.timeout.ms", 1_000),
    ("heartbeat.interval.ms", "session.timeout.ms", 2_000),
    ("session.timeout.ms", "max.poll.interval.ms", 0),
)
"""Pairs of settings, and the milliseconds by which the second must exceed the first."""


def limits_s(clients: Iterable[ClientSpec]) -> tuple[float, ...]:
    """Return the clients' distinct timeouts in ascending order.

    None of them depends on acks, so runs that differ only in acks are comparable.
    """
    configs: Iterable[Config] = (client.settings.get("config", {}) for client in clients)
    timeouts_ms = {
        float(config[name]) for config in configs for name in _TIMEOUT_SETTINGS if name in config
    }
    return tuple(sorted(limit_ms / 1000 for limit_ms in timeouts_ms))


def overridden(config: Config, side: Side, pairs: Pairs) -> Config:
    """Return `config` with --producer-config or --consumer-config, or raise UsageError."""
    user: Config = {**parse_overrides(side, pairs)}
    if not user:
        return config
    # A group keeps "earliest", and `workloads.clients.consumer` applies the policy for the others.
    user.pop("auto.offset.reset", None)
    if "request.timeout.ms" in user:
        # The Java consumer's name for librdkafka's socket.timeout.ms.
        user.setdefault("socket.timeout.ms", user["request.timeout.ms"])
    if config.get("group.protocol") == "consumer" and user.keys() & _SESSION_SETTINGS:
        raise UsageError(
            "With --assignor consumer, the broker sets the session timeout and heartbeat interval: "
            "use --broker-config group.consumer.session.timeout.ms instead of --consumer-config."
        )
    merged = config | user
    if user.keys() & {_SESSION, _MAX_POLL} and merged.get("group.protocol") != "consumer":
        # librdkafka compares the two, with their defaults, even for a consumer that joins no group.
        merged.setdefault(_SESSION, min(45_000, int(merged.get(_MAX_POLL, 45_000))))
        merged.setdefault(_MAX_POLL, 300_000)
    for lower, upper, margin_ms in _ORDERED_SETTINGS:
        if lower not in merged or upper not in merged:
            continue
        minimum = int(merged[lower]) + margin_ms
        if int(merged[upper]) >= minimum:
            continue
        if upper in user or lower == "heartbeat.interval.ms":
            raise UsageError(
                f"With {lower}={merged[lower]}, --{side}-config needs a {upper} of at least "
                f"{minimum}, not {merged[upper]}."
            )
        merged[upper] = minimum
    return merged


def producer_config(
    contract: Contract, *, compression: Compression = "none", client_defaults: bool = False
) -> Config:
    """Return producer settings without `bootstrap.servers` and `client.id`, or raise UsageError."""
    contract.check_producer()
    config: Config = _COMMON | {
        "acks": contract.acks,
        "enable.idempotence": contract.idempotent,
        "max.in.flight.requests.per.connection": contract.max_in_flight,
        "linger.ms": contract.linger_ms,
        "batch.size": contract.batch_size_bytes,
        "delivery.timeout.ms": contract.delivery_timeout_ms,
        "request.timeout.ms": contract.effective_request_timeout_ms,
        "retry.backoff.ms": 50,
        "retry.backoff.max.ms": 500,
        "compression.type": compression,
        # The default is 1 GiB, which large records fill while a broker is down.
        "queue.buffering.max.kbytes": 131_072,
    }
    if contract.retries is not None:
        config["retries"] = contract.retries
    omitted = GUARANTEE_KEYS.values() if client_defaults else ()
    return {name: value for name, value in config.items() if name not in omitted}


def consumer_config(isolation: Isolation) -> Config:
    """Return consumer settings without `bootstrap.servers`, `client.id` and `group.id`.

    A corrupt batch and an out-of-range offset both raise errors, so that they are recorded.
    """
    return _COMMON | {
        "isolation.level": isolation,
        "check.crcs": True,
        "auto.offset.reset": "error",
        "enable.auto.commit": False,
        "enable.auto.offset.store": False,
        "fetch.wait.max.ms": 100,
        "fetch.error.backoff.ms": 100,
        # The default prefetches 64 MiB per partition.
        "queued.max.messages.kbytes": 16_384,
    }


def subscriber_config(isolation: Isolation, *, group: str) -> Config:
    """Return the settings of a group member with auto-commit, as most applications use.

    librdkafka stores an offset when it delivers the record, so a rebalance may repeat a record but
    never skips one. The session timeout is the minimum that brokers allow.
    """
    return consumer_config(isolation) | {
        "group.id": group,
        "auto.offset.reset": "earliest",
        "enable.auto.commit": True,
        "enable.auto.offset.store": True,
        "auto.commit.interval.ms": 1_000,
        "session.timeout.ms": 6_000,
        "heartbeat.interval.ms": 1_500,
        "max.poll.interval.ms": 60_000,
    }


def share_consumer_config(group: str) -> Config:
    """Return the settings of a share group member. Its isolation level is a group setting."""
    return _COMMON | {
        "group.id": group,
        "share.acknowledgement.mode": "explicit",
        "check.crcs": True,
        "fetch.wait.max.ms": 100,
    }
