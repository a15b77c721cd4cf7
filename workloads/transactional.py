"""The transactional workload: transactions that are committed, aborted or fenced."""

from dataclasses import dataclass, replace
from typing import ClassVar

from harness.core.contract import Contract
from harness.core.errors import UsageError
from harness.core.settings.declaration import setting
from harness.core.settings.samples import Sample
from harness.core.version import FIRST_IDEMPOTENCE, numbers
from harness.core.workload import ClientSpec, workload
from workloads.clients.client_config import (
    Config,
    consumer_config,
    limits_s,
    overridden,
    producer_config,
)
from workloads.send_poll import (
    FIRST_CONSUMER,
    FIRST_PRODUCER,
    RATES,
    SendPoll,
    java_sample,
    seek_every,
)
from workloads.support.load import Load

_MAX_CLIENTS = 50
_MAX_SENDS = 1000
_MAX_EPOCHS_LEFT = 30_000
_MAX_TIMEOUT_S = 900.0
"""The default of the broker's `transaction.max.timeout.ms`."""
_MAX_THINK_TIMEOUTS = 10
"""Maximum think time in multiples of the timeout. The transaction is long aborted by then."""
_ABORT_MARGIN_S = 30.0


@workload("transactional")
@dataclass(frozen=True, slots=True, kw_only=True)
class Transactional(Load):
    """Send unique records in transactions that span partitions; commit, abort, or be fenced.

    All clients use one topic. The run's seed decides what each transaction does. Most commit and
    some abort on purpose. In some, a second client takes over the transactional id before the
    commit, and the broker must fence the first client (the zombie).

    Attributes:
        producers: processes whose transactions only send.
        transformers: processes whose transactions also poll the topic and commit its offsets.
        consumers: read_committed consumers that each assign themselves all partitions.
        uncommitted: the same with read_uncommitted, so they may see aborted records.
        subscribers: read_committed members of one consumer group.
        most_sends: maximum records per transaction; the minimum is 1.
        abort_share: fraction of transactions that abort on purpose.
        timeout_s: `transaction.timeout.ms`. An abandoned transaction blocks read_committed
            consumers until the coordinator aborts it, this long after it began.
        think_s: one transaction in ten pauses midway for up to this long; 0 disables it. Above
            `timeout_s`, the coordinator aborts some of them.
        epochs_left: before the clients start, raise the epoch of each transactional id until at
            most this many remain. The coordinator must then replace the producer id during the
            run. 0 disables it.
    """

    search_apis: ClassVar[tuple[str, ...]] = ("AddPartitionsToTxn", "TxnOffsetCommit", "EndTxn")
    search_samples: ClassVar[tuple[Sample, ...]] = (
        RATES,
        Sample(
            "timeout_s",
            (60.0, 10.0, 5.0),
            why="coordinators abort transactions that a fault or the application delays",
        ),
        Sample(
            "think_s",
            (None, None, 3.0, 30.0),
            why="transactions stay open during faults and past their timeout",
        ),
        java_sample(
            Sample("takeover_share", (0.01,), why="each successor is a JVM"),
            Sample("subscribers", (0,), why="each client is a JVM"),
            one_in=3,
        ),
    )

    transformers: int = 1
    consumers: int = 1
    uncommitted: int = 1
    rate_per_s: float = 100
    seek_s: float = seek_every(0.0)
    most_sends: int = 8
    abort_share: float = 0.1
    takeover_share: float = setting(
        0.05, "Fraction of transactions in which a second client takes over."
    )
    timeout_s: float = setting(
        60.0, "The producers' transaction.timeout.ms, such as 10s.", name="transaction_timeout"
    )
    think_s: float = setting(
        0.0,
        "One transaction in ten pauses midway for up to this long, such as 30s. Default: 0.",
        name="think_time",
    )
    epochs_left: int = setting(
        0,
        "Use up the epochs of each transactional id before the run, except for this many. "
        "Default: use up none.",
    )

    def __post_init__(self) -> None:
        # SendPoll validates the shared fields.
        self._as_send_poll()
        self.reject_beyond(
            producers=(1, _MAX_CLIENTS),
            transformers=(0, _MAX_CLIENTS),
            consumers=(0, _MAX_CLIENTS),
            uncommitted=(0, _MAX_CLIENTS),
            most_sends=(1, _MAX_SENDS),
            epochs_left=(0, _MAX_EPOCHS_LEFT),
        )
        shares = (self.abort_share, self.takeover_share)
        if min(shares) < 0 or sum(shares) > 1:
            raise UsageError(
                f"abort_share is {self.abort_share:g} and takeover_share {self.takeover_share:g}: "
                "both must be from 0 to 1, and their sum at most 1."
            )
        if not 1 <= self.timeout_s <= _MAX_TIMEOUT_S:
            raise UsageError(
                f"The transaction timeout cannot be {self.timeout_s:g} s: choose 1 to "
                f"{_MAX_TIMEOUT_S:g} (the brokers' limit)."
            )
        if not 0 <= self.think_s <= _MAX_THINK_TIMEOUTS * self.timeout_s:
            raise UsageError(
                f"--think-time cannot be {self.think_s:g} s: choose 0 to "
                f"{_MAX_THINK_TIMEOUTS * self.timeout_s:g} ({_MAX_THINK_TIMEOUTS} timeouts)."
            )

    def refuse(self, contract: Contract, *, kafka: str) -> None:
        """Raise UsageError if the contract or the Kafka version does not support transactions."""
        if numbers(kafka) and numbers(kafka) < FIRST_IDEMPOTENCE:
            raise UsageError(
                f"Kafka {kafka} has no transactions, which need 0.11 or later: "
                "choose another --workload or a newer --kafka."
            )
        if self.client_defaults and not contract.idempotent:
            raise UsageError(
                "Transactions need an idempotent producer, which is not this library's default: "
                "leave out --client-defaults, or choose another --workload."
            )
        if not contract.idempotent:
            raise UsageError(
                f"Transactions need an idempotent producer, and this one (acks={contract.acks}) is "
                "not: use --acks all, --retries of at least 1 and --max-in-flight of at most 5 "
                "without --idempotence off, or choose another --workload."
            )
        if contract.linger_ms + 1 > int(self.timeout_s * 1000):
            raise UsageError(
                f"linger.ms={contract.linger_ms:g} leaves no time in a transaction of "
                f"{self.timeout_s:g} s: lower --linger-ms or raise --transaction-timeout."
            )

    @property
    def transactional_ids(self) -> tuple[str, ...]:
        """The transactional ids of the producers, then of the transformers."""
        return tuple(f"transactor-{i}" for i in range(self.producers + self.transformers))

    def limits_s(self, contract: Contract) -> tuple[float, ...]:
        """Return the timeouts of all clients, including the transaction timeout."""
        return tuple(sorted({*limits_s(self.clients(contract)), self.timeout_s}))

    def clients(self, contract: Contract) -> tuple[ClientSpec, ...]:
        """Return producers, transformers, consumers, read_uncommitted consumers and subscribers."""
        workers = self.producers + self.transformers
        produce = {
            "topic": self.topic,
            "partitions": self.partitions,
            "rate_per_s": self.rate_per_s / workers,
            "record_size_bytes": self.record_size_bytes,
            "most_sends": self.most_sends,
            "abort_share": self.abort_share,
            "takeover_share": self.takeover_share,
            "timeout_s": self.timeout_s,
            "think_s": self.think_s,
            "config": self._producer_config(contract),
        }
        consume = overridden(consumer_config("read_committed"), "consumer", self.consumer_config)
        transactors = [
            ClientSpec(
                process=FIRST_PRODUCER + i,
                role="producer",
                module="workloads.clients.transactor",
                settings={
                    **produce,
                    "transactional_id": transactional_id,
                    "consume": None if i < self.producers else consume,
                },
            )
            for i, transactional_id in enumerate(self.transactional_ids)
        ]
        return (*transactors, *self._consumers())

    def readers(self, contract: Contract) -> tuple[ClientSpec, ...]:
        """Return up to two read_committed readers that divide the partitions between them."""
        return self._as_send_poll().readers(contract)

    def _consumers(self) -> list[ClientSpec]:
        plain = self._as_send_poll()
        uncommitted = replace(
            plain, consumers=self.uncommitted, subscribers=0, isolation="read_uncommitted"
        )
        consumers = [*plain.watchers(), *uncommitted.watchers(first=FIRST_CONSUMER + _MAX_CLIENTS)]
        return sorted(consumers, key=lambda client: client.process)

    def _producer_config(self, contract: Contract) -> Config:
        # librdkafka rejects delivery and socket timeouts above the transaction timeout.
        config = producer_config(
            contract, compression=self.compression, client_defaults=self.client_defaults
        )
        config = overridden(config, "producer", self.producer_config)
        limits = ("delivery.timeout.ms", "socket.timeout.ms")
        return config | {
            name: min(int(config[name]), int(self.timeout_s * 1000)) for name in limits
        }

    def _as_send_poll(self) -> SendPoll:
        """Return the non-transactional workload with the same topic and final read."""
        return SendPoll.like(
            self, isolation="read_committed", read_stall_s=self.timeout_s + _ABORT_MARGIN_S
        )
