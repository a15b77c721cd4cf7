"""Offset commits that an earlier request of the same member may have overwritten, without a fault.

A client that gives up on a request closes its connection and continues on a new one. The broker
still handles what it had received on the old one, possibly after the member's next commit. Unlike
a held request (`late_commits`), this leaves no record of when the request arrived.
"""

from pyspark.sql import DataFrame, Window
from pyspark.sql import functions as F

from verifiers.facts.history.consumption import EXACTLY_ONCE, members
from verifiers.facts.history.event_details import decoded

_MEMBER = ("group", "topic", "partition", "committed_by")
_RETRIED_NS = 10**9
"""A client may have retried a commit that took this long, without reporting an error."""
_LATEST_NS = 60 * 10**9
"""How long an abandoned request may wait in the network or at the broker."""


def with_unanswered_commit(rows: DataFrame, events: DataFrame, *, back_to: str) -> DataFrame:
    """Add `is_unanswered`: whether an abandoned request may explain that a group went back.

    `rows` identifies the missing commit by group, topic, partition, committed_by and committed_ns.
    The column `back_to` has the exact offset to which the group returned.
    """
    may_overwrite = F.exists(
        "attempts",
        lambda attempt: (
            (attempt["above"] < F.col(back_to))
            & (F.col(back_to) <= attempt["up_to"])
            & (F.col("committed_ns") - attempt["ended_ns"]).between(0, _LATEST_NS)
        ),
    )
    return (
        rows.join(F.broadcast(_attempts(events)), list(_MEMBER), "left")
        .withColumn("is_unanswered", F.coalesce(may_overwrite, F.lit(False)))
        .drop("attempts")
    )


def _attempts(events: DataFrame) -> DataFrame:
    """Return, per member and partition, the ranges of offsets that its abandoned requests may hold.

    An error does not name its offsets. They are above the member's previous acknowledged commit,
    and at most its next one, which was acknowledged at `ended_ns`.
    """
    is_commit = (F.col("f") == "committed") & F.col("offset").isNotNull()
    is_failure = F.col("is_unanswered_commit")
    of_member = Window.partitionBy("process").orderBy("time_ns")
    of_partition = Window.partitionBy("process", "topic", "partition").orderBy("time_ns")
    commits = (
        decoded(events, "is_unanswered_commit", "requested_ns")
        .where(is_commit | is_failure)
        .withColumn("failures", F.count(F.when(is_failure, 1)).over(of_member))
        .where(is_commit)
        .select(
            "*",
            F.lag("offset", default=-1).over(of_partition).alias("previous"),
            (F.col("failures") > F.lag("failures", default=0).over(of_partition)).alias("failed"),
        )
    )
    is_slow = F.col("time_ns") - F.col("requested_ns") >= _RETRIED_NS
    attempt = F.struct(
        F.when(F.col("failed"), F.col("previous")).otherwise(F.col("offset") - 1).alias("above"),
        F.col("offset").alias("up_to"),
        F.col("time_ns").alias("ended_ns"),
    )
    # A late TxnOffsetCommit excuses nothing, because transactions promise exactly-once processing.
    plain = members(events).where(F.col("commits") != EXACTLY_ONCE).select("process", "group")
    return (
        commits.where(F.col("failed") | is_slow)
        .join(F.broadcast(plain), "process")
        .groupBy("group", "topic", "partition", F.col("process").alias("committed_by"))
        .agg(F.collect_list(attempt).alias("attempts"))
    )
