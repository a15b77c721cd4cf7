"""Known bugs in Kafka and its clients that an unscripted search should find."""

from collections.abc import Mapping
from dataclasses import dataclass
from itertools import pairwise
from pathlib import Path
from typing import Literal

from tests.patches.build import digest
from tests.patches.edits import read_edits

Side = Literal["affected", "fixed"]
BugSet = Literal["known", "tuning", "held-out"]
SET_NAMES: Mapping[BugSet, str] = {"known": "known", "tuning": "tuning", "held-out": "second"}
"""For display and `--set`. The second set of seeded bugs keeps its earlier name in stored files."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Version:
    """Broker and client versions. None is the newest known Kafka, or the installed client.

    `edits` is the file of a bug that is seeded into Kafka.
    """

    kafka: str | None = None
    client: str | None = None
    edits: Path | None = None

    @property
    def patch(self) -> str | None:
        """The name of the jar of `edits`. It changes with them, which starts a new series."""
        if self.edits is None:
            return None
        file = read_edits(self.edits)
        return f"{self.edits.stem}-{digest(file.kafka, file.edits)}.jar"

    @property
    def arguments(self) -> list[str]:
        kafka = ["--kafka", self.kafka] if self.kafka else []
        patch = ["--kafka-patch", self.patch] if self.patch else []
        return [*kafka, *patch, *(["--client", self.client] if self.client else [])]

    def __str__(self) -> str:
        return ", ".join(filter(None, (self.kafka, self.client, "patched" if self.edits else None)))


@dataclass(frozen=True, slots=True, kw_only=True)
class Bug:
    """A known or seeded bug.

    Attributes:
        anomalies: the forbidden anomalies that count as finding it, in `--stop-at` syntax.
        fixed: the nearest version without the bug.
        flags: search flags for the contract, workload or client. They never choose the faults,
            their timing or the broker properties.
        area: the part of Kafka that a seeded bug is in.
    """

    id: str
    meaning: str
    anomalies: tuple[str, ...]
    affected: Version
    fixed: Version
    workload: str = "send_poll"
    flags: tuple[str, ...] = ()
    bug_set: BugSet = "known"
    area: str = ""

    @property
    def is_seeded(self) -> bool:
        return self.affected.edits is not None

    @property
    def allows_unclean_election(self) -> bool:
        return _CLEAN not in pairwise(self.flags)

    def version(self, side: Side) -> Version:
        return self.affected if side == "affected" else self.fixed

    def arguments(self, side: Side) -> list[str]:
        """Return the search flags that all trials on one side share."""
        return [
            *self.version(side).arguments,
            *("--workload", self.workload),
            *self.flags,
            *("--stop-at", ",".join(self.anomalies)),
        ]


def counted(anomalies: tuple[str, ...]) -> tuple[str, ...]:
    """A group that stalls under load is reported as `client-stuck`, so that counts too."""
    return (*anomalies, "client-stuck") if "group-stuck" in anomalies else anomalies


_CLEAN = ("--unclean-election", "off")
"""No contract forbids what an unclean election loses or lets a group skip."""

_BEFORE_KIP101, _SINCE_KIP101 = Version(kafka="0.10.2.2"), Version(kafka="0.11.0.3")

_ALL = (
    Bug(
        id="kip101-loss",
        meaning="a follower truncates acknowledged records to its stale high watermark",
        # If a fault destroyed a replica, the record may be lost on any version.
        anomalies=("lost-write(explained)",),
        affected=_BEFORE_KIP101,
        fixed=_SINCE_KIP101,
        flags=_CLEAN,
    ),
    Bug(
        id="kip101-divergence",
        meaning="replicas keep different records after truncating to their high watermarks",
        anomalies=("replica-divergence",),
        affected=_BEFORE_KIP101,
        fixed=_SINCE_KIP101,
        # After unclean elections the replicas of the fixed version diverge too: that is kip279.
        flags=_CLEAN,
    ),
    Bug(
        id="kip279",
        meaning="a leader returns the wrong end offset for an unknown epoch (KAFKA-6361)",
        anomalies=("replica-divergence(in-sync)",),
        affected=Version(kafka="1.1.1"),
        fixed=Version(kafka="2.0.1"),
        # The bug needs two replicas that each lead alone, one after the other.
        flags=(
            *("--replication-factor", "2"),
            *("--min-isr", "1"),
            *("--unclean-election", "on"),
        ),
    ),
    Bug(
        id="kip966",
        meaning="the last in-sync replica stays leader after losing unflushed records",
        # The kind `last-known` is a defect of the fix: finding 1 in docs/results/findings.md.
        anomalies=("lost-write(partly-destroyed)",),
        affected=Version(kafka="3.9.1"),
        fixed=Version(kafka="4.1.2"),
        # With min.insync.replicas=1 the last replica is a member of the ISR like any other.
        flags=("--replication-factor", "3", "--min-isr", "2", *_CLEAN),
    ),
    Bug(
        id="kafka5600",
        meaning="a new coordinator loads only the first part of the offsets",
        anomalies=("lost-commit(in-sync)", "consume-repeat(committed)"),
        affected=Version(kafka="0.11.0.0"),
        fixed=Version(kafka="0.11.0.3"),
        workload="consumer_group",
        flags=_CLEAN,
    ),
    Bug(
        id="kafka17754",
        meaning="a delayed EndTxn request ends the next transaction",
        anomalies=("G1a(read_committed)", "lost-write(aborted)", "torn-transaction(decided)"),
        affected=Version(kafka="3.8.0"),
        # Brokers from 4.0 on are safe only with a client that speaks transaction version 2, and
        # librdkafka does not.
        fixed=Version(kafka="4.1.2", client="java:4.1.2"),
        workload="transactional",
        flags=_CLEAN,
    ),
    Bug(
        id="kafka10706",
        meaning="conflicting leader epochs cause an endless truncation loop",
        anomalies=("isr-not-whole(truncating)",),
        affected=Version(kafka="2.6.0"),
        fixed=Version(kafka="2.6.1"),
    ),
    Bug(
        id="kafka12890",
        meaning="a group stays in CompletingRebalance",
        anomalies=("group-stuck",),
        affected=Version(kafka="2.8.0"),
        fixed=Version(kafka="2.8.1"),
        workload="consumer_group",
    ),
    Bug(
        id="kafka19012",
        meaning="the Java producer reuses a buffer that is still in flight",
        # A fully overwritten batch is read in the wrong place; a partly overwritten one fails CRC.
        anomalies=("corrupt-batch", "corrupt-record", "phantom"),
        affected=Version(client="java:3.9.1"),
        fixed=Version(client="java:3.9.2"),
        # Records that waited 0.2 s expire while their request is in flight, and the data in flight
        # exceeds what the container engine's proxy buffers for a frozen broker.
        flags=(
            *("--delivery-timeout", "3200ms"),
            *("--request-timeout", "3s"),
            *("--idempotence", "off"),
            *("--rate", "0"),
            *("--record-size", "20000"),
            *("--batch-size", "524288"),
            *("--topic-partitions", "9"),
            *("--producers", "2"),
        ),
    ),
    Bug(
        id="rdk4844",
        meaning="librdkafka's batch consume() advances the position by two at partition EOF",
        anomalies=("consume-skip(after-processing)",),
        affected=Version(client="librdkafka:2.13.0"),
        fixed=Version(client="librdkafka:2.13.2"),
        workload="consumer_group",
        flags=_CLEAN,
    ),
)

BUGS: Mapping[str, Bug] = {bug.id: bug for bug in _ALL}
