"""Compares replicas, producing frames for checkers and the `replicas` part of the verdict."""

from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import NamedTuple, cast

from pyspark.sql import DataFrame, SparkSession, Window
from pyspark.sql import functions as F

from harness.journals.verdict_sections import (
    LocatedRecords,
    LostRange,
    ReplicaEntry,
    ReplicasSection,
)
from verifiers.facts.replicas.batches import (
    ReplicaSummary,
    batches_of,
    known_bounds,
    summarise,
)
from verifiers.facts.replicas.copied import CopiedReplicas
from verifiers.facts.replicas.differences import (
    are_identical,
    by_partition,
    differences,
)
from verifiers.facts.replicas.locations import locate
from verifiers.facts.replicas.log_defects import damaged, of_keys
from verifiers.run_folder.retention import compacted_topics
from verifiers.run_folder.shared_job import MEMBER, JobRun, homes_of, number_of
from verifiers.spark.arrow import frame_of
from verifiers.spark.columns import INT, LONG, TEXT, struct
from verifiers.spark.plans import keep

EPOCH_SCHEMA = struct(
    broker=INT, topic=TEXT, partition=INT, leader_epoch=INT, since=LONG, until=LONG, log_start=LONG
)
"""One row per leader-epoch checkpoint entry, for offsets [since, until) from `log_start` on."""

UNMARKED_SCHEMA = struct(
    topic=TEXT,
    partition=INT,
    broker=INT,
    producer_id=LONG,
    producer_epoch=INT,
    offset=LONG,
    last_offset=LONG,
    batches=LONG,
)
"""One row per producer and partition whose leader has transactional batches without a marker."""

_REPLICA = ("broker", "topic", "partition")
_MAX_RANGES = 32
_MAX_EPOCHS = 100


@dataclass(frozen=True, slots=True, kw_only=True)
class ReplicaComparison:
    """The compared replicas of one or several runs.

    Attributes:
        homes: where each run's segments are stored (`homes_of`).
        copied: each member's replicas, under its own topic names.
        replicas: all members' replicas, under the shared job's topic names.
        batches: the batches of all replicas (BATCH_SCHEMA).
        suspects: the frames that are empty for healthy replicas, if they may have rows.
        kept: the persisted frames, which the caller must unpersist.
    """

    homes: Mapping[str, str]
    copied: Mapping[int, CopiedReplicas]
    replicas: CopiedReplicas
    summaries: tuple[ReplicaSummary, ...]
    batches: DataFrame
    suspects: Mapping[str, DataFrame]
    kept: tuple[DataFrame, ...] = ()

    def locations(self, spark: SparkSession, lost: DataFrame | None) -> DataFrame | None:
        """Return where the lost records are (LOCATION_SCHEMA); None without any, or replicas."""
        if lost is None or not self.replicas.replicas:
            return None
        return locate(spark, lost, self.batches, self.replicas, self.homes)

    def epochs(self, spark: SparkSession) -> DataFrame:
        entries = [
            (*summary.replica.key, epoch, since, until, summary.start)
            for summary in self.summaries
            for epoch, since, until in summary.replica.epoch_offsets
        ]
        return frame_of(spark, entries, EPOCH_SCHEMA)

    def verdict_on(self, member: JobRun) -> "ReplicaVerdict":
        """Return the replicas' part of a member's verdict, without the located records."""
        copied = self.copied[member.number]
        own = [
            replace(each, replica=replace(each.replica, topic=member.own(each.replica.topic)))
            for each in self.summaries
            if number_of(each.replica.topic) == member.number
        ]
        brokers: dict[str, dict[str, ReplicaEntry]] = {}
        for summary in own:
            replica = summary.replica
            brokers.setdefault(str(replica.broker), {})[replica.name] = {
                "leo": summary.end,
                "high_watermark": replica.high_watermark,
                "recovery_point": replica.recovery_point,
                "log_start": summary.start,
                "batches": summary.batches,
                "size_bytes": summary.size_bytes,
                "epochs": [list(entry) for entry in (replica.epochs or ())[-_MAX_EPOCHS:]],
                "in_sync": replica.in_sync,
                "leader": replica.leads,
                "problem": summary.problem,
            }
        partitions = copied.by_partition()
        reasons = (*copied.reasons, *_unreadable_log_reasons(own), *_short_log_reasons(own))
        document: ReplicasSection = {
            "compared": not reasons,
            "brokers": brokers,
            "cuts": sum(cut.topic_partition in partitions for cut in copied.cuts),
            "located": {},
        }
        return ReplicaVerdict(document=document, reasons=reasons)


