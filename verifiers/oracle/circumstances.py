"""The facts about a run that the oracle considers, and the conditions that its rules test."""

from collections.abc import Callable
from dataclasses import dataclass, replace

from harness.core.app.stages import Guarantee
from harness.core.contract import Contract
from harness.core.coordinators import OFFSETS_TOPIC, SHARE_TOPIC, TRANSACTIONS_TOPIC
from harness.core.version import FIRST_RENEWED_EPOCHS, numbers
from harness.journals.internal_topics import ReplicationSettings, settings_at_creation
from verifiers.oracle.causes import Cause


@dataclass(frozen=True, slots=True, kw_only=True)
class InternalTopic:
    """The two ways in which an internal topic of a correct cluster loses acknowledged writes.

    None means that the run folder does not show it.

    Attributes:
        unclean_election: whether the topic allows unclean election and has more than one replica.
        copies_destroyed: whether faults destroyed data on every replica in the ISR of one of its
            partitions, and on at least the topic's own min.insync.replicas.
    """

    unclean_election: bool | None = False
    copies_destroyed: bool | None = False

    @classmethod
    def of(cls, settings: ReplicationSettings, *, copies_destroyed: bool | None) -> "InternalTopic":
        return cls(
            unclean_election=settings.unclean_election and settings.replication_factor > 1,
            copies_destroyed=copies_destroyed,
        )

    @property
    def is_unknown(self) -> bool:
        return self.unclean_election is None or self.copies_destroyed is None


@dataclass(frozen=True, slots=True, kw_only=True)
class Circumstances:
    """Everything that the oracle considers.

    Attributes:
        kafka: the broker version, as on Maven Central. A version without numbers (an external
            cluster that does not report one) counts as the newest.
        protocol: the version whose protocol and features are in effect, if it is not `kafka`.
        destroyed: a fault destroyed data on a broker's disk.
        copies_destroyed: faults destroyed data on every replica in the ISR of a partition under
            test, and on at least min.insync.replicas of them.
        last_known_led: a partition with an empty ISR elected its last known leader (KIP-966).
        clients_renew_epochs: the clients use a new producer epoch for each transaction if the
            brokers support that, as they do since 4.0 (KIP-890, part 2).
        clients_obey_retries: `retries=0` stops every retry, as in the Java client. librdkafka does
            not count a retry after an error that refreshes metadata, such as
            NOT_LEADER_OR_FOLLOWER, or of a request that it had not sent yet.
        clients_log_disconnects: the run shows when a client closed a connection.
        clients_check_leader_epochs: the consumers have KIP-320; None if that is unknown.
        late_requests: a fault held a client's request, and delivered it later.
        resets_to_latest: the workload's consumer group has auto.offset.reset=latest.
        guarantee: that of the user's application; None if the run has none.
        causes: the types of recorded event that explain the violation in question. None stands for
            every type, to ask what a contract can permit.
    """

    contract: Contract
    kafka: str
    protocol: str = ""
    destroyed: bool = False
    copies_destroyed: bool = False
    last_known_led: bool = False
    clients_renew_epochs: bool = False
    clients_obey_retries: bool = False
    clients_log_disconnects: bool = True
    clients_check_leader_epochs: bool | None = True
    late_requests: bool = False
    resets_to_latest: bool = False
    offsets_topic: InternalTopic = InternalTopic()
    transactions_topic: InternalTopic = InternalTopic()
    share_topic: InternalTopic = InternalTopic()
    guarantee: Guarantee | None = None
    causes: frozenset[Cause] | None = None

    @classmethod
    def planned(cls, contract: Contract, kafka: str, *, destroys: bool) -> "Circumstances":
        """Return the worst that faults can cause, with Kafka's defaults for the internal topics.

        A fault that destroys data may hit a leader that is alone in its ISR.
        """

        def by_default(topic: str) -> InternalTopic:
            settings = settings_at_creation(topic, {}, kafka)
            return InternalTopic.of(settings, copies_destroyed=destroys and settings.min_isr == 1)

        return cls(
            contract=contract,
            kafka=kafka,
            destroyed=destroys,
            copies_destroyed=destroys and contract.min_isr == 1,
            offsets_topic=by_default(OFFSETS_TOPIC),
            transactions_topic=by_default(TRANSACTIONS_TOPIC),
            share_topic=by_default(SHARE_TOPIC),
        )

    def is_before(self, *version: int) -> bool:
        known = numbers(self.kafka)
        return bool(known) and known < version

    def protocol_is_before(self, *version: int) -> bool:
        """Like `is_before`, for behaviour that an upgraded cluster must first enable."""
        return replace(self, kafka=self.protocol or self.kafka).is_before(*version)

    @property
    def others_may_lead(self) -> bool:
        return self.contract.replication_factor > 1

    @property
    def idempotent(self) -> bool:
        """Whether producers are idempotent; brokers before 0.11 do not support it."""
        return self.contract.idempotent and not self.is_before(0, 11)


