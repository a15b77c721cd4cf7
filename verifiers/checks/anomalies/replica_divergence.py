"""Offsets at which two replicas hold different batches on disk."""

from pyspark.sql import Column, DataFrame, Window
from pyspark.sql import functions as F

from verifiers.checks.checker import Severity, checker, offences
from verifiers.checks.details import difference_details
from verifiers.facts.history.recorded import producer_of


@checker(
    "replica-divergence",
    severity=Severity.DIFFERENT,
    one="offset range differs between replicas",
    many="offset ranges differ between replicas",
    skip_if_empty=("replica_differences",),
)
def replica_divergence(replica_differences: DataFrame, loss_causes: DataFrame) -> DataFrame:
    """Find offsets below the high watermark at which two replicas have different batches.

    One row per pair of batches, from the first differing offset to `last_offset`. The value and
    `holds` describe the leader (or the reference replica), and `other_value` and `other_holds` the
    other replica. Kinds:

    - in-sync: the other replica was in the final ISR, so it may become leader.
    - partly-destroyed: the same, but a fault destroyed a replica's data at these offsets and leader
      epochs could not repair it. Either the logs diverge within one epoch or without epochs, or a
      follower later truncated to its leader's log end without comparing epochs.
    - out-of-sync: the other replica must truncate before it rejoins the ISR. A log that is merely
      shorter does not count.

    Source: KIP-101, scenario 2; KIP-279; KIP-320.
    """
    differing = replica_differences.where(~F.col("same_records")).join(
        F.broadcast(_destroyed_ranges(loss_causes)), ["topic", "partition"], "left"
    )
    epochs_cannot_repair = ~F.coalesce(_epochs_differ() & _compared_epochs(), F.lit(False))
    return offences(
        differing,
        offset="first",
        process=producer_of(F.col("value")),
        kind=F.when(~F.col("in_sync"), "out-of-sync")
        .when(_is_destroyed() & epochs_cannot_repair, "partly-destroyed")
        .otherwise("in-sync"),
        detail=difference_details() | {"other_value": F.col("other_value")},
    )


def _destroyed_ranges(loss_causes: DataFrame) -> DataFrame:
    """Return each partition's `destroyed` offset ranges, and `reset_to`.

    `reset_to` is the highest offset at which a follower adopted its leader's log end offset.
    """
    destroyed = F.when(F.col("takes_a_copy"), F.struct("cut_to", "cut_end"))
    return loss_causes.groupBy("topic", "partition").agg(
        F.collect_list(destroyed).alias("destroyed"),
        F.max(F.when(F.col("is_reset"), F.col("cut_to"))).alias("reset_to"),
    )


def _is_destroyed() -> Column:

    def overlaps(truncation: Column) -> Column:
        return (F.col("last") >= truncation["cut_to"]) & (F.col("first") < truncation["cut_end"])

    return F.coalesce(F.exists("destroyed", overlaps), F.lit(False))


def _over_replica_pair(aggregate: Column) -> Column:
    return aggregate.over(Window.partitionBy("topic", "partition", "broker", "other_broker"))


def _epochs_differ() -> Column:
    """Return whether the replicas have different epochs at the first differing offset."""
    return _over_replica_pair(F.min_by(F.col("epoch") != F.col("other_epoch"), "first"))


def _compared_epochs() -> Column:
    """Return whether no follower adopted its leader's log end above the first difference."""
    return F.coalesce(_over_replica_pair(F.min("first")) >= F.col("reset_to"), F.lit(True))