@dataclass(frozen=True, slots=True, kw_only=True)
class ReplicaVerdict:
    """The `replicas` part of verdict.json, and the reasons why the comparison is incomplete."""

    document: ReplicasSection
    reasons: tuple[str, ...]


def compare(
    spark: SparkSession, copied: Mapping[JobRun, CopiedReplicas], *, target: str
) -> ReplicaComparison:
    """Compare replicas. Identical ones cost one pass over the headers, stored in `target`."""
    homes = homes_of(copied)
    replicas = _merged(copied)
    batches = batches_of(spark, replicas.replicas, homes, target)
    ends = {
        (member.named(end.topic), end.partition): end.high
        for member in copied
        for end in member.run.ends
        if end.high >= 0  # It is -1 if the final read did not get the partition's offsets.
    }
    bounds = known_bounds(replicas, ends)
    summaries = summarise(batches, replicas, bounds) if bounds else ()
    kept: tuple[DataFrame, ...] = ()
    suspects: dict[str, DataFrame] = {}
    # Replicas compact independently, so features/compaction.py checks those.
    compacted = {m.named(topic.name) for m in copied for topic in compacted_topics(m.run)}
    complete = [each for each in summaries if each.replica.topic not in compacted]
    mismatched = [logs for logs in by_partition(complete) if not are_identical(logs)]
    if mismatched:
        differing = keep(differences(spark, batches, mismatched, homes))
        kept = (differing,)
        if differing.limit(1).collect():
            suspects["replica_differences"] = differing
    if disordered := [each.replica.key for each in summaries if each.disordered]:
        suspects["epoch_suspects"] = of_keys(batches, _REPLICA, disordered)
    if broken := {each.replica.topic_partition for each in complete if each.broken}:
        valid = batches.where(F.col("problem").isNull())
        suspects["gap_suspects"] = of_keys(valid, _REPLICA[1:], broken)
    changed = damaged(spark, batches, summaries)
    if changed is not None:
        suspects["corrupt_batches"] = changed
    leaders = [s.replica.key for s in summaries if s.replica.leads and s.transactional]
    if leaders:
        suspects["unmarked_txns"] = _without_marker(of_keys(batches, _REPLICA, leaders))
    return ReplicaComparison(
        homes=homes,
        copied={member.number: replicas_of_run for member, replicas_of_run in copied.items()},
        replicas=replicas,
        summaries=summaries,
        batches=batches,
        suspects=suspects,
        kept=kept,
    )


def _without_marker(batches: DataFrame) -> DataFrame:
    """Return the transactions in these batches that have no marker (UNMARKED_SCHEMA).

    A marker ends its producer's open transaction in the partition regardless of the producer epoch,
    because the coordinator may bump the epoch before it aborts (KIP-360, KIP-890).
    """
    producer = Window.partitionBy("broker", "topic", "partition", "producer_id")
    marked = F.max(F.when(F.col("marker").isNotNull(), F.col("last_offset"))).over(producer)
    open_batches = (
        batches.where(F.col("is_transactional") & F.col("problem").isNull())
        .withColumn("marked", marked)
        .where(~F.col("is_control"))
        .where(F.col("marked").isNull() | (F.col("base_offset") > F.col("marked")))
    )
    return open_batches.groupBy("topic", "partition", "broker", "producer_id").agg(
        F.max("producer_epoch").cast("int").alias("producer_epoch"),
        F.min("base_offset").alias("offset"),
        F.max("last_offset").alias("last_offset"),
        F.count("*").alias("batches"),
    )


