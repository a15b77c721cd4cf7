"""What consumer groups processed and committed, from the events of their members.

A poll alone proves nothing about a group: what matters is whether a member processed a record
before it died. Each member therefore records one event per processed record, and records its commit
mode when it subscribes.
"""

from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F

from verifiers.facts.history.event_details import decoded

EXACTLY_ONCE = "transactional"
"""The commit mode of a group that commits offsets inside its transactions."""

AT_MOST_ONCE = "before-processing"
"""The commit mode of a group that processes records only after their commit is acknowledged."""

MAY_SKIP = ("auto-delivered", AT_MOST_ONCE)
"""The commit modes that can commit an offset before its record is processed."""


def members(events: DataFrame) -> DataFrame:
    """Return each group member: process, group, and `commits`, its commit mode."""
    # A subscriber that does not process records names no group, and is left out. A client that uses
    # assign may still belong to a group.
    joined = decoded(events, "commit_mode", "group").where(F.col("group").isNotNull())
    return joined.select("process", F.col("commit_mode").alias("commits"), "group").distinct()


def processing(events: DataFrame) -> DataFrame:
    """Return one row each time a group member finished processing a record.

    Columns: group, commits, process, topic, partition, offset, time_ns, and op (the poll that
    returned the record; null if the client does not report it).
    """
    done = events.where(F.col("f") == "processed").select(
        "process", "op", "topic", "partition", "offset", "time_ns"
    )
    return done.join(F.broadcast(members(events)), "process")


def acknowledged(events: DataFrame) -> DataFrame:
    """Return the offset commits that the coordinator acknowledged.

    Columns: group, topic, partition, committed (the next offset to read), committed_by (the
    member), committed_ns (the time of the acknowledgement) and requested_ns (a time before the
    request, or committed_ns if none was recorded).
    """
    rows = events.where((F.col("f") == "committed") & F.col("offset").isNotNull())
    commits = decoded(rows, "requested_ns").select(
        F.coalesce("requested_ns", "time_ns").alias("requested_ns"),
        *("process", "topic", "partition"),
        F.col("offset").alias("committed"),
        F.col("time_ns").alias("committed_ns"),
    )
    return _with_group(commits, events).withColumnRenamed("process", "committed_by")


def with_rebalances(rows: DataFrame, events: DataFrame, process: str = "process") -> DataFrame:
    """Add `rebalances`: what the member in the column `process` reported of the row's partition.

    It is null, or an array of structs with `time_ns`, `op` and `is_assigned`.
    """
    change = F.struct("time_ns", "op", (F.col("detail") == "assigned").alias("is_assigned"))
    changes = (
        events.where(F.col("f") == "rebalance")
        .groupBy(F.col("process").alias(process), "topic", "partition")
        .agg(F.collect_list(change).alias("rebalances"))
    )
    joined = rows.join(changes, [process, "topic", "partition"], "left")
    return joined.select(*rows.columns, "rebalances")


def last_rebalance(by_ns: str, *, only_assigned: bool = False) -> Column:
    """Return the last of `rebalances` up to the time in a column; null if there is none."""

    def counts(each: Column) -> Column:
        is_early = each["time_ns"] <= F.col(by_ns)
        return is_early & each["is_assigned"] if only_assigned else is_early

    return F.array_max(F.filter("rebalances", counts))


def fetched(events: DataFrame) -> DataFrame:
    """Return the committed offsets that members fetched from the coordinator.

    Columns: group, process, topic, partition, fetched (null if the coordinator had no offset),
    asked_ns (request time) and time_ns (response time).
    """
    responses = decoded(events.where(F.col("f") == "offset-fetch"), "requested_ns").select(
        *("process", "topic", "partition", "time_ns"),
        F.col("offset").alias("fetched"),
        F.col("requested_ns").alias("asked_ns"),
    )
    return _with_group(responses, events)


def with_copy_destroyed(rows: DataFrame, taken_commits: DataFrame, gone_ns: str) -> DataFrame:
    """Add `destroyed`: whether a fault destroyed a copy of a commit before it went missing.

    `rows` needs `topic`, `committed_ns`, and the column that `gone_ns` names. Data destroyed in any
    partition of the offsets topic counts, not only in the group's own.
    """
    between = F.exists("taken_ns", lambda at: (F.col("committed_ns") < at) & (at <= F.col(gone_ns)))
    return (
        rows.join(F.broadcast(taken_commits), "topic", "left")
        .withColumn("destroyed", F.coalesce(between, F.lit(False)))
        .drop("taken_ns")
    )


def _with_group(rows: DataFrame, events: DataFrame) -> DataFrame:
    return rows.join(F.broadcast(members(events).select("process", "group")), "process")
