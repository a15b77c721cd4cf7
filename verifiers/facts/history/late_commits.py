"""Offset commits that a late OffsetCommit request may have overwritten.

A coordinator stores the offsets of any request from a current member, in the order of arrival. It
does not compare them with the stored ones, so a delayed request moves the group back.
"""

from collections.abc import Callable

from pyspark.sql import Column, DataFrame, Window
from pyspark.sql import functions as F

from verifiers.facts.history.consumption import acknowledged, members
from verifiers.facts.history.event_details import decoded

_PLACE = ("group", "topic", "partition")
_COMMIT = (*_PLACE, "committed_by", "committed_ns")
_CALLBACKS_NS = 1_000_000_000
"""Automatic commits overlap, and one poll may report several. A commit was certainly sent after
another was applied only if their acknowledgements are this far apart."""


def with_late_commit(
    rows: DataFrame, events: DataFrame, late_requests: DataFrame, *, back_to: str, seen_ns: str
) -> DataFrame:
    """Add `late`, the struct `cause` of a late request that explains why a group was behind.

    It is null if there is none.

    `rows` identifies the commit by group, topic, partition, committed_by and committed_ns. The
    group was at the offset in the column `back_to`, at the time in the column `seen_ns`.

    The request must come from the member that made the commit, and arrive before its partition is
    assigned again, because the coordinator rejects a request of an earlier generation. It must
    precede the commit at the member, and may follow it at the coordinator. Its offset is at least
    the one that was committed when it was sent. If the member was assigned the partition after that
    commit, it may be as low as the offset at which the member resumed: an earlier late request may
    already have moved the group back.
    """
    commits = acknowledged(events).select(
        *_PLACE,
        F.col("committed").alias("other"),
        F.col("committed_by").alias("other_by"),
        F.col("committed_ns").alias("other_ns"),
    )
    is_earlier = (F.col("other_by") == F.col("committed_by")) & (
        F.col("other_ns") <= F.col("committed_ns") - _CALLBACKS_NS
    )
    missing = (
        rows.select(*_COMMIT)
        .distinct()
        .join(commits, list(_PLACE))
        .groupBy(*_COMMIT)
        .agg(F.max(F.when(is_earlier, F.col("other_ns"))).alias("sent_after_ns"))
    )
    held = late_requests.where(F.col("api") == "OffsetCommit").withColumnRenamed(
        "process", "committed_by"
    )
    positions = commits.withColumn("is_commit", F.lit(True)).unionByName(_resumptions(events, held))
    before_held_ns = F.when(F.col("other_ns") < F.col("held_ns"), F.col("other_ns"))
    floor = F.least(
        F.coalesce(F.max_by("other", F.when(F.col("is_commit"), before_held_ns)), F.lit(0)),
        F.max_by("other", before_held_ns),
    )
    rewinds = (
        missing.join(F.broadcast(held), "committed_by")
        .where(F.col("held_ns") < F.col("committed_ns"))
        .where(F.coalesce(F.col("sent_after_ns") <= F.col("answered_ns"), F.lit(True)))
        .join(F.broadcast(_rebalances(events)), list(_PLACE), "left")
        .where(~F.coalesce(_is_fenced(), F.lit(False)))
        .join(positions, list(_PLACE))
        .where(F.col("is_commit") | (F.col("other_by") == F.col("committed_by")))
        .groupBy(*_COMMIT, "held_ns", "delivered_ns", "cause")
        .agg(floor.alias("floor"))
        .groupBy(*_COMMIT)
        .agg(F.collect_list(F.struct("delivered_ns", "floor", "cause")).alias("rewinds"))
    )
    explaining = F.filter(
        "rewinds",
        lambda late: (late["delivered_ns"] < F.col(seen_ns)) & (late["floor"] <= F.col(back_to)),
    )
    return (
        rows.join(rewinds, list(_COMMIT), "left")
        .withColumn("late", F.array_min(explaining))
        .drop("rewinds")
    )


def _resumptions(events: DataFrame, held: DataFrame) -> DataFrame:
    """Return where the senders of held requests resumed after each assignment of a partition.

    `other` is the first offset that the member `other_by` processed or committed after the
    assignment at `other_ns`.
    """
    senders = members(events).join(
        F.broadcast(held), F.col("process") == F.col("committed_by"), "left_semi"
    )
    in_order = Window.partitionBy("process", "topic", "partition").orderBy("time_ns")
    return (
        decoded(events.where(F.col("f").isin("rebalance", "processed", "committed")), "change")
        .join(F.broadcast(senders.select("process", "group")), "process")
        .withColumn("other", F.lead("offset").over(in_order))
        .where((F.col("change") == "assigned") & F.col("other").isNotNull())
        .select(
            *_PLACE,
            "other",
            F.col("process").alias("other_by"),
            F.col("time_ns").alias("other_ns"),
            F.lit(False).alias("is_commit"),
        )
    )


def _rebalances(events: DataFrame) -> DataFrame:
    """Return the `callbacks` of each group and partition: process, time_ns and change."""
    in_group = F.broadcast(members(events).select("process", "group"))
    return (
        decoded(events.where(F.col("f") == "rebalance"), "change")
        .join(in_group, "process")
        .groupBy(*_PLACE)
        .agg(F.collect_list(F.struct("process", "time_ns", "change")).alias("callbacks"))
    )


def _is_fenced() -> Column:
    """Return whether the sender gave up the partition, and any member got it, before delivery."""

    def first_ns(is_wanted: Callable[[Column], Column]) -> Column:
        return F.array_min(F.transform(F.filter("callbacks", is_wanted), lambda c: c["time_ns"]))

    released_ns = first_ns(
        lambda callback: (
            (callback["change"] != "assigned")
            & (callback["process"] == F.col("committed_by"))
            & (callback["time_ns"] > F.col("held_by_ns"))
        )
    )
    assigned_ns = first_ns(lambda c: (c["change"] == "assigned") & (c["time_ns"] > released_ns))
    return assigned_ns < F.col("delivered_ns")
