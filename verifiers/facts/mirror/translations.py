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


def failovers(offsets: DataFrame, copies: DataFrame, partitions: DataFrame) -> DataFrame:
    """Return for each topic and group how many records it has `skipped`, and has `read_again`.

    It has no offset in `untranslated` partitions with copies. Its auto.offset.reset decides what
    it does there, so their records are not counted.
    """
    given = (
        offsets.join(F.broadcast(partitions), PLACE)
        .where(F.col("kind") == F.when(F.col("syncs_groups"), "group").otherwise("checkpoint"))
        .select(*_OF_GROUP, F.lit(True).alias("has_offset"))
        .distinct()
    )
    resumed = offsets.where("kind = 'failover'").select(*_COLUMNS).join(given, _OF_GROUP, "left")
    is_unread = F.col("offset") >= F.col("upstream")
    is_read = F.col("last_copy") >= F.col("downstream")
    lacking = F.when(F.col("has_offset").isNull(), F.col("partition"))
    return (
        copies.where((F.col("committed") > 0) & (F.col("copies") > 0))
        .join(F.broadcast(resumed), PLACE)
        .groupBy("topic", "group")
        .agg(
            F.count_if(is_unread & ~is_read & _is_required()).alias("skipped"),
            F.count_if(~is_unread & is_read & F.col("has_offset")).alias("read_again"),
            F.size(F.collect_set(lacking)).alias("untranslated"),
        )
    )


def missing_checkpoints(offsets: DataFrame, due: DataFrame) -> DataFrame:
    """Return the `due` offsets that got no checkpoint, although a sync could translate them.

    OffsetSyncStore always keeps the first sync of a partition, or else the last one that went back.
    So a group at or after that sync is owed a checkpoint that is at least its translation.
    """
    in_order = Window.partitionBy(*PLACE).orderBy("position", "timestamp_ms")
    is_kept = F.coalesce(F.col("upstream") < F.lag("upstream").over(in_order), F.lit(True))
    sync = F.struct("position", "timestamp_ms", F.col("upstream").alias("at"), "downstream")
    syncs = offsets.where("kind = 'sync'").select(
        *PLACE, F.col("upstream").alias("at"), "timestamp_ms", F.when(is_kept, sync).alias("kept")
    )
    given = offsets.groupBy(*_OF_GROUP).agg(
        F.max(F.when(F.col("kind") == "checkpoint", F.col("downstream"))).alias("previous"),
        F.bool_or(F.col("kind") == "group").alias("is_synced"),
    )
    upstream, has_none = F.col("upstream"), F.col("previous").isNull()
    is_owed = F.col("kept.at") <= upstream
    lacks = is_owed & (has_none | (F.col("previous") < F.col("kept.downstream")))
    kind = (
        F.when(lacks & F.col("may_be_forgotten"), "forgotten")
        .when(lacks & ~has_none, "stale")
        .when(lacks & (F.col("last") > upstream), "lagging")
        .when(lacks, "missing")
        .when(has_none, "rewound")
        .when(F.col("syncs_groups") & ~F.col("is_synced"), "unsynced")
    )
    return (
        due.join(syncs, PLACE)
        .where(F.col("timestamp_ms") <= F.col("since_ms"))
        .groupBy(*due.columns)
        .agg(F.min("at").alias("first"), F.max("at").alias("last"), F.max("kept").alias("kept"))
        .where(F.col("first") <= upstream)
        .join(given, _OF_GROUP, "left")
        .select(*_OF_GROUP, "upstream", kind.alias("kind"), "previous")
        .where("kind IS NOT NULL")
        .distinct()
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
