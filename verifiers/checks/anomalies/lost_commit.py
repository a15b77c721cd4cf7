"""Acknowledged offset commits that the group coordinator has lost."""

from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from harness.journals.verdict import CAUSE
from verifiers.checks.checker import Severity, checker, offences
from verifiers.checks.details import columns
from verifiers.checks.frame import shared_frame
from verifiers.facts.causes.matching import seen
from verifiers.facts.history.consumption import acknowledged, fetched, with_copy_destroyed
from verifiers.facts.history.late_commits import with_late_commit
from verifiers.facts.history.unanswered_commits import with_unanswered_commit
from verifiers.spark.columns import INT, LONG, TEXT, struct

_BEHIND_SCHEMA = struct(
    process=INT,
    topic=TEXT,
    partition=INT,
    time_ns=LONG,
    fetched=LONG,
    asked_ns=LONG,
    group=TEXT,
    offset=LONG,
    committed_by=INT,
    committed_ns=LONG,
)


@shared_frame("fetches_behind", columns=_BEHIND_SCHEMA)
def fetches_behind(events: DataFrame, probes_behind: DataFrame) -> DataFrame:
    """The offset fetches that are behind the last commit before them, which is `offset`."""
    fetches = fetched(events)
    earlier = (
        fetches.join(acknowledged(events), ["group", "topic", "partition"])
        .where(F.col("committed_ns") < F.col("asked_ns"))
        .groupBy(*fetches.columns)
        .agg(
            # The last commit, not the highest: a group may be reset to an earlier offset.
            F.max_by("committed", "committed_ns").alias("offset"),
            F.max_by("committed_by", "committed_ns").alias("committed_by"),
            F.max("committed_ns").alias("committed_ns"),
        )
    )
    behind = earlier.where(F.coalesce(F.col("fetched"), F.lit(-1)) < F.col("offset"))
    own = _without_concurrent_commit(behind, events)
    return own.unionByName(probes_behind, allowMissingColumns=True)


def _without_concurrent_commit(behind: DataFrame, events: DataFrame) -> DataFrame:
    """Leave out the fetches that returned what another member was committing meanwhile."""
    commits = acknowledged(events)
    others = commits.toDF(*(f"other_{name}" for name in commits.columns))
    is_concurrent = (
        (F.col("other_committed_by") != F.col("process"))
        & (F.col("other_group") == F.col("group"))
        & (F.col("other_topic") == F.col("topic"))
        & (F.col("other_partition") == F.col("partition"))
        & (F.col("other_committed") == F.col("fetched"))
        & (F.col("other_committed_ns") >= F.col("asked_ns"))
        & (F.col("other_requested_ns") < F.col("time_ns"))
    )
    return behind.join(others, is_concurrent, "left_anti")


@checker(
    "lost-commit",
    severity=Severity.PASSED_OVER,
    one="acknowledged offset commit was lost",
    many="acknowledged offset commits were lost",
    skip_if_empty=("fetches_behind",),
    skip_if_all_empty=("group_members", "probes_behind"),
)
def lost_commit(
    fetches_behind: DataFrame,
    events: DataFrame,
    commit_truncations: DataFrame,
    late_requests: DataFrame,
) -> DataFrame:
    """Find offset fetches that returned an earlier offset than the group had committed.

    One row per response that is behind the last commit acknowledged before its request. The offset
    is the committed one, and `fetched` is the returned one (absent if the coordinator had none).
    The kind is "late" if a held OffsetCommit request may have overwritten the commit,
    "partly-destroyed" if a fault destroyed a copy of it in between, "unanswered" if a
    request that the member had abandoned may have overwritten it, otherwise "in-sync".

    Source: KAFKA-5600 and KAFKA-20634, in which a new coordinator returned older commits.
    """
    gone = with_late_commit(
        fetches_behind, events, late_requests, back_to="fetched", seen_ns="time_ns"
    )
    gone = with_unanswered_commit(gone, events, back_to="fetched")
    return offences(
        with_copy_destroyed(gone, commit_truncations, "time_ns"),
        kind=F.when(F.col("late").isNotNull(), "late")
        .when(F.col("destroyed"), "partly-destroyed")
        .when(F.col("is_unanswered"), "unanswered")
        .otherwise("in-sync"),
        span=seen("committed_ns"),
        detail=columns("group", "fetched", "committed_by", "committed_ns")
        | {CAUSE: F.col("late.cause")},
    )
