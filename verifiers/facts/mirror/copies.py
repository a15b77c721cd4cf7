"""Joins the records of the source with their copies in the target."""

from pyspark.sql import DataFrame, Window
from pyspark.sql import functions as F

PLACE = ["topic", "partition"]


def copies(records: DataFrame, partitions: DataFrame) -> DataFrame:
    """Return one row for each value in a partition of either cluster.

    Columns:
        offset, timestamp_ms: of its first record in the source; null if that lacks it.
        written, committed: how many records there have it, and how many of those are committed.
        copies, first_copy, last_copy: the number of committed records in the target, and the
            offsets of the first and the last.
        is_changed: a copy has another key, other headers or another timestamp.
        first_copied, last_copied: the range of the partition's offsets that have a copy.
        resumes_at: the source's offset of the last record in the target. After a restart,
            MirrorMaker may have been copying the records from there on again.
        overtaken_by: the highest offset among the records that were first copied before it.
    """
    is_source = F.col("side") == "source"
    is_copy = ~is_source & F.col("is_committed")
    rows = (
        records.where(is_source | is_copy)
        .groupBy(*PLACE, "id")
        .agg(
            F.min(F.when(is_source, F.col("offset"))).alias("offset"),
            F.min(F.when(is_source, F.col("timestamp_ms"))).alias("timestamp_ms"),
            F.count_if(is_source).alias("written"),
            F.count_if(is_source & F.col("is_committed")).alias("committed"),
            F.count_if(is_copy).alias("copies"),
            F.min(F.when(is_copy, F.col("offset"))).alias("first_copy"),
            F.max(F.when(is_copy, F.col("offset"))).alias("last_copy"),
            (F.min("content") != F.max("content")).alias("is_changed"),
        )
    )
    whole, copied = Window.partitionBy(*PLACE), F.when(F.col("copies") > 0, F.col("offset"))
    earlier = whole.orderBy("first_copy").rowsBetween(Window.unboundedPreceding, -1)
    return rows.withColumns(
        {
            "first_copied": F.min(copied).over(whole),
            "last_copied": F.max(copied).over(whole),
            "resumes_at": F.max_by("offset", "last_copy").over(whole),
            "overtaken_by": F.max(copied).over(earlier),
        }
    ).join(F.broadcast(partitions), PLACE)


def lost(copies: DataFrame) -> DataFrame:
    """Return the committed records that lack a copy, although MirrorMaker has gone past them."""
    is_passed = F.col("is_due") | (F.col("offset") < F.col("last_copied"))
    is_first = F.coalesce(F.col("offset") < F.col("first_copied"), F.lit(True))
    return copies.where((F.col("committed") > 0) & (F.col("copies") == 0) & is_passed).withColumn(
        "kind", F.when(is_first & (F.col("start") > 0), "deleted").otherwise("skipped")
    )


def altered(copies: DataFrame) -> DataFrame:
    forbids_aborted = F.col("reads_committed") | F.col("is_exactly_once")
    kind = (
        F.when(F.col("written") == 0, "phantom")
        .when(F.col("is_changed"), "changed")
        .when(forbids_aborted & (F.col("committed") == 0), "aborted")
        .when(F.col("overtaken_by") > F.col("offset"), "reordered")
    )
    return copies.where(F.col("copies") > 0).withColumn("kind", kind).where("kind IS NOT NULL")


def repeated(copies: DataFrame) -> DataFrame:
    return copies.where(F.col("copies") > F.greatest("written", F.lit(1))).withColumn(
        "kind", F.when(F.col("is_exactly_once"), "exactly-once").otherwise("at-least-once")
    )
