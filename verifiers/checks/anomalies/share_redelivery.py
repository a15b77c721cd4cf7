"""Records that a share group received again after it had accepted or rejected them."""

from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from verifiers.checks.checker import Severity, checker, offences
from verifiers.checks.details import columns
from verifiers.facts.causes.matching import cause_details, seen, with_windows
from verifiers.facts.features.share_groups import RECORD, deposed_leader, is_finished


@checker(
    "share-redelivery",
    severity=Severity.DIFFERENT,
    one="record was delivered after it had been accepted or rejected",
    many="records were delivered after they had been accepted or rejected",
)
def share_redelivery(
    share_deliveries: DataFrame, share_partitions: DataFrame, cause_windows: DataFrame
) -> DataFrame:
    """Find deliveries that were requested after a broker had confirmed an accept or reject.

    One row per delivery. `after_process` acknowledged the record, and `confirmed_ns` is the first
    confirmation. The kind is "stale-leader" if a deposed leader that never saw the acknowledgement
    may have served the fetch. Otherwise it is the acknowledgement: "accept" or "reject".

    Source: KIP-932: Acknowledged and Archived are final states, and are written to the share
    coordinator before the response.
    """
    first = F.struct(
        F.col("result_ns").alias("confirmed_ns"),
        F.col("process").alias("after_process"),
        F.col("ack").alias("finished_by"),
    )
    finished = (
        share_deliveries.where(is_finished())
        .groupBy(*RECORD)
        .agg(F.min(first).alias("first"))
        .select(*RECORD, "first.*")
    )
    again = (
        share_deliveries.join(finished, RECORD)
        .where(F.col("since_ns") > F.col("confirmed_ns"))
        .join(F.broadcast(share_partitions), ["topic", "partition"])
    )
    stale = F.col("stale")
    return offences(
        with_windows(again, cause_windows).withColumn("stale", deposed_leader("confirmed_ns")),
        kind=F.when(stale.isNotNull(), "stale-leader").otherwise(F.col("finished_by")),
        span=seen("confirmed_ns"),
        detail=columns("group", "after_process", "confirmed_ns", delivery_count="count")
        | cause_details(stale),
    )
