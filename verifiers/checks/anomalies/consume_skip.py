"""Records below a group's committed offset that no member of the group processed."""

from pyspark.sql import DataFrame, Window
from pyspark.sql import functions as F

from verifiers.checks.checker import Severity, checker, offences
from verifiers.checks.details import columns
from verifiers.facts.causes.matching import written
from verifiers.facts.history.consumption import MAY_SKIP, acknowledged, fetched, members
from verifiers.facts.history.recorded import readable

_GROUP_PARTITION = ("group", "topic", "partition")
_PLACE = (*_GROUP_PARTITION, "offset")
_HELD_NS = 60 * 10**9
"""How long a member may hold a record that it then does not process."""


@checker(
    "consume-skip",
    severity=Severity.PASSED_OVER,
    one="record was skipped by a group",
    many="records were skipped by a group",
    skip_if_empty=("group_members",),
)
def consume_skip(
    processed_records: DataFrame,
    events: DataFrame,
    polls: DataFrame,
    final: DataFrame,
    suspect_records: DataFrame,
    sends: DataFrame,
) -> DataFrame:
    """Find records below a group's committed offset that no member processed.

    A group starts at the beginning of its partitions. Records above the highest acknowledged or
    fetched commit may still be processed, and records that the final read lacks are lost for every
    consumer, so neither counts. A commit is ignored if the group's last processed record was later
    lost, because it refers to a log that was truncated.

    One row per group and record. `given_to` is the member that last received the record, if any,
    and time_ns is the time of that poll. The kind is the group's weakest commit mode, or "lost" if
    an at-least-once group resumed from its position in a log that was truncated.

    Source: at most once, in Kafka's documentation of message delivery semantics.
    """
    commits = acknowledged(events).unionByName(
        fetched(events).withColumnsRenamed({"fetched": "committed", "time_ns": "committed_ns"}),
        allowMissingColumns=True,
    )
    group_members = members(events)
    deliveries = polls.join(F.broadcast(group_members.select("process", "group")), "process")
    processed = _with_survival(processed_records, deliveries, suspect_records)
    truncations = _truncations(processed, commits)
    known = (
        commits.groupBy(*_GROUP_PARTITION)
        .agg(F.max("committed").alias("highest"))
        .join(truncations, list(_GROUP_PARTITION), "left")
        .withColumn(
            "committed",
            F.when(F.col("cut_to").isNull(), F.col("highest")).otherwise(F.col("valid")),
        )
    )
    weak = F.when(F.col("commits").isin(*MAY_SKIP), F.col("commits"))
    commit_modes = group_members.groupBy("group").agg(
        F.min(weak).alias("weakest"), F.min("commits").alias("way")
    )
    due = (
        readable(final)
        .select("topic", "partition", "offset", "value")
        .join(F.broadcast(known), ["topic", "partition"])
        .where(F.col("offset") < F.col("committed"))
        .dropDuplicates(list(_PLACE))
    )
    skipped = due.join(processed.where("not gone").select(*_PLACE), list(_PLACE), "left_anti")
    last_given = deliveries.groupBy(*_PLACE, "value").agg(
        F.max_by("process", "time_ns").alias("given_to"), F.max("time_ns").alias("time_ns")
    )
    sent = sends.groupBy("topic", "value").agg(F.min("invoke_ns").alias("invoke_ns"))
    rows = (
        skipped.join(last_given, [*_PLACE, "value"], "left")
        .join(F.broadcast(commit_modes), "group")
        .join(sent, ["topic", "value"], "left")
    )
    # The event precedes the send if the record replaced a lost one, and else follows its delivery.
    since_ns = F.coalesce("time_ns", "invoke_ns")
    until_ns = since_ns + F.when(F.col("weakest").isNull(), 0).otherwise(_HELD_NS)
    jumped_over = (F.col("offset") >= F.col("cut_to")) & (F.col("offset") < F.col("read_to"))
    kind = F.coalesce("weakest", F.when(jumped_over, "lost"), "way")
    return offences(
        rows,
        kind=kind,
        process="given_to",
        span=written(since_ns, until_ns),
        detail=columns("group", "committed", "given_to"),
    )


def _with_survival(processing: DataFrame, deliveries: DataFrame, values: DataFrame) -> DataFrame:
    """Add `gone` to `processing`: whether the final log lacks the record at that offset."""
    lasts = F.col("offset").between(F.col("final_first"), F.col("final_last"))
    searched = values.where("searched").select("topic", "value", "final_first", "final_last")
    poll = ["process", "op", "topic", "partition", "offset"]
    gone = (
        deliveries.join(searched, ["topic", "value"])
        .where(~F.coalesce(lasts, F.lit(False)))
        .select(*poll, F.lit(True).alias("gone"))
        .distinct()
    )
    return processing.join(gone, poll, "left").withColumn("gone", F.coalesce("gone", F.lit(False)))


def _truncations(processed: DataFrame, commits: DataFrame) -> DataFrame:
    """Return each group and partition for which the group processed records that were later lost.

    - cut_to: the offset after the highest surviving record that the group had processed before, or
      0. The log was truncated at or above it.
    - read_to: the group's position in the truncated log.
    - valid: the highest commit made while the last processed record was a surviving one, or null.
    """
    places = processed.where("gone").select(*_GROUP_PARTITION).distinct()
    steps = (
        processed.select(*_PLACE, "time_ns", "gone")
        .unionByName(
            commits.select(*_GROUP_PARTITION, "committed", F.col("committed_ns").alias("time_ns")),
            allowMissingColumns=True,
        )
        # Most runs have no such partition, and this avoids sorting the others.
        .join(F.broadcast(places), list(_GROUP_PARTITION), "left_semi")
    )
    here = Window.partitionBy(*_GROUP_PARTITION)
    # At equal times the commit sorts last, because a member commits what it has processed.
    until = here.orderBy("time_ns", F.col("committed").isNotNull(), "gone")
    gone_ns = F.max(F.when(F.col("gone"), F.col("time_ns"))).over(here)
    annotated = steps.select(
        "*",
        F.coalesce(F.last("gone", ignorenulls=True).over(until), F.lit(False)).alias("stale"),
        gone_ns.alias("gone_ns"),
    )
    survives = ~F.col("gone") & (F.col("time_ns") < F.col("gone_ns"))
    return annotated.groupBy(*_GROUP_PARTITION).agg(
        F.coalesce(F.max(F.when(survives, F.col("offset"))) + 1, F.lit(0)).alias("cut_to"),
        F.max(
            F.coalesce(
                F.when(F.col("gone"), F.col("offset") + 1),
                F.when(F.col("stale"), F.col("committed")),
            )
        ).alias("read_to"),
        F.max(F.when(~F.col("stale"), F.col("committed"))).alias("valid"),
    )
