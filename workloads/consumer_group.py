"""The consumer_group workload: members process and commit while they join, leave and crash."""

from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass
from random import Random
from typing import Any, ClassVar, get_args

from harness.core.clients.library import ClientLibrary
from harness.core.contract import Contract
from harness.core.errors import UsageError
from harness.core.kafka.membership import Membership
from harness.core.settings.declaration import setting
from harness.core.settings.samples import Sample
from harness.core.version import FIRST_CONSUMER_PROTOCOL, numbers
from harness.core.workload import CALM_SHARE, Act, ClientSpec, Move, workload
from workloads.clients.client_config import Config, limits_s, overridden
from workloads.clients.group_config import (
    FIRST_CLIENTS_WITH_CONSUMER_PROTOCOL,
    HEARTBEAT_MS,
    SESSION_MS,
    Assignor,
    Commits,
    GroupReset,
    assignor_config,
    member_config,
    short_sessions,
    stuck_after_s,
)
from workloads.send_poll import FIRST_READER, SendPoll, await_sends, callback_time, java_sample
from workloads.support.group_moves import MAX_MEMBERS, MoveSchedule, churn_every, member_process
from workloads.support.load import Load

_MAX_RECORDS = 10_000
_COMMIT_S = 5.0
"""The default of offsets.commit.timeout.ms."""
_FIRST_STATIC_MEMBERS = (2, 4)
"""KIP-345 is complete from this version."""
_AUDITOR = FIRST_READER + 50
_MAX_UTILISATION = 0.5
_LINGER_S = 0.5
"""Longer than the auto-commit interval, so delivered records are committed before the crash."""
_CRASH_POINTS: Mapping[Commits, Act] = {
    "auto-delivered": "processing",
    "auto-stored": "processing",
    "auto-polled": "processing",
    "before-processing": "processing",
    "after-processing": "commit",
}
"""For each commit mode, the step at which a crash can lose or repeat records."""


