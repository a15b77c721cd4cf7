"""Records that are stored at more than one offset."""

from pyspark.sql import DataFrame, Window
from pyspark.sql import functions as F

from verifiers.checks.checker import Severity, checker, offences
from verifiers.checks.details import columns, send_details
from verifiers.facts.causes.matching import written
from verifiers.oracle.causes import Effect


@checker(
    "duplicate",
    severity=Severity.DIFFERENT,
    one="record is in the log more than once",
    many="records are in the log more than once",
    skip_if_empty=("suspect_records",),
)
def duplicate(suspect_records: DataFrame, bumped_batches: DataFrame) -> DataFrame:
    """Find records that are stored at more than one offset, or in more than one partition.

    Reading one offset twice is not a duplicate. One row per value, at its lowest offset. The kind
    is "log" if the final read has both copies, or "moved" if they were seen at different times and
    the log may never have held both. The `effect` is "new-epoch" if the producer began a new epoch
    between the copies.

    Source: the duplicate analysis of jepsen.tests.kafka; KIP-98.
    """
    several = (F.col("first") < F.col("last")) | (F.col("partitions") > 1)
    both = (F.col("final_first") < F.col("final_last")) | (
        F.col("final_partition") < F.col("final_partition_high")
    )
    last_ns = F.greatest("complete_ns", "polled_ns")
    epoch = Window.partitionBy("topic", "partition", "producer_id", "producer_epoch")
    bumped = bumped_batches.select(
        F.col("topic").alias("of_topic"),
        F.col("partition").alias("of_partition"),
        "base_offset",
        "last_offset",
        F.min("base_offset").over(epoch).alias("epoch_start"),
    ).distinct()
    has_copy = (
        (F.col("topic") == F.col("of_topic"))
        & (F.col("final_partition") == F.col("of_partition"))
        & F.col("last").between(F.col("base_offset"), F.col("last_offset"))
        & (F.col("first") < F.col("epoch_start"))
    )
    repeated = suspect_records.where(several)
    effect = F.lit(Effect.NEW_EPOCH.value).alias("effect")
    resent = repeated.join(bumped, has_copy, "semi").select("topic", "value", effect)
    return offences(
        repeated.join(resent, ["topic", "value"], "left"),
        partition=F.coalesce("partition", "final_partition", "poll_partition"),
        offset="first",
        time_ns="complete_ns",
        kind=F.when(both, "log").otherwise("moved"),
        span=written("invoke_ns", F.when(both, F.col("complete_ns")).otherwise(last_ns)),
        detail=send_details() | columns("partitions", "effect", last_offset="last"),
    )