def _merged(copied: Mapping[JobRun, CopiedReplicas]) -> CopiedReplicas:
    """Merge the members' replicas and truncations, under the shared job's topic names."""

    def named(segment: Path, member: JobRun) -> Path:
        return Path(member.named(str(segment.relative_to(member.run.path))))

    return CopiedReplicas(
        replicas=tuple(
            replace(
                replica,
                topic=member.named(replica.topic),
                segments=tuple(named(segment, member) for segment in replica.segments),
            )
            for member, replicas_of_run in copied.items()
            for replica in replicas_of_run.replicas
        ),
        cuts=tuple(
            replace(cut, topic=member.named(cut.topic))
            for member, replicas_of_run in copied.items()
            for cut in replicas_of_run.cuts
        ),
    )


def _unreadable_log_reasons(summaries: Sequence[ReplicaSummary]) -> list[str]:
    """Return a message for each log in the ISR that cannot be read to its end.

    A stopped broker's log may end in a partial batch, which the broker truncates when it starts.
    """
    return [
        f"The log of {summary.replica.name} on broker {summary.replica.broker} cannot be read to "
        f"its end: {summary.problem}."
        for summary in summaries
        if summary.problem and summary.replica.in_sync is not False
    ]


def _short_log_reasons(summaries: Sequence[ReplicaSummary]) -> list[str]:
    """Return a message for each reference replica that ends below the high watermark."""
    return [
        f"The log of {log.replica.name} that was copied from broker {log.replica.broker} ends at "
        f"{log.end:,}, below the high watermark of {log.bound:,}."
        for log, *_ in by_partition(summaries)
        if log.end < log.bound
    ]


class Losses(NamedTuple):
    """Where a run's lost records are, and how many of them each `LossCause` lost, by its id."""

    located: LocatedRecords
    by_cause_id: Mapping[int, int]


def located_in(violations: DataFrame) -> dict[int, Losses]:
    """Summarise, by member, which lost records are still on a disk, and what removed them."""
    names = ("held_by", "lacking", "cut_by", "cut_to", "cut_at_utc", "cut_epoch", "lost_by")
    details = [F.col("detail")[name].alias(name) for name in names]
    details.append(F.col("detail")["cause_id"].cast("int").alias("cause_id"))
    rows = (
        violations.where(F.col("anomaly") == "lost-write")
        .groupBy(MEMBER, "topic", "partition", *details)
        .agg(
            F.count("*").alias("count"),
            F.min("offset").alias("first"),
            F.max("offset").alias("last"),
        )
        .orderBy("topic", "partition", "first")
        .collect()
    )
    by_member: dict[int, list[LostRange]] = {}
    for row in rows:
        facts = row.asDict()
        by_member.setdefault(facts.pop(MEMBER), []).append(cast(LostRange, facts))
    return {number: _located(rows) for number, rows in by_member.items()}


def _located(rows: Sequence[LostRange]) -> Losses:
    ranges = [row for row in rows if row["lacking"] is not None or row["held_by"]]
    lost = sum(row["count"] for row in rows)
    placed = sum(row["count"] for row in ranges)
    held = sum(row["count"] for row in ranges if row["held_by"])
    causes: Counter[str] = Counter()
    lost_by_cause_id: Counter[int] = Counter()
    for row in rows:
        if row["lost_by"] is not None:
            causes[row["lost_by"]] += row["count"]
        if row["cause_id"] is not None:
            lost_by_cause_id[row["cause_id"]] += row["count"]
    located: LocatedRecords = {
        "causes": dict(causes),
        "lost": lost,
        "held": held,
        "gone": placed - held,
        "unplaced": lost - placed,
        "stretches": ranges[:_MAX_RANGES],
    }
    return Losses(located, dict(lost_by_cause_id))
