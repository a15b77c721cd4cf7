"""Replicas of a compacted topic in which a transaction never ends."""

from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from verifiers.checks.checker import Severity, checker
from verifiers.checks.replica_kinds import replica_offences
from verifiers.facts.causes.matching import MARKER_NS, written


@checker(
    "stuck-last-stable-offset",
    severity=Severity.DELAYED,
    one="transaction never ends on a replica",
    many="transactions never end on a replica",
)
def stuck_last_stable_offset(
    open_batches: DataFrame, sends: DataFrame, cause_windows: DataFrame
) -> DataFrame:
    """Find transactions without a marker in an in-sync replica, below the end of the final read.

    As leader, that replica would keep read_committed consumers at the transaction's first offset.
    One row per producer id and partition. `replica_offences` gives the kinds.

    Source: KIP-98, last stable offset.
    """
    open_transactions = open_batches.groupBy("topic", "partition", "producer_id", "in_sync").agg(
        F.min("base_offset").alias("offset"),
        F.array_sort(F.collect_set("broker")).alias("brokers"),
    )
    # Its own sends may have no offset, but those around it show when the batch was written.
    placed = sends.where(F.col("offset").isNotNull()).select(
        "topic", "partition", "invoke_ns", "complete_ns", F.col("offset").alias("sent_offset")
    )
    is_before = F.col("sent_offset") <= F.col("offset")
    dated = (
        open_transactions.join(placed, ["topic", "partition"], "left")
        .groupBy(*open_transactions.columns)
        .agg(
            F.max(F.when(is_before, F.col("invoke_ns"))).alias("before_ns"),
            F.min(F.when(~is_before, F.col("complete_ns"))).alias("after_ns"),
        )
    )
    span = written("before_ns", F.col("after_ns") + MARKER_NS)
    return replica_offences(dated, cause_windows, span, "producer_id")
