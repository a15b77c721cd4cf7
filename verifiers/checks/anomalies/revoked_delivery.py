"""Records that a group member received from a partition that it did not own."""

from pyspark.sql import DataFrame, Window
from pyspark.sql import functions as F

from verifiers.checks.checker import Severity, checker, offences
from verifiers.checks.details import columns
from verifiers.facts.features.ownership import group_members
from verifiers.facts.history.event_details import decoded


@checker(
    "revoked-delivery",
    severity=Severity.DISORDERED,
    one="record was delivered to a member that did not own its partition",
    many="records were delivered to members that did not own their partitions",
)
def revoked_delivery(polls: DataFrame, events: DataFrame, owner_groups: DataFrame) -> DataFrame:
    """Find records that a poll returned although their partition was not assigned to the member.

    One row per record. The kind is the partition's last rebalance callback, "revoked" or "lost",
    whose time is `after_ns`; or "unassigned" if it had none.

    Source: ConsumerRebalanceListener's Javadoc; confluent-kafka-python issue 1013.
    """
    place = ["process", "topic", "partition"]
    callback = F.struct("change", F.col("time_ns").alias("after_ns"))
    callbacks = decoded(events.where(F.col("f") == "rebalance"), "change").select(
        *place, "time_ns", callback.alias("callback")
    )
    order = Window.partitionBy(*place).orderBy("time_ns", F.col("callback").isNull())
    unowned = (
        polls.select(*place, "op", "offset", "value", "time_ns")
        .unionByName(callbacks, allowMissingColumns=True)
        .join(F.broadcast(group_members(events, owner_groups)), "process")
        .withColumn("last", F.last("callback", ignorenulls=True).over(order))
        .where(F.col("callback").isNull() & ~F.col("last.change").eqNullSafe("assigned"))
    )
    return offences(
        unowned,
        kind=F.coalesce("last.change", F.lit("unassigned")),
        detail=columns("group", poll="op", after_ns="last.after_ns"),
    )