@workload("consumer_group")
@dataclass(frozen=True, slots=True, kw_only=True)
class ConsumerGroup(Load):
    """Process records in a consumer group whose members join, leave and are killed.

    Producers send unique records to one topic. The members of one group process them, log each
    processed record, and commit. On a schedule derived from the run's seed, members join, leave
    cleanly or are killed, either at an arbitrary point or between processing and commit. At the
    end the group drains the topic at full speed, and its committed offsets are fetched again.

    Attributes:
        subscribers: initial number of members, at least 2.
        partition_eof: `enable.partition.eof`; librdkafka then returns EOF events among the records.
        commit_every: with after-processing, commit after this many records and after each poll.
        commit_position: commit the consumer's position once per poll instead of the last processed
            offset. Needs after-processing or before-processing.
        mixed_protocols: every third member uses the KIP-848 protocol, and the others `assignor`.
            The coordinator converts the group whenever the first one joins or the last one goes.
        group_reset: the members' `auto.offset.reset`. With latest, they skip what a partition
            receives before the group's first commit in it, as when the partition is added.
    """

    calm_share: ClassVar[float] = CALM_SHARE
    search_apis: ClassVar[tuple[str, ...]] = ("OffsetCommit", "Heartbeat", "ConsumerGroupHeartbeat")
    search_samples: ClassVar[tuple[Sample, ...]] = (
        Sample("rate_per_s", (10.0, 60.0, 300.0), why="members can catch up before the run ends"),
        Sample(
            "partition_eof", (None, True, True), why="polls return EOF events among the records"
        ),
        Sample(
            "commit_position",
            (None, True, True),
            why="the client library, not the application, chooses the committed offset",
        ),
        Sample(
            "assignor",
            (None, "cooperative-sticky", "consumer"),
            why="partitions move all at once, incrementally, or under the broker's control",
        ),
        Sample(
            "static_members",
            (None, None, True),
            why="a coordinator replaces a member without a rebalance",
            since=_FIRST_STATIC_MEMBERS,
        ),
        Sample("freeze_members", (None, True), why="a member commits after it was fenced"),
        Sample(
            "mixed_protocols",
            (None, None, True),
            why="a coordinator converts a running group between the two protocols",
            since=FIRST_CONSUMER_PROTOCOL,
            built_in_only=True,
        ),
        java_sample(
            Sample(
                "commits",
                ("auto-polled", "auto-polled", None),
                why="the consumer commits and rebalances without the application",
            ),
            Sample("commit_position", (None,), why="auto-commit excludes it"),
            Sample(
                "assignor",
                (None, "cooperative-sticky", *["consumer"] * 4),
                why="the KIP-848 consumer is new code, with a background thread",
                since=FIRST_CONSUMER_PROTOCOL,
            ),
            Sample("mixed_protocols", (None,), why="it excludes the assignor consumer"),
            Sample("churn_s", (8.0,), why="each new member is a JVM"),
            Sample("partitions", (6,), why="a member keeps some partitions as others move"),
            one_in=2,
        ),
    )

    producers: int = 1
    consumers: int = 0
    subscribers: int = 3
    assignor: Assignor = setting(
        "range",
        "Partition assignor. consumer selects the KIP-848 protocol (Kafka 4.0 or later). "
        "librdkafka has no eager sticky assignor.",
    )
    commits: Commits = setting(
        "after-processing",
        "Commit mode: auto-commit polled records (auto-delivered, librdkafka's default) or "
        "processed records (auto-stored), or commit explicitly before or after processing. "
        "auto-polled is the auto-commit of Java, sarama, franz-go or KafkaJS.",
    )
    rate_per_s: float = 150
    process_s: float = setting(
        0.002, "Processing time per record, such as 2ms.", name="process_time"
    )
    callback_s: float = callback_time(0.0)
    await_sends: bool = await_sends()
    poll_records: int = setting(50, "Maximum records per poll, as in consume(n).")
    partition_eof: bool = setting(False, "The members' enable.partition.eof.")
    commit_every: int = 10
    commit_position: bool = setting(
        False,
        "Commit the consumer's position, as commit() without offsets does, instead of the last "
        "processed offset.",
    )
    churn_s: float = churn_every(5.0)
    static_members: bool = setting(
        False, "Give each member a group.instance.id, and restart members."
    )
    mixed_protocols: bool = setting(
        False,
        "Every third member uses the KIP-848 protocol, and the others the classic one with "
        "--assignor.",
    )
    freeze_members: bool = setting(
        False, "Suspend members before a commit until their session has expired."
    )
    group_reset: GroupReset = setting(
        "earliest", "The members' auto.offset.reset, for partitions without a commit."
    )

    def __post_init__(self) -> None:
        # SendPoll validates the shared fields.
        self._as_send_poll()
        if str(self.assignor) == "sticky":
            raise UsageError(
                "librdkafka has no eager sticky assignor: choose cooperative-sticky or "
                "another assignor."
            )
        self.reject_unlisted(
            assignor=get_args(Assignor), commits=get_args(Commits), group_reset=get_args(GroupReset)
        )
        if self.offset_reset != "earliest" and not self.consumers:
            raise UsageError(
                f"With auto.offset.reset={self.offset_reset}, a new group does not process the "
                "first records: use earliest, or add consumers that use assign with --consumers."
            )
        # One member must survive when another is killed.
        self.reject_beyond(
            subscribers=(2, MAX_MEMBERS // 2),
            poll_records=(1, _MAX_RECORDS),
            commit_every=(1, _MAX_RECORDS),
        )
        if self.commit_position and self.commits.startswith("auto-"):
            raise UsageError(
                "Auto-commit uses the offsets that the client library chooses: with "
                "--commit-position choose --commits after-processing or before-processing."
            )
        if self.mixed_protocols and self.assignor == "consumer":
            raise UsageError(
                "With --mixed-protocols, --assignor is that of the classic members: choose range, "
                "roundrobin or cooperative-sticky."
            )
        if self.group_reset == "latest" and self.commits != "after-processing":
            raise UsageError(
                "--group-reset latest is verified only with --commits after-processing."
            )
        if self.freeze_members and not self.churn_s:
            raise UsageError("Freezes are among the membership changes: set --churn-every above 0.")
        if self.process_s < 0 or self.churn_s < 0:
            raise UsageError("--process-time and --churn-every must be 0 seconds or more.")
        if (
            not self.rate_per_s
            or self.rate_per_s * self.process_s > _MAX_UTILISATION * self.subscribers
        ):
            raise UsageError(
                f"{self.subscribers} members, some of which are killed, cannot keep up with "
                f"{self.rate_per_s:g} records/s (0 is unthrottled) at {self.process_s:g} s each: "
                "lower --rate or --process-time, or raise --subscribers."
            )

    def refuse(self, contract: Contract, *, kafka: str) -> None:
        """Raise UsageError if the Kafka version does not support the chosen group protocol."""
        del contract
        version = numbers(kafka)
        if self.uses_kip_848 and version and version < FIRST_CONSUMER_PROTOCOL:
            raise UsageError(
                f"Kafka {kafka} does not enable the KIP-848 consumer protocol by default, as 4.0 "
                f"and later do: {self._without_kip_848} or a newer --kafka."
            )
        if self.static_members and version and version < _FIRST_STATIC_MEMBERS:
            raise UsageError(
                f"Static members need Kafka 2.4 or later, not {kafka}: leave out --static-members "
                "or choose a newer --kafka."
            )

    def refuse_client(self, client: ClientLibrary) -> None:
        """Raise UsageError if the client library does not support the chosen group protocol."""
        first = FIRST_CLIENTS_WITH_CONSUMER_PROTOCOL.get(client.kind)
        if self.uses_kip_848 and first and numbers(client.version) < first:
            raise UsageError(
                f"The KIP-848 consumer protocol needs {client.kind} {first[0]}.{first[1]} or "
                f"later, not {client.version}: {self._without_kip_848} or a newer --client."
            )

    @property
    def uses_kip_848(self) -> bool:
        """Whether any member uses the KIP-848 protocol."""
        return self.mixed_protocols or self.assignor == "consumer"

    @property
    def _without_kip_848(self) -> str:
        return f"choose {'--mixed-protocols off' if self.mixed_protocols else 'another --assignor'}"

    @property
    def group(self) -> str:
        """The group id."""
        return f"{self.topic}-group"

    @property
    def stuck_after_s(self) -> float:
        """Time without a commit after which live members on healthy brokers count as stuck."""
        # Shorter timeouts do not lower the limit: the coordinator's failover takes as long.
        return max(map(stuck_after_s, (self._default_config(), self._member_config())))

    @property
    def membership(self) -> Membership:
        """The members' timeouts and kinds."""
        config = self._member_config()
        return Membership(
            session_s=int(config.get("session.timeout.ms", SESSION_MS)) / 1000,
            heartbeat_s=int(config.get("heartbeat.interval.ms", HEARTBEAT_MS)) / 1000,
            static=self.static_members,
            mixed=self.mixed_protocols,
            freezes=self.freeze_members,
        )

    def described(self) -> Mapping[str, Any]:
        """Return the group's entry in run.json."""
        return {
            "name": self.group,
            "topic": self.topic,
            "assignor": self.assignor,
            "commits": self.commits,
            "members": self.subscribers,
            "churn_s": self.churn_s,
            "membership": asdict(self.membership),
            **({"reset": self.group_reset} if self.group_reset != "earliest" else {}),
        }

    def cluster_config(self, kafka: str) -> Mapping[str, str]:
        """Return the broker properties that detect a dead member after 6 s."""
        return short_sessions(kafka) if self.uses_kip_848 else {}

    def clients(self, contract: Contract) -> tuple[ClientSpec, ...]:
        """Return producers, consumers and the initial members."""
        members = tuple(self.member(number) for number in range(self.subscribers))
        return (*self._as_send_poll().clients(contract), *members)

    def limits_s(self, contract: Contract) -> tuple[float, ...]:
        """Return the timeouts of producers and members, and the coordinator's for a commit.

        Under KIP-848 the broker sets the session timeout. This assumes the value from
        `cluster_config`, although a user's broker property overrides it.
        """
        return tuple(sorted({*limits_s(self.clients(contract)), SESSION_MS / 1000, _COMMIT_S}))

    def readers(self, contract: Contract) -> tuple[ClientSpec, ...]:
        """Return the topic's readers, and one that fetches the group's final offsets."""
        auditor = ClientSpec(
            process=_AUDITOR,
            role="reader",
            module="workloads.clients.group_member",
            settings={**self._member_settings(self._default_config()), "audit": True},
        )
        return (*self._as_send_poll().readers(contract), auditor)

    def member(self, number: int) -> ClientSpec:
        """Return the member with this number, or raise UsageError above the limit of 100."""
        process = member_process(number)
        is_kip_848 = self.mixed_protocols and number % 3 == 1
        config = self._member_config("consumer" if is_kip_848 else None)
        if self.static_members:
            config["group.instance.id"] = f"member-{process}"
        return ClientSpec(
            process=process,
            role="consumer",
            module="workloads.clients.group_member",
            settings={
                **self._member_settings(config),
                "mode": "subscribe",
                "member": number,
                # Kafka 4.4 cannot convert a group during its first rebalance
                # (docs/results/findings.md).
                "awaits_commit": is_kip_848,
            },
        )

    def moves(self, random: Random, duration_s: float) -> Sequence[Move]:
        """Return the membership changes."""
        schedule = MoveSchedule(
            members=self.subscribers,
            churn_s=self.churn_s,
            crash_before=_CRASH_POINTS[self.commits],
            linger_s=_LINGER_S if self.commits.startswith("auto-") else 0.0,
            freezes=self.freeze_members,
            restarts=self.static_members,
        )
        return schedule.moves(random, duration_s)

    def _default_config(self, assignor: Assignor | None = None) -> Config:
        config = member_config(
            self.group, assignor_config(assignor or self.assignor), isolation="read_committed"
        )
        config["auto.offset.reset"] = self.group_reset
        if self.partition_eof:
            config["enable.partition.eof"] = True
        return config

    def _member_config(self, assignor: Assignor | None = None) -> Config:
        default = self._default_config(assignor)
        config = overridden(default, "consumer", self.consumer_config)
        poll_ms = self.poll_records * self.process_s * 1000
        interval_ms = int(config["max.poll.interval.ms"])
        if interval_ms < min(2 * poll_ms, int(default["max.poll.interval.ms"])):
            raise UsageError(
                f"A member needs {poll_ms:g} ms to process one poll: raise max.poll.interval.ms to "
                "twice that, or lower --poll-records or --process-time."
            )
        return config

    def _member_settings(self, config: Config) -> dict[str, Any]:
        return {
            "topic": self.topic,
            "commits": self.commits,
            "poll_records": self.poll_records,
            "poll_s": 0.2,
            "commit_every": self.commit_every,
            "commit_position": self.commit_position,
            "process_s": self.process_s,
            "callback_s": self.callback_s,
            "interval_s": 0.5,
            "config": config,
        }

    def _as_send_poll(self) -> SendPoll:
        """Return the workload without a group that has the same topic, load and final read."""
        return SendPoll.like(self, subscribers=0)
