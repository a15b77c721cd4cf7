"""The frame `wrong_keys`: where the table of a compacted topic differs from the history's.

A table maps each key to its last committed record. There is one for each in-sync replica, one for
the final read, and one for each time that a consumer reread the topic.
"""

from pyspark.sql import Column, DataFrame, Window
from pyspark.sql import functions as F

from verifiers.facts.causes.matching import unexplained, written
from verifiers.facts.features.feature import FeatureInputs, reads_followers
from verifiers.facts.history.compaction import KEY, with_keys
from verifiers.facts.history.recorded import readable
from verifiers.oracle.causes import Cause

FINAL_READ, REREAD = -1, -2
"""Stand for a table that a consumer built, in place of a broker id."""

_PARTITION = ["topic", "partition"]
_LAST = ["offset", "value", "process", "invoke_ns", "complete_ns", "tombstone"]
_UNEVEN_CLEANING = (Cause.REPLICA_STALL, Cause.ELECTION, Cause.DEPOSED_LEADER)


def wrong_keys(
    last: DataFrame, stored: DataFrame, final: DataFrame, partitions: DataFrame, missed: DataFrame
) -> DataFrame:
    """Return one row for each key whose last acknowledged record some table does not reflect.

    A table may have a later record instead, whose send has an unknown outcome. `last` has those
    `updates`, `final` the final read with its keys, and `missed` the `missed_tombstones`.

    Columns:
        topic, partition, key, offset, value, process, invoke_ns, complete_ns, tombstone: that
            record.
        brokers: the replicas whose table is wrong; empty if only a consumer's is.
        found_offset, found_value: the older record that a table has instead; null if it has none.
        in_sync: of the partition.
        unacknowledged_ns: see `unacknowledged_keys`, which the feature adds.
    """
    # An open transaction hides a record only because `stuck-last-stable-offset` applies.
    visible = stored.where(F.col("value").isNotNull() & ~F.col("outcome").eqNullSafe("abort"))
    entries = (
        visible.select(*KEY, _entry(), "brokers")
        .unionByName(final.select(*KEY, _entry(), F.array(F.lit(FINAL_READ)).alias("brokers")))
        .groupBy(*KEY)
        .agg(F.collect_list(F.struct("entry", "brokers")).alias("entries"))
    )
    found = F.array_max(
        F.transform(
            F.filter("entries", lambda each: F.array_contains(each["brokers"], F.col("broker"))),
            lambda each: each["entry"],
        )
    )
    at_rest = (
        last.join(entries, KEY, "left")
        .join(partitions, _PARTITION)
        .withColumn("broker", F.explode(F.array_append("in_sync", FINAL_READ)))
        .withColumn("found", found)
        .where(_is_wrong())
    )
    wrong = at_rest.select(*KEY, *_LAST, "broker", "found").unionByName(missed)
    return (
        wrong.groupBy(*KEY, *_LAST)
        .agg(
            F.array_sort(F.collect_set(F.when(F.col("broker") >= 0, F.col("broker")))).alias(
                "brokers"
            ),
            F.max("found")["offset"].alias("found_offset"),
            F.max("found")["value"].alias("found_value"),
        )
        .join(partitions, _PARTITION)
    )


def unacknowledged_keys(sends: DataFrame, limits: DataFrame) -> DataFrame:
    """Return topic, key and `unacknowledged_ns`, when its last failed or unknown send completed.

    The cleaner can remove the key's last value on account of such a record, if it is then lost or
    gets the wrong marker.
    """
    others = with_keys(sends.where(F.col("type") != "ok"), limits)
    return others.groupBy("topic", "key").agg(F.max("complete_ns").alias("unacknowledged_ns"))


def _entry() -> Column:
    return F.struct("offset", "value", "tombstone").alias("entry")


def _is_wrong() -> Column:
    found = F.col("found")
    is_stale = (found["offset"] <= F.col("offset")) & (found["value"] != F.col("value"))
    is_absent = found.isNull() | (is_stale & found["tombstone"])
    return F.when(is_absent, ~F.col("tombstone") & ~F.col("may_be_deleted")).otherwise(is_stale)


def missed_tombstones(inputs: FeatureInputs, last: DataFrame, limits: DataFrame) -> DataFrame:
    """Return the deleted keys of which a quick reread returned a value and no tombstone.

    Kafka promises every tombstone to a read from offset 0 that takes less than
    `delete.retention.ms`. Only the first half of that time counts, because the cleaner starts the
    clock before it removes the value. A stalled replica's cleaner may need longer, another replica
    is at another stage, and a shifted clock moves the end of that time.
    """
    history = inputs.history
    stream = ["process", *_PARTITION]
    next_ns = F.lead("time_ns").over(Window.partitionBy(*stream).orderBy("time_ns"))
    half_ns = F.shiftright("delete_retention_ns", 1)
    rereads = (
        history.events.where(F.col("f") == "seek")
        .join(F.broadcast(limits), "topic")
        .select(
            *stream,
            "offset",
            "delete_retention_ns",
            F.col("time_ns").alias("begin_ns"),
            F.least(next_ns, F.col("time_ns") + half_ns).alias("end_ns"),
        )
        .where(F.col("offset") == 0)
        .drop("offset")
    )
    since = F.col("begin_ns") - (F.col("end_ns") - F.col("begin_ns"))
    windows = inputs.frames["cause_windows"]
    # With racks, a consumer also changes between replicas without an election.
    uneven = (*_UNEVEN_CLEANING, *([Cause.REPLICA_FAULT] if reads_followers(inputs) else []))
    quiet = unexplained(rereads, windows, uneven, written(since, "end_ns"))
    stamped = written(F.col("begin_ns") - F.col("delete_retention_ns"), "end_ns")
    quiet = unexplained(quiet, windows, [Cause.CLOCK_SHIFT], stamped).drop("delete_retention_ns")
    reads = (
        readable(history.polls)
        .join(F.broadcast(quiet), stream)
        .where((F.col("time_ns") > F.col("begin_ns")) & (F.col("time_ns") < F.col("end_ns")))
    )
    reread = Window.partitionBy(*stream, "begin_ns")
    tables = (
        with_keys(reads, limits)
        .groupBy("process", "begin_ns", *KEY)
        .agg(F.max(F.struct("offset", "value", "tombstone")).alias("found"))
        .withColumn("reached", F.max("found.offset").over(reread))
        .where(~F.col("found.tombstone"))
        .select(*KEY, "found", "reached")
    )
    return (
        last.where("tombstone")
        .join(tables, KEY)
        .where((F.col("found.offset") < F.col("offset")) & (F.col("offset") < F.col("reached")))
        .select(*KEY, *_LAST, F.lit(REREAD).alias("broker"), "found")
    )
