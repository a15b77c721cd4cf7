"""The send_poll workload: producers send, consumers poll, and a final read lists the log."""

from dataclasses import dataclass, replace
from functools import partial
from typing import ClassVar, Literal, get_args

from harness.core.cluster import TopicSpec
from harness.core.contract import Contract
from harness.core.errors import UsageError
from harness.core.settings.declaration import setting
from harness.core.settings.samples import Sample
from harness.core.workload import ClientSpec, workload
from harness.journals.topic_cleanup import Removal
from workloads.clients.client_config import (
    Compression,
    Isolation,
    consumer_config,
    limits_s,
    overridden,
    producer_config,
    subscriber_config,
)
from workloads.clients.outcome import single_attempt
from workloads.clients.record import HEADER_BYTES
from workloads.support.load import Load

FIRST_PRODUCER, FIRST_CONSUMER, FIRST_SUBSCRIBER, FIRST_READER = 0, 100, 200, 300
"""The first process number of each kind of client."""

_MAX_CLIENTS = 100
_MAX_RECORD_BYTES = 900_000
_MIN_LIFE_S = 1.0
_MAX_READERS = 2
_MAX_HEADERS = 100
_RECORD_HEADER_BYTES = 24
_FIRST_SAMPLED_JAVA = (2, 7)
"""Earlier Java clients cannot take the certificates of a cluster with TLS."""
_MAX_BURST = 10_000
_MAX_TICK_S, _MAX_CALLBACK_S = 5.0, 2.0
_FITTING_SHARE = 2 / 3
"""With split batches, the part of the largest burst that fits into one batch per partition."""
_SPLIT_KEYS = ("compression.type", "max.message.bytes")
_BATCH_HEADER_BYTES = 61
_RECORD_OVERHEAD_BYTES = 10

Partitioning = Literal["turn", "hash", "sticky"]

seek_every = partial(
    setting,
    help="Average time between a consumer's seeks to an earlier offset, such as 5s. "
    "Default: not set.",
    name="seek_every",
)
idle_partitions = partial(
    setting,
    help="Send nothing to each partition in turn for this long, such as 10s. Default: not set.",
    name="idle_partitions",
)
await_sends = partial(
    setting,
    default=False,
    help="A producer sends more only once all of its earlier sends have completed.",
)
callback_time = partial(
    setting,
    help="Time that each rebalance callback and every tenth delivery callback take, such as 500ms. "
    "Default: 0.",
    name="callback_time",
)
RATES = Sample(
    "rate_per_s",
    (10.0, 60.0, 300.0, 1000.0),
    why="partitions get no record between two elections, single records, or a heavy load",
)


def java_sample(*then: Sample, one_in: int) -> Sample:
    """Return the sample that gives some runs the Java client, and these settings."""
    one_producer = Sample("producers", (1,), why="each client is a JVM")
    return Sample(
        "client",
        (*[None] * (one_in - 1), "java"),
        why="most applications use it, and it is released with the brokers",
        since=_FIRST_SAMPLED_JAVA,
        built_in_only=True,
        then=(one_producer, *then),
    )


