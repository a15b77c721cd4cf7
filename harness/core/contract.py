"""The contract: the guarantees given to producers, which determine the permitted anomalies."""

from dataclasses import dataclass, replace
from typing import Literal

from harness.core.errors import UsageError
from harness.core.settings.declaration import setting
from harness.core.version import FIRST_IDEMPOTENCE, numbers

Acks = Literal["0", "1", "all"]

_MAX_IDEMPOTENT_IN_FLIGHT = 5
_INT32_MAX = 2**31 - 1
_MAX_WAIT_MS = 900_000


@dataclass(frozen=True, slots=True, kw_only=True)
class Contract:
    """The topic and producer settings that determine which anomalies are permitted.

    The fields are Kafka's settings of the same or a similar name.

    Attributes:
        retries: None means the client's default, which is practically unlimited. librdkafka retries
            after NOT_LEADER_OR_FOLLOWER even with 0.
        max_in_flight: `max.in.flight.requests.per.connection`.
        delivery_timeout_ms: defaults to Kafka's default. If a shorter one expires, librdkafka's
            idempotent producer can write duplicates (docs/results/findings.md).
        request_timeout_ms: None means a quarter of the delivery timeout and at most 5 s, so that a
            record is tried at several leaders before it fails.
    """

    acks: Acks = setting(
        "all", "Acknowledgements that producers wait for: none, the leader's, or the full ISR's."
    )
    min_isr: int = setting(
        2, "The topic's min.insync.replicas. Default: that of your brokers, or 2."
    )
    replication_factor: int = setting(
        3,
        "Number of replicas per partition. Default: your brokers' default.replication.factor, or "
        "3.",
    )
    idempotence: bool | None = setting(
        None,
        "The producers' enable.idempotence. Default: on, unless acks is not all, retries is 0 or "
        "--max-in-flight is above 5.",
    )
    retries: int | None = setting(None, "The producers' retries. Default: not set (unlimited).")
    max_in_flight: int = setting(5, "Maximum in-flight produce requests per connection.")
    linger_ms: float = setting(5.0, "Milliseconds that a producer waits to fill a batch.")
    batch_size_bytes: int = setting(
        1_000_000,
        "Maximum batch size in bytes. Default: 1000000, or 16384 with the Java client.",
        name="batch_size",
    )
    delivery_timeout_ms: int = setting(
        120_000, "The producers' delivery.timeout.ms, such as 20s or 2m.", name="delivery_timeout"
    )
    request_timeout_ms: int | None = setting(
        None,
        "The producers' request.timeout.ms, such as 3s. Default: a quarter of the delivery "
        "timeout, at most 5s.",
        name="request_timeout",
    )
    unclean_election: bool = setting(
        False,
        "Allow a replica outside the ISR to become leader. Default: as on your brokers, or off.",
    )

    def __post_init__(self) -> None:
        """Raise UsageError for settings that Kafka would reject later or silently change."""
        if self.acks not in ("0", "1", "all"):
            raise UsageError(f"acks must be 0, 1 or all, not {self.acks!r}.")
        if self.replication_factor < 1:
            raise UsageError(
                f"The replication factor must be at least 1, not {self.replication_factor}."
            )
        if not 1 <= self.min_isr <= self.replication_factor:
            raise UsageError(
                f"min.insync.replicas={self.min_isr} with replication factor "
                f"{self.replication_factor} can never be met: choose 1 to "
                f"{self.replication_factor}, or a higher --replication-factor."
            )
        if self.idempotence and self.acks != "all":
            raise UsageError(
                f"Idempotence needs acks=all, not acks={self.acks}: "
                "leave --idempotence out or set --acks all."
            )
        if self.idempotence and self.max_in_flight > _MAX_IDEMPOTENT_IN_FLIGHT:
            raise UsageError("Idempotence allows at most 5 requests in flight.")
        if (self.retries or 0) < 0 or self.linger_ms < 0:
            raise UsageError("retries and linger.ms must not be negative.")
        timeouts_ms = self.delivery_timeout_ms, self.effective_request_timeout_ms
        if min(self.batch_size_bytes, *timeouts_ms) < 1:
            raise UsageError(
                "batch.size, delivery.timeout.ms and request.timeout.ms must be at least 1."
            )
        if self.max_in_flight < 1:
            raise UsageError(
                f"The number of requests in flight must be at least 1, not {self.max_in_flight}."
            )
        if self.delivery_timeout_ms < self.linger_ms + self.effective_request_timeout_ms:
            raise UsageError(
                f"delivery.timeout.ms={self.delivery_timeout_ms} is less than linger.ms="
                f"{self.linger_ms:g} plus request.timeout.ms={self.effective_request_timeout_ms}, "
                "which Kafka's producer rejects: choose a longer --delivery-timeout."
            )

    def check_producer(self) -> None:
        """Raise UsageError for settings that librdkafka or the Java producer would reject.

        The constructor does not check this, because stored runs with such settings must still open.
        """
        if self.idempotence and self.retries == 0:
            raise UsageError(
                "Idempotence needs at least 1 retry: leave --idempotence out or raise --retries."
            )
        if not self.linger_ms <= _MAX_WAIT_MS:
            raise UsageError(f"linger.ms={self.linger_ms:g} is not from 0 to {_MAX_WAIT_MS:,}.")
        # The ranges of librdkafka's CONFIGURATION.md; those of the Java client are no narrower.
        for name, value, maximum in (
            ("retries", self.retries or 0, _INT32_MAX),
            ("max.in.flight.requests.per.connection", self.max_in_flight, 1_000_000),
            ("batch.size", self.batch_size_bytes, _INT32_MAX),
            ("delivery.timeout.ms", self.delivery_timeout_ms, _INT32_MAX),
            ("request.timeout.ms", self.effective_request_timeout_ms, _MAX_WAIT_MS),
        ):
            if isinstance(value, bool) or value > maximum or value != value // 1:
                raise UsageError(
                    f"{name}={value} is not valid: a producer takes a whole number up to "
                    f"{maximum:,}."
                )

    @property
    def idempotent(self) -> bool:
        if self.idempotence is not None:
            return self.idempotence
        return (
            self.acks == "all"
            and self.retries != 0
            and self.max_in_flight <= _MAX_IDEMPOTENT_IN_FLIGHT
        )

    @property
    def effective_request_timeout_ms(self) -> int:
        if self.request_timeout_ms is not None:
            return self.request_timeout_ms
        return max(1, min(5_000, self.delivery_timeout_ms // 4))

    @property
    def survivable_losses(self) -> int | None:
        """The number of brokers that can lose data at once without losing an acknowledged record.

        None if the contract gives no durability guarantee.
        """
        if self.acks != "all" or self.min_isr == 1 or self.unclean_election:
            return None
        return self.min_isr - 1

    def kept_by(self, kafka: str) -> "Contract":
        """Return the contract without idempotence if this Kafka version predates it (KIP-98).

        Raises UsageError if idempotence was requested explicitly.
        """
        if not numbers(kafka) or numbers(kafka) >= FIRST_IDEMPOTENCE:
            return self
        if self.idempotence:
            raise UsageError(
                f"Kafka {kafka} does not support idempotent producers, which need 0.11 or later: "
                "leave --idempotence out."
            )
        return replace(self, idempotence=False)

    def __str__(self) -> str:
        # Part of the nightly JUnit test case names, which CI servers track.
        return (
            f"acks={self.acks} · min.insync.replicas={self.min_isr} · "
            f"replication {self.replication_factor} · "
            f"idempotence {'on' if self.idempotent else 'off'} · "
            f"unclean election {'on' if self.unclean_election else 'off'}"
        )


@dataclass(frozen=True, slots=True, kw_only=True)
class ContractSource:
    """Where the value of a field of a run's contract came from.

    Attributes:
        kind: the field's own `setting`; a Kafka property that the user has `stated`; the
            `scenario`; or one of the last two, `fitted` to the cluster.
        origin: the same for display.
        is_stated: one of the user's Kafka properties concerns the field, whether or not it is used.
    """

    field: str
    value: int
    kind: Literal["setting", "stated", "scenario", "fitted"]
    origin: str
    is_stated: bool = False
