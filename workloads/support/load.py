"""The base class of workloads that use a single topic."""

from dataclasses import dataclass, fields
from typing import Any, ClassVar, Self

from harness.core.cluster import TopicSpec
from harness.core.contract import Contract
from harness.core.errors import UsageError
from harness.core.settings.declaration import setting
from harness.core.workload import WORKLOADS
from harness.journals.topic_cleanup import Removal, TopicCleanup
from harness.parsers.client_overrides import FLAG_OF_PRODUCER_KEY, Pairs, parse_overrides
from harness.parsers.topic_config import parse_topic_config, reject_unusable
from workloads.clients.client_config import Compression

_OVERHEAD_BYTES = 128
"""A batch header (61 bytes), a record header, a key, and a codec's framing."""
_OVERRUN_S = 1800.0
"""Bounds the time that a run takes beyond its duration."""
_UNTHROTTLED_PER_S = 1_000_000


@dataclass(frozen=True, slots=True, kw_only=True)
class Load:
    """One topic, its clients and their load.

    Attributes:
        consumers: those that each assign themselves all partitions, so that the log is
            observed several times independently.
        read_limit_s: time limit of the final read.
        consumer_config: never applies to the final read.
        clients_per_process: how many producers, or consumers, are threads of one process. The
            members of the groups that a run kills and freezes always have their own.
    """

    removal: ClassVar[Removal] = "none"

    topic: str = "orders"
    partitions: int = setting(3, "Number of partitions of the topic.", name="topic_partitions")
    producers: int = setting(2, "Number of producers.")
    consumers: int = setting(2, "Number of consumers that each read all partitions (assign).")
    subscribers: int = setting(1, "Number of consumers in a group (subscribe).")
    rate_per_s: float = setting(
        1000, "Records per second across all producers; 0 is unthrottled.", name="rate"
    )
    record_size_bytes: int = setting(
        100, "Size of each record's value in bytes.", name="record_size"
    )
    compression: Compression = setting("none", "The producers' compression.type.")
    read_limit_s: float = 300.0
    producer_config: Pairs = setting(
        (), "Producer setting, by Java's or librdkafka's name. Repeatable."
    )
    consumer_config: Pairs = setting(
        (), "Consumer setting, by Java's or librdkafka's name. Repeatable."
    )
    topic_config: Pairs = setting(
        (), "Topic setting KEY=VALUE, such as segment.ms=1000. Repeatable."
    )
    client_defaults: bool = setting(
        False,
        "Leave acks, idempotence, retries and requests in flight at the client library's "
        "defaults, and verify the contract that follows.",
    )
    clients_per_process: int = setting(
        1,
        "Run up to this many producers or consumers in one process, with librdkafka or the Java "
        "client.",
    )

    @classmethod
    def like(cls, other: object, **changes: Any) -> Self:  # noqa: ANN401 (any field's)
        """Return a workload with the fields that it shares with `other`, plus `changes`."""
        shared = {
            field.name: getattr(other, field.name)
            for field in fields(cls)
            if hasattr(other, field.name)
        }
        return cls(**{**shared, **changes})

    def reject_client_settings(self) -> None:
        """Raise UsageError for a key or value that the clients cannot use."""
        for key in parse_overrides("producer", self.producer_config):
            if key in FLAG_OF_PRODUCER_KEY:
                raise UsageError(
                    f"A workload's producer_config cannot set {key}: set the field of the contract "
                    f"or workload that {FLAG_OF_PRODUCER_KEY[key]} sets."
                )
        parse_overrides("consumer", self.consumer_config)

    @property
    def offset_reset(self) -> str:
        """The `auto.offset.reset` of consumers that assign their partitions."""
        return parse_overrides("consumer", self.consumer_config).get(
            "auto.offset.reset", "earliest"
        )

    def reject_beyond(self, **bounds: tuple[int, int]) -> None:
        """Raise UsageError if a field is outside its inclusive (minimum, maximum)."""
        for name, (minimum, maximum) in bounds.items():
            if not minimum <= getattr(self, name) <= maximum:
                raise UsageError(f"{getattr(self, name)} {name}: choose {minimum} to {maximum}.")

    def reject_unlisted(self, **choices: tuple[str, ...]) -> None:
        """Raise UsageError if a field is not one of its choices."""
        for name, allowed in choices.items():
            if (value := getattr(self, name)) not in allowed:
                raise UsageError(f"{name} {value!r} is not one of {', '.join(allowed)}.")

    def topic_defaults(self) -> dict[str, str]:
        """Return the settings that `topic_config` overrides.

        They include every setting that the verifier relies on, so no broker default applies.
        """
        return {"cleanup.policy": "delete", "retention.ms": "-1", "retention.bytes": "-1"}

    def topic_settings(self) -> dict[str, str]:
        return self.topic_defaults() | parse_topic_config(self.topic_config)

    @property
    def record_bytes(self) -> int:
        """The most bytes that a record takes in the log, even alone in a compressed batch."""
        return self.record_size_bytes + self.record_size_bytes // 100 + _OVERHEAD_BYTES

    def topics(self, contract: Contract) -> tuple[TopicSpec, ...]:
        """Return the one topic."""
        config = {
            "min.insync.replicas": str(contract.min_isr),
            "unclean.leader.election.enable": str(contract.unclean_election).lower(),
            **self.topic_settings(),
        }
        spec = TopicSpec(
            name=self.topic,
            partitions=self.partitions,
            replication_factor=contract.replication_factor,
            config=tuple(config.items()),
            record_bytes=self.record_bytes,
        )
        return (spec,)

    def check_topic(self, contract: Contract, *, kafka: str, duration_s: float) -> None:
        """Raise UsageError if the topic's settings do not work, or cannot be verified."""
        config = self.topic_settings()
        reject_unusable(config, contract, kafka=kafka, record_size_bytes=self.record_size_bytes)
        cleanup, name = TopicCleanup.of(config), WORKLOADS.name_of(self)
        if cleanup.compacts != (self.removal == "compaction"):
            advice = "use --workload compacted" if cleanup.compacts else "it needs compact"
            raise UsageError(
                f"The workload {name} cannot be verified with cleanup.policy="
                f"{config['cleanup.policy']}: {advice}."
            )
        if not cleanup.is_tiered and any(key.startswith("local.retention.") for key in config):
            raise UsageError("local.retention.* needs --workload retention --tiered on.")
        if not (limit := self._reachable_limit(cleanup, duration_s)):
            return
        if self.removal != "retention":
            raise UsageError(
                f"With {limit}={config[limit]}, records may expire during the run, which the "
                f"workload {name} cannot verify: raise it, or use --workload retention."
            )
        if contract.acks == "0":
            raise UsageError(
                f"With acks=0, a record that {limit} deleted cannot be told from a lost one: "
                "choose --acks 1 or all."
            )

    def _reachable_limit(self, cleanup: TopicCleanup, duration_s: float) -> str | None:
        """Return the name of a retention limit that the run may reach."""
        longest_s = duration_s + _OVERRUN_S
        if cleanup.retention_ms is not None and cleanup.retention_ms < longest_s * 1000:
            return "retention.ms"
        # Each record may have a transaction marker, and all may go to one partition.
        rate = 2 * (self.rate_per_s or _UNTHROTTLED_PER_S) * self.record_bytes
        if cleanup.retention_bytes is not None and cleanup.retention_bytes < longest_s * rate:
            return "retention.bytes"
        return None
