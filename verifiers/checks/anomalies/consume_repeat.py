"""Records that a consumer group processed more than once."""

from pyspark.sql import DataFrame, Window
from pyspark.sql import functions as F

from harness.journals.verdict import CAUSE
from verifiers.checks.checker import Severity, checker, offences
from verifiers.checks.details import columns
from verifiers.checks.frame import shared_frame
from verifiers.facts.causes.matching import lasting, seen
from verifiers.facts.history.consumption import (
    AT_MOST_ONCE,
    EXACTLY_ONCE,
    acknowledged,
    last_rebalance,
    with_copy_destroyed,
    with_rebalances,
)
from verifiers.facts.history.late_commits import with_late_commit
from verifiers.facts.history.unanswered_commits import with_unanswered_commit
from verifiers.spark.columns import INT, LONG, TEXT, struct

_KEY = ("group", "topic", "partition", "offset")


@shared_frame("reprocessed", columns=struct(group=TEXT, topic=TEXT, partition=INT, offset=LONG))
def reprocessed(processed_records: DataFrame) -> DataFrame:
    """The offsets that a group processed more than once."""
    return processed_records.groupBy(*_KEY).count().where("count > 1").select(*_KEY)


@checker(
    "consume-repeat",
    severity=Severity.DELAYED,
    one="record was processed again by a group",
    many="records were processed again by a group",
    skip_if_empty=("processed_records", "reprocessed"),
)
def consume_repeat(
    processed_records: DataFrame,
    reprocessed: DataFrame,
    events: DataFrame,
    polls: DataFrame,
    commit_truncations: DataFrame,
    late_requests: DataFrame,
) -> DataFrame:
    """Find records that a consumer group processed more than once.

    A record that replaced a lost one at the same offset is a different record. One row per repeat,
    with the member and time of the repeat. The first matching kind applies:

    - late: a commit past the record was acknowledged before the redelivery, and a held OffsetCommit
      request may have overwritten the last such commit.
    - partly-destroyed: the same, but a fault destroyed a copy of that commit in between.
    - transactional: the group commits offsets in transactions, so it expects exactly-once.
    - unanswered: a commit past the record was acknowledged before the redelivery, and the repeats
      begin at the offset of a request that the committing member had abandoned.
    - former-owner: every such commit is that of a member that was assigned the partition later,
      and this member had not yet reported that it was gone.
    - committed: any other repeat after such a commit.
    - before-processing: the first member commits before processing, so its commit was accepted
      although the group had already rebalanced without it.
    - uncommitted: any other repeat.

    Source: at least once, in Kafka's documentation of message delivery semantics.
    """
    key = list(_KEY)
    # Repeats are rare, so only they are joined with the polls.
    delivery = ["process", "op", "topic", "partition", "offset"]
    # A poll that returns a record twice does not show that it was processed twice.
    deliveries = (
        polls.join(reprocessed, key[1:], "left_semi")
        .groupBy(*delivery)
        .agg(F.min("value").alias("value"), F.min("time_ns").alias("given_ns"))
    )
    dated = (
        processed_records.join(reprocessed, key, "left_semi")
        .join(deliveries, delivery, "left")
        .withColumn("given_ns", F.coalesce("given_ns", "time_ns"))
        # If a client does not record values, assume the value that other clients read there.
        .withColumn(
            "value",
            F.coalesce("value", F.min("value").over(Window.partitionBy(*key))),
        )
    )
    order = Window.partitionBy(*key, "value").orderBy("time_ns", "process")
    repeats = dated.select(
        "*",
        F.lag("process").over(order).alias("after_process"),
        F.lag("time_ns").over(order).alias("after_ns"),
        F.lag("commits").over(order).alias("after_commits"),
    ).where(F.col("after_process").isNotNull())
    own = last_rebalance("given_ns")
    repeats = with_rebalances(repeats, events).select(
        *repeats.columns, F.when(own["is_assigned"], own["time_ns"]).alias("own_ns")
    )
    successor_ns = F.coalesce(
        last_rebalance("committed_ns", only_assigned=True)["time_ns"], F.lit(-1)
    )
    commits = (
        with_rebalances(acknowledged(events), events, "committed_by")
        .withColumn("successor_ns", successor_ns)
        .drop("rebalances")
        .withColumnsRenamed({"group": "of_group", "topic": "of_topic", "partition": "of_partition"})
    )
    # This join is small: a few commits per second and partition, and few repeats.
    beyond = (
        (F.col("group") == F.col("of_group"))
        & (F.col("topic") == F.col("of_topic"))
        & (F.col("partition") == F.col("of_partition"))
        & (F.col("committed") > F.col("offset"))
        & (F.col("committed_ns") < F.col("given_ns"))
    )
    with_commit = (
        repeats.join(commits, beyond, "left")
        .groupBy(*repeats.columns)
        .agg(
            F.max("committed").alias("committed"),
            F.max("committed_ns").alias("committed_ns"),
            F.max_by("committed_by", "committed_ns").alias("committed_by"),
            F.min("successor_ns").alias("successor_ns"),
        )
    )
    with_commit = with_late_commit(
        with_commit, events, late_requests, back_to="offset", seen_ns="given_ns"
    )
    rewind = Window.partitionBy(*key[:-1], "process", "committed_by", "committed_ns")
    with_commit = with_unanswered_commit(
        with_commit.withColumn("start", F.min("offset").over(rewind)), events, back_to="start"
    )
    with_destruction = with_copy_destroyed(
        with_commit.drop("value"), commit_truncations, "given_ns"
    )
    is_former = F.col("successor_ns") > F.col("own_ns")
    kind = (
        F.when(F.col("late").isNotNull(), "late")
        .when(F.col("destroyed"), "partly-destroyed")
        .when(F.col("commits") == EXACTLY_ONCE, EXACTLY_ONCE)
        .when(F.col("is_unanswered"), "unanswered")
        .when(is_former & (F.col("commits") != AT_MOST_ONCE), "former-owner")
        .when(F.col("committed").isNotNull(), "committed")
        .when(F.col("after_commits") == AT_MOST_ONCE, AT_MOST_ONCE)
        .otherwise("uncommitted")
    )
    detail = columns("group", "after_process", "after_ns", "committed", poll="op")
    return offences(
        with_destruction,
        kind=kind,
        span=lasting(
            seen(F.least("committed_ns", "after_ns")),
            F.when(is_former, F.col("successor_ns")),
            "given_ns",
        ),
        detail=detail | {CAUSE: F.col("late.cause")},
    )
