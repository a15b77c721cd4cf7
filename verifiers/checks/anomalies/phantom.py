"""Records that were read and that no producer of the run sent."""

from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from verifiers.checks.checker import Severity, checker, offences
from verifiers.checks.details import read_details


@checker(
    "phantom",
    severity=Severity.FALSE,
    one="record was read that no producer sent",
    many="records were read that no producer sent",
    skip_if_empty=("suspect_records",),
)
def phantom(suspect_records: DataFrame) -> DataFrame:
    """Find records that were read but that no recorded send wrote to that partition.

    Sends with any outcome count, as do sequence numbers that a killed producer had only reserved.
    One row per value, at the lowest offset where it was read. The kind is "partition" if it was
    acknowledged in another partition.
    """
    misplaced = F.coalesce(
        (F.col("type") == "ok") & (F.col("partitions") > 1) & F.col("partition").isNotNull(),
        F.lit(False),
    )
    return offences(
        suspect_records.where(F.col("type").isNull() | misplaced),
        partition=F.coalesce("final_partition", "poll_partition"),
        offset=F.coalesce("final_first", "poll_first"),
        process=F.coalesce("reader", "process"),
        time_ns="polled_ns",
        kind=F.when(misplaced, "partition"),
        detail=read_details(),
    )