@dataclass(frozen=True, slots=True)
class Condition:
    """A rule's condition.

    `words` describes it in docs/reference/contracts.md, and is empty for ALWAYS.
    """

    words: str
    holds: Callable[[Circumstances], bool]


ALWAYS = Condition("", lambda _: True)

ACKS_0 = Condition("acks=0", lambda at: at.contract.acks == "0")
ACKS_1 = Condition(
    "acks=1, and more than one replica",
    lambda at: at.contract.acks == "1" and at.others_may_lead,
)
UNCLEAN = Condition(
    "unclean election on, and more than one replica",
    lambda at: at.contract.unclean_election and at.others_may_lead,
)
COPIES_DESTROYED = Condition(
    "faults destroyed data on every replica in the ISR, min.insync.replicas or more",
    lambda at: at.copies_destroyed,
)
SERVES_BELOW_MIN_ISR = Condition(
    "Kafka before 3.7, and a fault destroyed data on disk",
    lambda at: at.is_before(3, 7) and at.destroyed,
)
MAY_LOSE = Condition(
    "the contract permits lost-write",
    lambda at: any(
        condition.holds(at) for condition in (ACKS_0, ACKS_1, UNCLEAN, COPIES_DESTROYED)
    ),
)
MAY_REPEAT = Condition(
    "idempotence off (as before 0.11), and retries",
    lambda at: not at.idempotent and at.contract.retries != 0,
)
MAY_REORDER = Condition(
    "idempotence off (as before 0.11), retries, and more than one request in flight",
    lambda at: MAY_REPEAT.holds(at) and at.contract.max_in_flight > 1,
)
UNCOUNTED_RETRY_REPEATS = Condition(
    "idempotence off, retries=0, acks=all, and a client other than Java's",
    lambda at: not at.idempotent and not at.clients_obey_retries and at.contract.acks == "all",
)
UNCOUNTED_RETRY_REORDERS = Condition(
    "idempotence off, retries=0, more than one request in flight, and a client other than Java's",
    lambda at: not at.idempotent and not at.clients_obey_retries and at.contract.max_in_flight > 1,
)
ACKS_0_UNRECORDED = Condition(
    "acks=0, and a client other than librdkafka",
    lambda at: ACKS_0.holds(at) and not at.clients_log_disconnects,
)
LATE_REQUEST = Condition("a fault delivered a request late", lambda at: at.late_requests)
RESETS_TO_LATEST = Condition("--group-reset latest", lambda at: at.resets_to_latest)
LATE_PRODUCE = Condition(
    "idempotence off, and a fault delivered a request late",
    lambda at: at.late_requests and not at.idempotent,
)
SHARES_TXN_EPOCHS = Condition(
    "Kafka before 4.0, or a client that is neither Java's since 4.0 nor franz-go",
    lambda at: at.protocol_is_before(*FIRST_RENEWED_EPOCHS) or not at.clients_renew_epochs,
)
WITHOUT_LEADER_EPOCHS = Condition(
    "Kafka before 2.3, or a consumer without KIP-320",
    lambda at: at.protocol_is_before(2, 3) or at.clients_check_leader_epochs is False,
)
UNKNOWN_LEADER_EPOCHS = Condition("--client-cmd", lambda at: at.clients_check_leader_epochs is None)
HAS_APP = Condition("--app", lambda at: at.guarantee is not None)
