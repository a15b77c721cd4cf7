"""What each built-in adapter and its library support.

docs/reference/clients.md has the same as tables.
"""

from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Literal

from harness.core.clients.producer_settings import UNLIMITED_RETRIES, ProducerGuarantees

Toolchain = Literal["python", "go", "node"]
Version = tuple[int, ...]

ALL_CODECS = ("none", "gzip", "snappy", "lz4", "zstd")
UNLIMITED_IN_FLIGHT = 1_000_000
"""librdkafka's default, and the most that a contract can have."""
IDEMPOTENT = ProducerGuarantees(
    acks="all", idempotence=True, retries=UNLIMITED_RETRIES, max_in_flight=5
)

_ALWAYS: Version = ()
_GROUP_KEYS = (
    "session.timeout.ms",
    "heartbeat.interval.ms",
    "max.poll.interval.ms",
    "fetch.min.bytes",
    "fetch.max.wait.ms",
    "max.partition.fetch.bytes",
)
_COMMON_KEYS = (*_GROUP_KEYS, "client.rack", "metadata.max.age.ms", "request.timeout.ms")


@dataclass(frozen=True, slots=True, kw_only=True)
class Adapter:
    """A library with a built-in adapter.

    Attributes:
        package: its name in the toolchain's registry.
        version: the release that runs unless `--client` names another.
        oldest: the first release that has every call that the adapter makes.
        defaults: the settings of a producer of `version` that is given none.
        idempotent: the settings of an idempotent producer. Its `max_in_flight` is the only one
            that the library allows or recommends. None: no idempotence.
        any_in_flight_since: the first release whose idempotent producer takes any from 1 to 5.
        idempotence_needs_retries: it promises idempotence only with unlimited retries.
        keys: the settings, by Java's names, that the adapter passes to the library, besides acks,
            idempotence, compression and security.
        assignors: the first release with each `--assignor`. The first entry is the default.
        auto_commit: the `--commits` that the library's own automatic commit promises.
        limits_idle_time: it rejects a `connections.max.idle.ms` up to its `request.timeout.ms`.
        seeks_in_group: a group member can seek.
        reports_losses: a rebalance callback distinguishes lost partitions from revoked ones.
        awaits_revocation: a member rejoins only after its revocation callback has returned.
        renews_epochs: each transaction gets a new epoch if the brokers support it (KIP-890).
        checks_leader_epochs_since: the first release whose consumer validates its position with
            leader epochs (KIP-320).
    """

    name: str
    toolchain: Toolchain
    package: str
    version: str
    oldest: Version
    defaults: ProducerGuarantees
    idempotent: ProducerGuarantees | None
    keys: tuple[str, ...]
    assignors: Mapping[str, Version]
    auto_commit: Literal["auto-delivered", "auto-polled"]
    any_in_flight_since: Version | None = None
    idempotence_needs_retries: bool = False
    transactions: bool = True
    offsets_in_transactions: bool = True
    static_members_since: Version | None = _ALWAYS
    limits_idle_time: bool = False
    seeks_in_group: bool = True
    reports_losses: bool = False
    awaits_revocation: bool = True
    renews_epochs: bool = False
    checks_leader_epochs_since: Version | None = None
    codecs: tuple[str, ...] = ALL_CODECS
    tls: bool = True
    sasl: tuple[str, ...] = ("PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512")


