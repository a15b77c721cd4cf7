"""Checks the translations of offsets against the logs of both clusters.

`offsets` has the rows of `harness.history.mirror.OFFSETS`, and `copies` those of `copies.copies`.
"""

from pyspark.sql import Column, DataFrame, Window
from pyspark.sql import functions as F

from verifiers.facts.mirror.copies import PLACE

_OF_GROUP = [*PLACE, "group"]
_COLUMNS = *_OF_GROUP, "kind", "upstream", "downstream"


def wrong_syncs(offsets: DataFrame, records: DataFrame, partitions: DataFrame) -> DataFrame:
    """Return the syncs whose offsets name different records. A deleted one is not compared."""

    def at(side: str, column: str) -> DataFrame:
        own = records.where(F.col("side") == side)
        return own.select(*PLACE, F.col("offset").alias(column), F.col("id").alias(side))

    return (
        offsets.where("kind = 'sync'")
        .join(F.broadcast(partitions), PLACE)
        .join(at("source", "upstream"), [*PLACE, "upstream"], "left")
        .join(at("target", "downstream"), [*PLACE, "downstream"], "left")
        .where(F.col("downstream") >= F.col("start"))
        .where(~F.coalesce(F.col("source") == F.col("target"), F.lit(False)))
        .select(*_COLUMNS)
    )


def _is_required() -> Column:
    """A record that was about to be copied again counts as not copied yet."""
    return (F.col("committed") > 0) & (F.col("offset") <= F.col("resumes_at"))


def unsafe(offsets: DataFrame, copies: DataFrame, partitions: DataFrame) -> DataFrame:
    """Return the translations from which a group would skip a record.

    `skips` is the offset in the source of the first such record. It is null if the translation only
    lies beyond the end of the target.
    """
    required = copies.where(_is_required() & (F.col("copies") > 0)).select(
        *PLACE, F.col("offset").alias("upstream"), F.struct("last_copy", "offset").alias("copy")
    )
    translations = offsets.where("kind != 'sync'").select(*_COLUMNS).dropna().distinct()
    from_there = Window.partitionBy(*PLACE).orderBy(F.desc("upstream"))
    is_skipped = F.col("earliest.last_copy") < F.col("downstream")
    return (
        translations.unionByName(required, allowMissingColumns=True)
        .withColumn("earliest", F.min("copy").over(from_there))
        .join(F.broadcast(partitions), PLACE)
        .where(is_skipped | (F.col("downstream") > F.col("end")))
        .select(*_COLUMNS, F.when(is_skipped, F.col("earliest.offset")).alias("skips"))
    )


def failovers(offsets: DataFrame, copies: DataFrame) -> DataFrame:
    """Return for each topic and group how many records it has `skipped`, and has `read_again`."""
    is_unread = F.col("offset") >= F.col("upstream")
    is_read = F.col("last_copy") >= F.col("downstream")
    return (
        copies.where((F.col("committed") > 0) & (F.col("copies") > 0))
        .join(F.broadcast(offsets.where("kind = 'failover'").select(*_COLUMNS)), PLACE)
        .groupBy("topic", "group")
        .agg(
            F.count_if(is_unread & ~is_read & _is_required()).alias("skipped"),
            F.count_if(~is_unread & is_read).alias("read_again"),
        )
    )


def missing_checkpoints(offsets: DataFrame, due: DataFrame) -> DataFrame:
    """Return the `due` offsets that got no checkpoint, although a sync could translate them."""
    syncs = offsets.where("kind = 'sync'").select(
        *PLACE, F.col("upstream").alias("at"), "timestamp_ms"
    )
    return (
        due.join(offsets.where("kind = 'checkpoint'"), _OF_GROUP, "left_anti")
        .join(syncs, PLACE)
        .where(F.col("timestamp_ms") <= F.col("since_ms"))
        .groupBy(*_OF_GROUP, "upstream")
        .agg(F.min("at").alias("first"), F.max("at").alias("last"))
        .where(F.col("first") <= F.col("upstream"))
        .withColumn(
            "kind", F.when(F.col("last") > F.col("upstream"), "lagging").otherwise("missing")
        )
        .drop("first", "last")
    )


def backward_checkpoints(offsets: DataFrame) -> DataFrame:
    """Return the checkpoints that are below the `previous` one, although the group is not."""
    in_order = Window.partitionBy(*_OF_GROUP).orderBy("timestamp_ms", "downstream")
    return (
        offsets.where("kind = 'checkpoint'")
        .withColumn("previous", F.lag("downstream").over(in_order))
        .withColumn("is_forward", F.col("upstream") >= F.lag("upstream").over(in_order))
        .where("is_forward AND downstream < previous")
        .withColumn("kind", F.lit("backward"))
        .select(*_COLUMNS, "previous")
    )
