"""Records that a share group never received, or did not receive again when it had to."""

from pyspark.sql import Column, DataFrame, Window
from pyspark.sql import functions as F

from verifiers.checks.checker import Severity, checker, offences
from verifiers.checks.details import columns
from verifiers.facts.causes.matching import best, cause_details, matching, with_windows, written
from verifiers.facts.causes.time_limits import overdue
from verifiers.facts.features.share_groups import RECORD
from verifiers.facts.history.recorded import readable
from verifiers.oracle.share_groups import LOST_ATTEMPTS
from verifiers.run_folder.group import STALLED

_PARTITION = ["topic", "partition"]
_PLACE = [*_PARTITION, "offset"]


@checker(
    "share-undelivered",
    severity=Severity.PASSED_OVER,
    one="record was left unfinished by a share group",
    many="records were left unfinished by a share group",
)
def share_undelivered(
    share_deliveries: DataFrame,
    share_partitions: DataFrame,
    sends: DataFrame,
    final: DataFrame,
    suspect_records: DataFrame,
    cause_windows: DataFrame,
) -> DataFrame:
    """Find records of the final read that no member tried to accept or reject.

    A record that was delivered for the last permitted time does not count. One row per record, with
    the member and time of its last delivery, if any. The first matching kind applies:

    - lost: the group had received a record at this or a later offset that the log then lost.
    - attempts-lost, maybe-archived: disruptions may have used up the remaining attempts unseen.
      With the first, a member had received the record before.
    - unfinished: the run did not wait on a healthy cluster until the group stalled.
    - stuck: no later record of the partition was delivered either.
    - abandoned: it was released or its lock expired, and it was not delivered again.
    - skipped: it was never delivered.

    Source: KIP-932: delivery is at least once, up to the delivery count limit.
    """
    deliveries = _with_survival(share_deliveries, suspect_records)
    by_offset = (
        deliveries.where(~F.col("gone"))
        .groupBy(*_PLACE)
        .agg(
            F.bool_or(F.col("ack").isin("accept", "reject")).alias("is_acknowledged"),
            F.max("count").alias("count"),
            F.min("time_ns").alias("first_ns"),
            F.max("time_ns").alias("time_ns"),
            F.max_by("process", "time_ns").alias("process"),
        )
    )
    # A later election can bring a record back, after the group has finished another at its offset.
    replaced = deliveries.where("gone").groupBy(*_PLACE).agg(F.max("time_ns").alias("replaced_ns"))
    truncated = replaced.groupBy(*_PARTITION).agg(F.max("offset").alias("lost_to"))
    later = Window.partitionBy(*_PARTITION).orderBy(F.desc("offset"))
    is_finished = F.col("is_acknowledged") | (F.col("count") >= F.col("delivery_limit"))
    unfinished = (
        readable(final)
        .groupBy(*_PLACE)
        .agg(F.min("value").alias("value"))
        .join(by_offset, _PLACE, "left")
        # The time at which the group first received this record or a later one.
        .withColumn("reached_ns", F.min("first_ns").over(later))
        .join(F.broadcast(share_partitions), _PARTITION)
        .where(~F.coalesce(is_finished | (F.col("offset") >= F.col("end")), F.lit(False)))
        .join(F.broadcast(truncated), _PARTITION, "left")
        .join(replaced, _PLACE, "left")
        .join(
            sends.groupBy("topic", "value").agg(F.min("invoke_ns").alias("invoke_ns")),
            ["topic", "value"],
            "left",
        )
    )
    rows = with_windows(unfinished, cause_windows).withColumn("event", _lost_attempts())
    is_lost = F.col("offset") <= F.col("lost_to")
    lost_by_ns = F.when(is_lost, F.greatest("invoke_ns", "replaced_ns"))
    return offences(
        rows,
        kind=F.when(is_lost, "lost").otherwise(_kind()),
        span=overdue(
            until_ns=F.col("awaited_ns"),
            waited_s=F.col("still_s"),
            limit_s=F.col("bound_s"),
            span=written(F.coalesce("time_ns", "invoke_ns"), lost_by_ns),
        ),
        detail=columns("group", delivery_count="count")
        | cause_details(F.when(~F.coalesce(is_lost, F.lit(False)), F.col("event"))),
    )


def _with_survival(deliveries: DataFrame, values: DataFrame) -> DataFrame:
    """Add `gone`: whether the final log lacks the record at that offset."""
    suspects = values.where("searched").select("topic", "value", "final_first", "final_last")
    lasts = F.col("offset").between(F.col("final_first"), F.col("final_last"))
    gone = (
        deliveries.join(suspects, ["topic", "value"])
        .where(~F.coalesce(lasts, F.lit(False)))
        .select(*RECORD, F.lit(True).alias("gone"))
        .distinct()
    )
    return deliveries.join(gone, RECORD, "left").fillna({"gone": False})


def _lost_attempts() -> Column:
    """Return the first of the events that may have used up a record's remaining attempts."""
    left = F.col("delivery_limit") - F.coalesce("count", F.lit(0))
    # A fetch acquires the lowest available offsets, and a lost attempt ends with its lock.
    from_ns = F.coalesce("time_ns", "invoke_ns", F.lit(0))
    passed_ns = F.greatest("time_ns", "reached_ns")
    last_ns = passed_ns + (left + 1) * F.col("lock_ns")
    first_ns = F.greatest("reached_ns", F.col("time_ns") + F.col("lock_ns") + F.col("session_ns"))

    def until(to_ns: Column) -> Column:
        span = written(from_ns, to_ns)
        return matching(LOST_ATTEMPTS, span, where=lambda window: window["attempts"] > 0)

    lost = F.aggregate(until(last_ns), F.lit(0), lambda total, window: total + window["attempts"])
    first = best(until(F.least(first_ns, last_ns)), rank=lambda window: window["at_ns"])
    return F.when(F.col("reached_ns").isNotNull() & (lost >= left), first)


def _kind() -> Column:
    was_delivered, is_reached = F.col("count").isNotNull(), F.col("reached_ns").isNotNull()
    may_be_archived = F.col("event").isNotNull()
    return (
        F.when(may_be_archived & was_delivered, "attempts-lost")
        .when(may_be_archived, "maybe-archived")
        .when(~F.col("why").eqNullSafe(STALLED), "unfinished")
        .when(~is_reached, "stuck")
        .when(was_delivered, "abandoned")
        .otherwise("skipped")
    )
