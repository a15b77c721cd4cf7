"""The frame `updates`: each send to a compacted topic, and when the cleaner may remove it."""

from pyspark.sql import Column, DataFrame, Window
from pyspark.sql import functions as F

from harness.core.keys import COLD_WINDOW, HOT_PERCENT, MULTIPLIER, PRIME
from harness.core.op import SEQUENCE_BITS
from verifiers.facts.history.expiry import expiry_ns
from verifiers.facts.history.recorded import History, producer_of, readable, sequence_of

KEY = ["topic", "partition", "key"]

_ANY_OFFSET = (1 << 63) - 1


def with_keys(rows: DataFrame, topics: DataFrame) -> DataFrame:
    """Return the rows of compacted topics, with the `key` and `tombstone` of their value.

    `topics` has the fields of `harness.core.keys.KeySpace`, whose arithmetic this repeats. Its
    columns are added too.
    """
    value, stride = F.col("value"), F.col("stride")
    step = sequence_of(value) * MULTIPLIER % PRIME
    scattered = F.col("scattered")
    choice = _floor(scattered, F.lit(10_000))
    position = sequence_of(value) + choice % (COLD_WINDOW * stride)
    cold = F.shiftleft(producer_of(value) + 1, SEQUENCE_BITS) + _floor(position, stride)
    columns = {
        "key": F.when(scattered % 100 < HOT_PERCENT, choice % F.col("hot_keys")).otherwise(cold),
        "tombstone": _floor(scattered, F.lit(100)) % 100 < F.col("tombstone_percent"),
    }
    return (
        rows.join(F.broadcast(topics), "topic")
        .withColumn("scattered", (step * step + producer_of(value)) % PRIME)
        .withColumns(columns)
        .drop("scattered")
    )


def _floor(dividend: Column, divisor: Column) -> Column:
    return F.call_function("div", dividend, divisor)


def updates(
    history: History, topics: DataFrame, *, may_repeat: bool, is_shifted: bool
) -> DataFrame:
    """Return the ok and info sends to compacted topics. One shuffle.

    A send without a known offset may be anywhere in its partition, so it can replace every record
    of its key. With `may_repeat`, some topic's producers can write a record twice, and the copies
    that were read count too. `is_shifted` says that some topic has `shifts`.

    Columns:
        topic, partition, key, offset, value, type, process, invoke_ns, complete_ns, tombstone: of
            the send.
        removable_ns: the earliest time at which the cleaner may remove it; null for never.
        is_last: it is its key's acknowledged record with the highest offset.
        may_be_deleted: a tombstone that was not acknowledged may follow it.
    """
    written = history.sends.where(F.col("type") != "fail").select(
        "topic",
        "partition",
        "offset",
        "value",
        "type",
        "process",
        "complete_ns",
        F.coalesce("invoke_ns", F.lit(0)).alias("invoke_ns"),
    )
    if may_repeat:
        written = written.unionByName(_copies(history, topics), allowMissingColumns=True)
    partition = F.coalesce("partition", (F.col("value") % F.col("partitions")).cast("int"))
    keyed = with_keys(written, topics).withColumn("partition", partition)
    # Of two sends that were acknowledged at one offset, the earlier one was lost.
    later = (
        # Spark compares whole rows only if their first sort column is equal.
        Window.partitionBy(*reversed(KEY))
        .orderBy(F.coalesce("offset", F.lit(_ANY_OFFSET)).desc(), F.col("invoke_ns").desc())
        .rowsBetween(Window.unboundedPreceding, -1)
    )
    is_ok, invoke_ns = F.col("type") == "ok", F.col("invoke_ns")

    def after(limit: str) -> Column:
        return expiry_ns(invoke_ns, F.col(limit)) if is_shifted else invoke_ns + F.col(limit)

    replaced_ns = F.least(
        F.min("invoke_ns").over(later),
        F.when(F.col("tombstone"), after("delete_retention_ns")),
        F.when(F.col("offset").isNull(), invoke_ns),
    )
    return (
        keyed.select(
            *KEY,
            "offset",
            "value",
            "type",
            "process",
            "invoke_ns",
            "complete_ns",
            "tombstone",
            replaced_ns.alias("replaced_ns"),
            after("min_lag_ns").alias("cleanable_ns"),
            (is_ok & (F.count_if(is_ok).over(later) == 0)).alias("is_last"),
            (F.count_if(~is_ok & F.col("tombstone")).over(later) > 0).alias("may_be_deleted"),
        )
        .where(F.col("type") != "read")
        .withColumn(
            "removable_ns",
            F.when(F.col("replaced_ns").isNotNull(), F.greatest("replaced_ns", "cleanable_ns")),
        )
        .drop("replaced_ns", "cleanable_ns")
    )


def _copies(history: History, topics: DataFrame) -> DataFrame:
    """Return the records that were read at another offset than their acknowledgement has."""
    place = ["topic", "partition", "offset", "value"]
    reads = readable(history.polls.unionByName(history.final)).select(*place)
    repeating = F.broadcast(topics.where("may_repeat"))
    return (
        reads.join(repeating, "topic", "left_semi")
        .join(history.sends.where(F.col("type") == "ok"), place, "left_anti")
        .distinct()
        .withColumns({"type": F.lit("read"), "invoke_ns": F.lit(0).cast("long")})
    )
