"""Epochs in which two nodes were the active controller."""

from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from verifiers.checks.checker import Severity, checker, offences


@checker(
    "two-controllers",
    severity=Severity.DIFFERENT,
    one="controller epoch belonged to two nodes",
    many="controller epochs belonged to two nodes",
    skip_if_empty=("elections",),
)
def two_controllers(elections: DataFrame) -> DataFrame:
    """Find epochs in which more than one node was the active controller.

    Simultaneous controllers in different epochs are allowed: a paused or partitioned controller
    does not know that it was replaced, and brokers, voters and ZooKeeper reject its older epoch.
    `claims` lists the source of each claim, with the time on that source's clock.

    Source: KIP-595, election safety.
    """
    claim = F.concat_ws(" ", F.lit("node"), F.col("node"), F.lit("by"), "told_by", "at_utc")
    epochs = elections.groupBy("topic", "epoch").agg(
        F.array_sort(F.collect_set("node")).alias("nodes"),
        F.array_sort(F.collect_set(claim)).alias("claims"),
    )
    return offences(
        epochs.where(F.size("nodes") > 1),
        detail={
            "epoch": F.col("epoch"),
            "nodes": F.array_join(F.col("nodes").cast("array<string>"), ","),
            "claims": F.array_join("claims", "; "),
        },
    )