@workload("send_poll")
@dataclass(frozen=True, slots=True, kw_only=True)
class SendPoll(Load):
    """Send unique records to every partition of one topic, poll them, and read all at the end.

    Attributes:
        own_partitions: divide the partitions among the producers. A broker responds to a
            connection's requests in order, so one partition that waits for its followers blocks
            all of that producer's sends to the broker. Ignored if the partitioner chooses.
        keyed: the same as `partitioning="hash"`.
        tick_s: each producer sends the records that are due this often, which gives fewer and
            larger batches; 0 spreads them evenly.
        quiet_s: each partition in turn receives nothing for this long; 0 disables it. An idle
            follower keeps a stale high watermark, which the next record exposes.
        seek_s: average time between a consumer's seeks to an earlier offset; 0 disables it.
            Subscribers never seek.
        split_batches: make the leaders reject some batches as too large, so that the producers
            split them (KIP-126). The producers compress, and the topic stores the records
            uncompressed. `batch.size` and `max.message.bytes` are lowered to suit the bursts.
        isolation: `isolation.level` of all consumers and readers.
        read_stall_s: the final read stops after this long without progress.
    """

    removal: ClassVar[Removal] = "retention"
    search_samples: ClassVar[tuple[Sample, ...]] = (
        RATES,
        Sample(
            "quiet_s",
            (None, None, 3.0, 15.0),
            why="a single record arrives while a follower has a stale high watermark",
        ),
        Sample(
            "producer_life_s",
            (None, None, 3.0),
            why="brokers track many producers, and see new ones while they recover",
        ),
        java_sample(
            Sample("consumers", (1,), why="each client is a JVM"),
            Sample("producer_life_s", (None,), why="each new producer is a JVM"),
            Sample("rate_per_s", (300.0, 1000.0), why="bursts are frequent"),
            Sample("flush_every", (100, 200), why="a flush waits for several batches"),
            Sample("split_batches", (None, True), why="a batch is replaced while it is in flight"),
            one_in=3,
        ),
    )

    own_partitions: bool = False
    keyed: bool = False
    partitioning: Partitioning = setting(
        "turn",
        "How a record's partition is chosen: round-robin (turn), by key (hash), or by the sticky "
        "partitioner.",
    )
    headers: int = setting(0, "Number of headers per record.")
    quiet_s: float = idle_partitions(0.0)
    producer_life_s: float = setting(
        0.0, "Replace each producer with a new one this often, such as 5s. Default: not set."
    )
    await_sends: bool = await_sends()
    callback_s: float = callback_time(0.0)
    seek_s: float = seek_every(0.0)
    flush_every: int = setting(
        0,
        "Send bursts of up to this many records, and call the Java producer's flush after each. "
        "Default: not set.",
    )
    split_batches: bool = setting(
        False,
        "Make some batches too large for the topic, so that the Java producer splits them. Needs "
        "--flush-every.",
    )
    isolation: Isolation = "read_committed"
    read_stall_s: float = 60.0
    tick_s: float = setting(
        0.0,
        "Send the records that are due only this often, such as 250ms. With 0s, each record is "
        "sent when it is due. Default: 250ms in the scenarios mixed and undisturbed, else 0s.",
        may_be_zero=True,
    )

    def __post_init__(self) -> None:
        self.reject_beyond(
            partitions=(1, 1000),
            producers=(1, _MAX_CLIENTS),
            consumers=(0, _MAX_CLIENTS),
            subscribers=(0, _MAX_CLIENTS),
            clients_per_process=(1, _MAX_CLIENTS),
            headers=(0, _MAX_HEADERS),
        )
        self.reject_client_settings()
        self._reject_flushes()
        self._reject_pauses()
        self.reject_unlisted(partitioning=get_args(Partitioning), compression=get_args(Compression))
        if self.rate_per_s < 0:
            raise UsageError(
                f"The rate cannot be {self.rate_per_s:g} records/s: choose 0 (unthrottled) or more."
            )
        if not HEADER_BYTES <= self.record_size_bytes <= _MAX_RECORD_BYTES:
            raise UsageError(
                f"Records cannot be {self.record_size_bytes:,} bytes: choose {HEADER_BYTES} (the "
                f"record header) to {_MAX_RECORD_BYTES:,} (below Kafka's max.message.bytes)."
            )
        if self.keyed and self.partitioning == "sticky":
            raise UsageError("Keyed records are partitioned by hash: choose keyed or sticky.")
        if self.quiet_s < 0:
            raise UsageError(
                f"--idle-partitions cannot be {self.quiet_s:g} s: choose 0 (never) or more."
            )
        if self.quiet_s and (self.keyed or self.partitioning != "turn"):
            raise UsageError(
                "--idle-partitions needs the producer to choose the partition: "
                "use --partitioning turn."
            )
        if self.producer_life_s and self.producer_life_s < _MIN_LIFE_S:
            raise UsageError(
                f"--producer-life cannot be {self.producer_life_s:g} s: choose 0 (unlimited) or "
                f"{_MIN_LIFE_S:g} or more."
            )
        if self.seek_s < 0:
            raise UsageError(f"--seek-every cannot be {self.seek_s:g} s: choose 0 (never) or more.")
        if min(self.read_limit_s, self.read_stall_s) <= 0:
            raise UsageError("The limits of the final read must be above 0 seconds.")

    def _reject_pauses(self) -> None:
        for flag, seconds, most_s in (
            ("--tick", self.tick_s, _MAX_TICK_S),
            ("--callback-time", self.callback_s, _MAX_CALLBACK_S),
        ):
            if not 0 <= seconds <= most_s:
                raise UsageError(f"{flag} cannot be {seconds:g} s: choose 0 to {most_s:g}.")

    def _reject_flushes(self) -> None:
        if not 0 <= self.flush_every <= _MAX_BURST:
            raise UsageError(
                f"--flush-every cannot be {self.flush_every}: choose 0 (never) to {_MAX_BURST:,}."
            )
        if self.split_batches and not self.flush_every:
            raise UsageError("Split batches are counted at each flush: add --flush-every 100.")
        if self.split_batches and (own := dict(self.topic_config).keys() & _SPLIT_KEYS):
            raise UsageError(f"--split-batches sets {min(own)}: leave one of them out.")

    @property
    def java_flag(self) -> str | None:
        if self.split_batches:
            return "--split-batches"
        return "--flush-every" if self.flush_every else None

    def _split_bytes(self, contract: Contract) -> int:
        """Return both `batch.size` and the topic's limit, so that the parts of a batch fit.

        A producer fills a batch by its estimate of the compressed size. The smaller bursts improve
        that estimate, until a larger one takes a single batch that is too large.
        """
        partitions = self._partition_settings(0).get("partitions", self.partitions)
        record_bytes = self.record_size_bytes + _RECORD_OVERHEAD_BYTES
        record_bytes += self.headers * _RECORD_HEADER_BYTES
        fitting_bytes = round(_FITTING_SHARE * self.flush_every / partitions) * record_bytes
        records_bytes = min(fitting_bytes, contract.batch_size_bytes - _BATCH_HEADER_BYTES)
        return _BATCH_HEADER_BYTES + max(2 * record_bytes, records_bytes)

    def topics(self, contract: Contract) -> tuple[TopicSpec, ...]:
        (topic,) = super(SendPoll, self).topics(contract)
        if not self.split_batches:
            return (topic,)
        added = zip(_SPLIT_KEYS, ("uncompressed", str(self._split_bytes(contract))), strict=True)
        return (replace(topic, config=(*topic.config, *added)),)

    def refuse(self, contract: Contract, *, kafka: str) -> None:
        """Raise UsageError if split batches could be reordered without a fault."""
        del kafka
        if self.split_batches and not contract.idempotent and contract.max_in_flight > 1:
            raise UsageError(
                "Without idempotence, the parts of a split batch arrive after later batches: with "
                "--split-batches, choose --idempotence on or --max-in-flight 1."
            )

    def clients(self, contract: Contract) -> tuple[ClientSpec, ...]:
        """Return producers, then consumers, then subscribers."""
        compression = self.compression
        if self.split_batches:
            contract = replace(contract, batch_size_bytes=self._split_bytes(contract))
            compression = "lz4" if compression == "none" else compression
        produce = {
            "topic": self.topic,
            "partitions": self.partitions,
            "keyed": self.keyed or self.partitioning == "hash",
            "sticky": self.partitioning == "sticky",
            "follows_partitions": True,
            "headers": self.headers,
            "quiet_s": self.quiet_s,
            "tick_s": self.tick_s,
            "await_sends": self.await_sends,
            "callback_s": self.callback_s,
            "life_s": self.producer_life_s,
            "rate_per_s": self.rate_per_s / self.producers,
            "record_size_bytes": self.record_size_bytes,
            "flush_every": self.flush_every,
            "single_attempt": single_attempt(contract),
            # Every in-flight record completes within the delivery timeout; 2 s more for reports.
            "flush_s": contract.delivery_timeout_ms / 1000 + 2.0,
            "config": overridden(
                producer_config(
                    contract, compression=compression, client_defaults=self.client_defaults
                ),
                "producer",
                self.producer_config,
            ),
        }
        producers = [
            ClientSpec(
                process=FIRST_PRODUCER + i,
                role="producer",
                module="workloads.clients.producer",
                settings=produce | self._partition_settings(i),
            )
            for i in range(self.producers)
        ]
        return (*producers, *self.watchers())

    @property
    def record_bytes(self) -> int:
        return super(SendPoll, self).record_bytes + self.headers * _RECORD_HEADER_BYTES

    def limits_s(self, contract: Contract) -> tuple[float, ...]:
        """Return the timeouts of producers, consumers and subscribers."""
        return limits_s(self.clients(contract))

    def _partition_settings(self, producer: int) -> dict[str, int]:
        if not self.own_partitions or self.keyed or self.partitioning != "turn":
            return {}
        if self.producers > self.partitions:
            return {"first_partition": producer % self.partitions, "partitions": 1}
        first, end = (n * self.partitions // self.producers for n in (producer, producer + 1))
        return {"first_partition": first, "partitions": end - first}

    def watchers(self, *, first: int = FIRST_CONSUMER) -> list[ClientSpec]:
        """Return the consumers, numbered from `first`, and then the subscribers."""
        assigned = consumer_config(self.isolation)
        # A fetch then returns with the records of the next tick, and not empty before it.
        waits = {"fetch.wait.max.ms": min(1000, round(2000 * self.tick_s))} if self.tick_s else {}
        assign = {
            "mode": "assign",
            "topic": self.topic,
            "partitions": list(range(self.partitions)),
            "seek_s": self.seek_s,
            "follows_partitions": True,
            "config": overridden(assigned | waits, "consumer", self.consumer_config),
            **({"resets_to_end": True} if self.offset_reset == "latest" else {}),
        }
        in_group = subscriber_config(self.isolation, group=f"{self.topic}-subscribers")
        subscribe = {
            "mode": "subscribe",
            "callback_s": self.callback_s,
            "topic": self.topic,
            "config": overridden(in_group | waits, "consumer", self.consumer_config),
        }
        kinds = (
            (first, self.consumers, assign),
            (FIRST_SUBSCRIBER, self.subscribers, subscribe),
        )
        return [
            ClientSpec(
                process=start + i,
                role="consumer",
                module="workloads.clients.consumer",
                settings=settings,
            )
            for start, count, settings in kinds
            for i in range(count)
        ]

    def readers(self, contract: Contract) -> tuple[ClientSpec, ...]:
        """Return up to two readers that divide the partitions between them."""
        del contract
        count = min(_MAX_READERS, self.partitions)
        return tuple(
            ClientSpec(
                process=FIRST_READER + i,
                role="reader",
                module="workloads.clients.reader",
                settings={
                    "topic": self.topic,
                    "partitions": list(range(i, self.partitions, count)),
                    "limit_s": self.read_limit_s,
                    "stall_s": self.read_stall_s,
                    "config": consumer_config(self.isolation),
                },
            )
            for i in range(count)
        )