_IN_FLIGHT = "max.in.flight.requests.per.connection"
_ADAPTERS = (
    Adapter(
        name="kafka-python",
        toolchain="python",
        package="kafka-python",
        version="3.0.13",
        oldest=(2, 2, 1),
        limits_idle_time=True,
        # enable_auto_commit in KafkaConsumer's documentation: it commits in the background.
        auto_commit="auto-delivered",
        defaults=IDEMPOTENT,
        idempotent=replace(IDEMPOTENT, max_in_flight=1),
        any_in_flight_since=(3, 0),
        static_members_since=(2, 3),
        checks_leader_epochs_since=(3, 0),
        keys=(
            *_COMMON_KEYS,
            "retries",
            _IN_FLIGHT,
            "linger.ms",
            "batch.size",
            "delivery.timeout.ms",
            "max.request.size",
            "max.block.ms",
            "fetch.max.bytes",
            "connections.max.idle.ms",
            "reconnect.backoff.ms",
            "reconnect.backoff.max.ms",
            "retry.backoff.ms",
            "send.buffer.bytes",
            "receive.buffer.bytes",
        ),
        assignors={"range": _ALWAYS, "roundrobin": _ALWAYS, "cooperative-sticky": (3, 0)},
    ),
    Adapter(
        name="aiokafka",
        toolchain="python",
        package="aiokafka",
        version="0.15.0",
        oldest=(0, 12, 0),
        # The documentation of manual and automatic commits: it commits in the background.
        auto_commit="auto-delivered",
        defaults=replace(IDEMPOTENT, acks="1", idempotence=False, max_in_flight=1),
        idempotent=replace(IDEMPOTENT, max_in_flight=1),
        keys=(
            *_COMMON_KEYS,
            "linger.ms",
            "batch.size",
            "max.request.size",
            "fetch.max.bytes",
            "connections.max.idle.ms",
            "retry.backoff.ms",
        ),
        assignors={"range": _ALWAYS, "roundrobin": _ALWAYS},
    ),
    Adapter(
        name="sarama",
        toolchain="go",
        package="github.com/IBM/sarama",
        version="1.62.0",
        oldest=(1, 43, 0),
        # ConsumerGroupSession.MarkMessage: only marked offsets are committed.
        auto_commit="auto-polled",
        defaults=ProducerGuarantees(acks="1", idempotence=False, retries=3, max_in_flight=5),
        idempotent=replace(IDEMPOTENT, retries=3, max_in_flight=1),
        keys=(
            *_COMMON_KEYS,
            "retries",
            _IN_FLIGHT,
            "linger.ms",
            "max.request.size",
            "socket.connection.setup.timeout.ms",
        ),
        assignors={"range": _ALWAYS, "roundrobin": _ALWAYS, "cooperative-sticky": (1, 60, 1)},
        seeks_in_group=False,
    ),
    Adapter(
        name="franz-go",
        toolchain="go",
        package="github.com/twmb/franz-go",
        version="1.22.3",
        oldest=(1, 20, 0),
        # kgo.GreedyAutoCommit: by default, only what an earlier poll has returned.
        auto_commit="auto-polled",
        defaults=IDEMPOTENT,
        idempotent=IDEMPOTENT,
        keys=(
            *_COMMON_KEYS,
            "retries",
            _IN_FLIGHT,
            "linger.ms",
            "batch.size",
            "delivery.timeout.ms",
            "buffer.memory",
            "fetch.max.bytes",
            "retry.backoff.ms",
            "retry.backoff.max.ms",
            "socket.connection.setup.timeout.ms",
        ),
        assignors={
            "range": _ALWAYS,
            "roundrobin": _ALWAYS,
            "cooperative-sticky": _ALWAYS,
            "consumer": (1, 22),
        },
        # Only for a group member that is also the producer, which no workload has.
        offsets_in_transactions=False,
        reports_losses=True,
        renews_epochs=True,
        checks_leader_epochs_since=_ALWAYS,
    ),
    Adapter(
        name="kafkajs",
        toolchain="node",
        package="kafkajs",
        version="2.2.4",
        oldest=(2, 1, 0),
        # The documentation of autoCommit: only resolved offsets are committed.
        auto_commit="auto-polled",
        defaults=ProducerGuarantees(
            acks="all", idempotence=False, retries=5, max_in_flight=UNLIMITED_IN_FLIGHT
        ),
        idempotent=replace(IDEMPOTENT, max_in_flight=1),
        # KafkaJS's documentation, Transactions.
        idempotence_needs_retries=True,
        keys=(
            *_COMMON_KEYS,
            "retries",
            _IN_FLIGHT,
            "batch.size",
            "fetch.max.bytes",
            "socket.connection.setup.timeout.ms",
        ),
        assignors={"roundrobin": _ALWAYS},
        static_members_since=None,
        awaits_revocation=False,
        codecs=("none", "gzip"),
    ),
)
ADAPTERS: Mapping[str, Adapter] = {adapter.name: adapter for adapter in _ADAPTERS}
KEYS_SINCE: Mapping[str, Mapping[str, Version]] = {
    "librdkafka": {
        "client.dns.lookup": (2, 2), "fetch.queue.backoff.ms": (2, 2),
        "retry.backoff.max.ms": (2, 3), "metadata.recovery.strategy": (2, 10),
    },
    "kafka-python": {"client.rack": (3, 0)},
    "aiokafka": {"client.rack": (0, 14)},
}  # fmt: skip
"""By library, the first release with each setting that earlier ones reject."""
