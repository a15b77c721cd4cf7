"""Records that are stored at more than one offset."""

from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from verifiers.checks.checker import Severity, checker, offences
from verifiers.checks.details import send_details
from verifiers.facts.causes.matching import written


@checker(
    "duplicate",
    severity=Severity.DIFFERENT,
    one="record is in the log more than once",
    many="records are in the log more than once",
    skip_if_empty=("suspect_records",),
)
def duplicate(suspect_records: DataFrame) -> DataFrame:
    """Find records that are stored at more than one offset, or in more than one partition.

    Reading one offset twice is not a duplicate. One row per value, at its lowest offset. The kind
    is "log" if the final read has both copies, or "moved" if they were seen at different times and
    the log may never have held both.

    Source: the duplicate analysis of jepsen.tests.kafka; KIP-98.
    """
    several = (F.col("first") < F.col("last")) | (F.col("partitions") > 1)
    both = (F.col("final_first") < F.col("final_last")) | (
        F.col("final_partition") < F.col("final_partition_high")
    )
    last_ns = F.greatest("complete_ns", "polled_ns")
    return offences(
        suspect_records.where(several),
        partition=F.coalesce("partition", "final_partition", "poll_partition"),
        offset="first",
        time_ns="complete_ns",
        kind=F.when(both, "log").otherwise("moved"),
        span=written("invoke_ns", F.when(both, F.col("complete_ns")).otherwise(last_ns)),
        detail=send_details() | {"last_offset": F.col("last"), "partitions": F.col("partitions")},
    )
