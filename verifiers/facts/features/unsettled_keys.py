"""Narrows a long run on a compacted topic to the keys that need a comparison of tables.

A key is *settled* if every in-sync replica and the final read have exactly its last acknowledged
record, or if that is a tombstone and none of them has a record of the key. Once the cleaner has
passed, nearly all keys are.
"""

from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from verifiers.facts.history.compaction import KEY

_ACKNOWLEDGED, _FINAL_READ, _FIRST_REPLICA = 0, 1, 2
"""Bit numbers of the sources of a record."""


def unsettled_keys(
    last: DataFrame, copies: DataFrame, final: DataFrame, partitions: DataFrame
) -> DataFrame:
    """Return the KEY columns of the keys that are not settled. One aggregation.

    `last` has the keys' last `updates`, `copies` a row for each record of each replica, and `final`
    the final read. All have the columns of `with_keys`.
    """
    is_intact = (
        F.col("stored_key").eqNullSafe(F.col("key"))
        & F.col("stored_tombstone").eqNullSafe(F.col("tombstone"))
        & F.coalesce(F.col("outcome") == "commit", F.lit(True))
    )
    replica = F.array_position("in_sync", F.col("broker")).cast("int") - 1 + _FIRST_REPLICA
    acked, read, stored = (
        rows.select(*KEY, "offset", "value", "tombstone", bit.alias("bit"), plain.alias("plain"))
        for rows, bit, plain in (
            (last, F.lit(_ACKNOWLEDGED), F.col("offset").isNotNull()),
            (final, F.lit(_FINAL_READ), F.lit(True)),
            (copies, replica, is_intact),
        )
    )
    is_one_record = (F.min("offset") == F.max("offset")) & (F.min("value") == F.max("value"))
    is_everywhere = F.bit_count("sources") == F.size("in_sync") + _FIRST_REPLICA
    is_deleted = F.col("tombstone") & (F.col("sources") == 1 << _ACKNOWLEDGED)
    return (
        acked.unionByName(read)
        .unionByName(stored)
        # The rows of a key are in different files, so aggregating before the shuffle saves none.
        .repartition(*KEY)
        .groupBy(*KEY)
        .agg(
            F.expr("bit_or(shiftleft(1L, bit))").alias("sources"),
            F.bool_and("tombstone").alias("tombstone"),
            (F.bool_and("plain") & is_one_record).alias("plain"),
        )
        .join(partitions, KEY[:2])
        .where(~F.coalesce(F.col("plain") & (is_everywhere | is_deleted), F.lit(False)))
        .select(*KEY)
    )


def of_keys(rows: DataFrame, keys: DataFrame) -> DataFrame:
    """Return the rows that have one of the keys. An unreadable record's key is null."""
    wanted = keys.toDF(*(f"wanted_{name}" for name in KEY))
    matches = [F.col(name).eqNullSafe(F.col(f"wanted_{name}")) for name in KEY]
    return rows.join(wanted, matches, "left_semi")
