"""Finds the values that were in the log, and that later evidence shows to be gone.

Jepsen's lost-write analysis pools all reads, so one read clears a value for good, and it reports
nothing above the highest value read.
"""

from collections.abc import Sequence

from pyspark.sql import Column, DataFrame, SparkSession, Window
from pyspark.sql import functions as F

from verifiers.op_history.file_summary import FileSummary
from verifiers.op_history.version_order import VersionFrames
from verifiers.spark.arrow import frame_of
from verifiers.spark.columns import INT, LONG, TEXT, struct

_KEY = ["run", "key"]
_VALUE = [*_KEY, "value"]
_PLACE = [*_VALUE, "offset"]
_ABSENT = struct(absent_run=INT, since=LONG, absent_key=TEXT, first_offset=LONG, end_offset=LONG)
_NEVER = -1


def absent_ranges(spark: SparkSession, described: Sequence[FileSummary]) -> DataFrame:
    """Return the ranges of the `absent` events, each with the event's index as `since`."""
    rows = [(run, *entry) for run, file in enumerate(described) for entry in file.absent]
    return frame_of(spark, rows, _ABSENT)


def keys_in_absent_ranges(mops: DataFrame, absent: DataFrame) -> DataFrame:
    """Return run and key of the values that were polled in a range before it was found absent."""
    polled = _ok_polls(mops).withColumnRenamed("op", "last_read")
    return polled.join(F.broadcast(absent), _is_in_absent_range(), "left_semi").select(*_KEY)


def vanished(shared: VersionFrames, ops: DataFrame, absent: DataFrame) -> DataFrame:
    """Return run, key and value of the values that are gone from every offset that had them.

    A value is gone from an offset if:

    - another value there was read more recently; if neither was read, acknowledged more recently;
    - after its last read, a poll passed over the offset (see `_passed_over`);
    - after its last read, an `absent` event covers the offset.

    A poll may pass over an aborted value, so for a writer of unknown outcome only the first
    counts, and an absent range that has no end.
    """
    polls = _ok_polls(shared.mops)
    reads = polls.groupBy(*_PLACE).agg(F.max("op").alias("last_read"))
    writers = shared.values.select(*_VALUE, "writer", "writer_type")
    places = (
        shared.log.join(reads, _PLACE, "left")
        .join(writers, _VALUE)
        .join(_passed_over(polls, shared.log, ops), [*_KEY, "index"], "left")
    )
    is_acked, last_read = F.col("writer_type") == "ok", F.coalesce("last_read", F.lit(_NEVER))
    rank = F.struct(last_read, F.when(is_acked, F.col("writer")).otherwise(_NEVER), "value")
    is_replaced = rank < F.max(rank).over(Window.partitionBy(*_KEY, "offset"))
    is_absent = F.col("since").isNotNull() & (is_acked | F.col("end_offset").isNull())
    is_gone = F.col("is_replaced") | (is_acked & (F.col("passed_by") > F.col("last_read")))
    gone_from = F.when(is_gone | is_absent, F.col("offset"))
    return (
        places.withColumn("is_replaced", is_replaced)
        .join(F.broadcast(absent), _is_in_absent_range(), "left")
        .groupBy(*_VALUE)
        .agg((F.size(F.collect_set(gone_from)) == F.size(F.collect_set("offset"))).alias("gone"))
        .where("gone")
        .select(*_VALUE)
    )


def _ok_polls(mops: DataFrame) -> DataFrame:
    return mops.where((F.col("kind") == "poll") & (F.col("type") == "ok"))


def _is_in_absent_range() -> Column:
    return (
        (F.col("run") == F.col("absent_run"))
        & (F.col("key") == F.col("absent_key"))
        & (F.col("last_read") < F.col("since"))
        & (F.col("offset") >= F.col("first_offset"))
        & F.coalesce(F.col("offset") < F.col("end_offset"), F.lit(True))
    )


def _passed_over(polls: DataFrame, log: DataFrame, ops: DataFrame) -> DataFrame:
    """Return run, key and index of the offsets that a poll passed over, and the last such op.

    Nothing may have moved the consumer between the two values around the gap. So they are in one
    op that did not rebalance the key, or the process has only had OK polls and sends without a
    rebalance between them, and its partitions come from an `assign`.
    """
    history = Window.partitionBy("run", "process").orderBy("op")
    assigns = F.col("f").isin("assign", "subscribe")
    may_move = (
        assigns
        | (F.col("f") == "crash")
        | (F.col("type") != "ok")
        | F.coalesce(F.size("rebalanced") > 0, F.lit(False))
    )
    mode = F.when(assigns, (F.col("f") == "assign") & (F.col("type") == "ok"))
    context = ops.select(
        "run",
        "op",
        "rebalanced",
        F.count_if(may_move).over(history).alias("moves"),
        F.last(mode, ignorenulls=True).over(history).alias("is_assigned"),
    )
    in_order = Window.partitionBy(*_KEY, "process").orderBy("op", "position")
    steps = (
        polls.join(log.select(*_PLACE, "index"), _PLACE)
        .join(context, ["run", "op"])
        .withColumn("before", F.lag(F.struct("op", "index", "moves")).over(in_order))
    )
    is_rebalanced = F.coalesce(F.array_contains("rebalanced", F.col("key")), F.lit(False))
    stayed = F.when(F.col("before.op") == F.col("op"), ~is_rebalanced).otherwise(
        F.col("is_assigned") & (F.col("before.moves") == F.col("moves"))
    )
    between = F.sequence(F.col("before.index") + 1, F.col("index") - 1)
    return (
        steps.where(stayed & (F.col("index") > F.col("before.index") + 1))
        .select(*_KEY, "op", F.explode(between).alias("index"))
        .groupBy(*_KEY, "index")
        .agg(F.max("op").alias("passed_by"))
    )
