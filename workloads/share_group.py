"""The share_group workload: members of a share group (KIP-932) accept, release and reject."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from random import Random
from typing import Any, ClassVar

from harness.core.clients.library import ClientLibrary
from harness.core.contract import Contract
from harness.core.deployment.needs import with_broker_defaults
from harness.core.deployment.spec import ClusterSpec
from harness.core.errors import UsageError
from harness.core.kafka.share import ShareLimits
from harness.core.settings.declaration import setting
from harness.core.settings.samples import Sample
from harness.core.version import numbers
from harness.core.workload import CALM_SHARE, ClientSpec, Move, transactional_ids_of, workload
from harness.parsers.client_overrides import parse_overrides
from workloads.clients.client_config import Config, limits_s, overridden, share_consumer_config
from workloads.clients.group_config import SESSION_MS
from workloads.send_poll import SendPoll
from workloads.support.group_moves import MAX_MEMBERS, MoveSchedule, churn_every, member_process
from workloads.support.load import Load
from workloads.transactional import Transactional

_FIRST_KAFKA = (4, 2)
_FIRST_LIBRDKAFKA = (2, 15)
_MAX_RATE_PER_S = 5000
_TRANSACTION_TIMEOUT_S = 10.0
"""An abandoned transaction blocks a read_committed share group for this long."""
_UNSUPPORTED_SETTINGS = frozenset(
    {
        "auto.offset.reset",
        "auto.commit.interval.ms",
        "session.timeout.ms",
        "heartbeat.interval.ms",
        "fetch.error.backoff.ms",
        "fetch.queue.backoff.ms",
        "queued.min.messages",
        "queued.max.messages.kbytes",
    }
)
"""librdkafka refuses to create a share consumer with any of these."""


@workload("share_group")
@dataclass(frozen=True, slots=True, kw_only=True)
class ShareGroup(Load):
    """Accept, release and reject records in a share group whose members stall and are killed.

    Producers send unique records to one topic. The members of one share group (KIP-932) accept most
    records, release or reject some, and always release a few, which must stop at the delivery
    limit. They stall with records in hand, and join, leave and are killed on a seeded schedule. At
    the end the group accepts all remaining records.

    Attributes:
        subscribers: initial number of members, at least 2. Members compete for a partition's
            records only if there are more members than partitions.
        lock_s: the acquisition lock duration of a built-in cluster.
        delivery_limit: its delivery count limit.
    """

    calm_share: ClassVar[float] = CALM_SHARE
    search_apis: ClassVar[tuple[str, ...]] = (
        "ShareFetch",
        "ShareAcknowledge",
        "ShareGroupHeartbeat",
    )
    search_samples: ClassVar[tuple[Sample, ...]] = (
        Sample(
            "rate_per_s",
            (10.0, 150.0, 300.0, 1000.0),
            why="a fetch acquires one record, or many batches",
        ),
        Sample("partitions", (2, 2, 6), why="members share a partition, or have several"),
        Sample("lock_s", (1.0, 5.0), why="locks expire during a fault, or outlast it"),
        Sample("delivery_limit", (5, 5, 10), why="records are archived early or late"),
        Sample("transactions", (None, True), why="locked ranges hold aborted records and markers"),
    )
    max_scenario_partitions: ClassVar[int] = 2

    partitions: int = 2
    producers: int = 1
    consumers: int = 0
    subscribers: int = 4
    rate_per_s: float = 150
    lock_s: float = setting(
        2.0,
        "How long a delivered record is locked for its member, 1s to 30s.",
        name="lock_duration",
    )
    delivery_limit: int = setting(5, "Delivery attempts after which a record is archived, 2 to 10.")
    stall_s: float = setting(
        10.0,
        "Average time between a member's stalls with records in hand, such as 10s.",
        name="stall_every",
    )
    transactions: bool = setting(False, "Send in transactions, some of which abort.")
    churn_s: float = churn_every(5.0)

    def __post_init__(self) -> None:
        # This validates the shared fields.
        self._without_group()
        self.reject_beyond(subscribers=(2, MAX_MEMBERS // 2), delivery_limit=(2, 10))
        if not 1 <= self.lock_s <= 30:
            raise UsageError(f"--lock-duration cannot be {self.lock_s:g} s: choose 1s to 30s.")
        if self.stall_s < 0 or self.churn_s < 0:
            raise UsageError("--stall-every and --churn-every must be 0 seconds or more.")
        if not 0 < self.rate_per_s <= _MAX_RATE_PER_S:
            raise UsageError(
                f"A share group cannot keep up with {self.rate_per_s:g} records/s (0 is "
                f"unthrottled): choose a --rate of at most {_MAX_RATE_PER_S:,}."
            )
        given = parse_overrides("consumer", self.consumer_config)
        if unsupported := sorted(_UNSUPPORTED_SETTINGS & given.keys()):
            raise UsageError(
                f"A share consumer has no {unsupported[0]}: leave it out of --consumer-config."
            )

    def refuse(self, contract: Contract, *, kafka: str) -> None:
        """Raise UsageError if the Kafka version or the contract does not support the workload."""
        if numbers(kafka) and numbers(kafka) < _FIRST_KAFKA:
            raise UsageError(
                f"Kafka {kafka} does not enable share groups, as 4.2 and later do: choose another "
                "--workload or a newer --kafka."
            )
        if isinstance(sending := self._without_group(), Transactional):
            sending.refuse(contract, kafka=kafka)

    def refuse_client(self, client: ClientLibrary) -> None:
        """Raise UsageError unless the client is a librdkafka with a share consumer."""
        if client.kind != "librdkafka" or numbers(client.version) < _FIRST_LIBRDKAFKA:
            raise UsageError(
                f"The workload share_group needs the share consumer of librdkafka 2.15 or later, "
                f"not {client}: choose another client or --workload."
            )

    @property
    def group(self) -> str:
        """The group id."""
        return f"{self.topic}-group"

    @property
    def share_limits(self) -> ShareLimits:
        """The limits that a built-in cluster gets, unless broker properties override them."""
        return ShareLimits(
            lock_s=self.lock_s, delivery_limit=self.delivery_limit, session_s=SESSION_MS / 1000
        )

    @property
    def stuck_after_s(self) -> float:
        """Time without a delivery after which live members on healthy brokers count as stuck."""
        return self.share_limits.stuck_after_s

    @property
    def transactional_ids(self) -> tuple[str, ...]:
        """The producers' transactional ids; empty without `transactions`."""
        return transactional_ids_of(self._without_group())

    def described(self) -> Mapping[str, Any]:
        """Return the group's entry in run.json."""
        return {
            "name": self.group,
            "topic": self.topic,
            "assignor": "share",
            "commits": "explicit",
            "members": self.subscribers,
            "churn_s": self.churn_s,
        }

    def cluster_config(self, kafka: str) -> Mapping[str, str]:
        """Return the broker properties that shorten the group's and the coordinator's limits."""
        del kafka
        return {
            "group.share.min.session.timeout.ms": str(SESSION_MS),
            "group.share.session.timeout.ms": str(SESSION_MS),
            "group.share.min.heartbeat.interval.ms": "1000",
            "group.share.heartbeat.interval.ms": "1000",
            "group.share.min.record.lock.duration.ms": "1000",
            "share.coordinator.state.topic.num.partitions": "3",
            # Snapshots and pruning of the state topic otherwise take minutes to happen once.
            "share.coordinator.snapshot.update.records.per.snapshot": "50",
            "share.coordinator.state.topic.prune.interval.ms": "5000",
            "share.coordinator.cold.partition.snapshot.interval.ms": "5000",
        }

    def adapt_cluster(self, cluster: ClusterSpec) -> ClusterSpec:
        """Return the cluster with the group's limits, and a state topic that fits its size."""
        replication = "share.coordinator.state.topic.replication.factor"
        replicas = dict(cluster.config).get(replication, str(min(3, cluster.brokers)))
        defaults = {
            **self.cluster_config(cluster.kafka),
            replication: replicas,
            "share.coordinator.state.topic.min.isr": str(max(1, int(replicas) - 1)),
            "group.share.record.lock.duration.ms": str(round(self.lock_s * 1000)),
            "group.share.delivery.count.limit": str(self.delivery_limit),
        }
        return with_broker_defaults(cluster, defaults)

    def clients(self, contract: Contract) -> tuple[ClientSpec, ...]:
        """Return producers, consumers and the initial members."""
        members = tuple(self.member(number) for number in range(self.subscribers))
        return (*self._without_group().clients(contract), *members)

    def limits_s(self, contract: Contract) -> tuple[float, ...]:
        """Return the timeouts of the clients, the session timeout and the lock duration."""
        sending = self._without_group().limits_s(contract)
        own = (*limits_s([self.member(0)]), SESSION_MS / 1000, self.lock_s)
        return tuple(sorted({*sending, *own}))

    def readers(self, contract: Contract) -> tuple[ClientSpec, ...]:
        """Return the read_committed readers of the topic."""
        return self._without_group().readers(contract)

    def member(self, number: int) -> ClientSpec:
        """Return the member with this number, or raise UsageError above the limit of 100."""
        config: Config = share_consumer_config(self.group)
        return ClientSpec(
            process=member_process(number),
            role="consumer",
            module="workloads.clients.share_member",
            settings={
                "topic": self.topic,
                "mode": "share",
                "member": number,
                "lock_s": self.lock_s,
                "stall_s": self.stall_s,
                "interval_s": 0.5,
                "config": overridden(config, "consumer", self.consumer_config),
            },
        )

    def moves(self, random: Random, duration_s: float) -> Sequence[Move]:
        """Return the membership changes. Every other crash happens with records in hand."""
        schedule = MoveSchedule(
            members=self.subscribers, churn_s=self.churn_s, crash_before="commit"
        )
        return schedule.moves(random, duration_s)

    def _without_group(self) -> SendPoll | Transactional:
        """Return the workload without a group that has the same topic, load and final read."""
        if not self.transactions:
            return SendPoll.like(self, subscribers=0)
        return Transactional.like(
            self, subscribers=0, transformers=0, uncommitted=0, timeout_s=_TRANSACTION_TIMEOUT_S
        )
