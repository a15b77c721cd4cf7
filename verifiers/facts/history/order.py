"""Records that were read or written out of order: `poll_jumps` and `reordered_sends`."""

from pyspark.sql import DataFrame, Window
from pyspark.sql import functions as F

from verifiers.facts.history.recorded import History, is_among


def turns(history: History, presorted: DataFrame | None = None) -> DataFrame:
    """Return the jumps: where a consumer received a record other than the partition's next one.

    Consecutive records of one process and partition are compared in the order of receipt. If
    `presorted` is given (scanning/presorted.py), only its records are compared.

    Columns:
        process, topic, partition, mode: the consumer; mode is assign or subscribe.
        op, offset, value, time_ns: the later record; op is the number of its poll.
        prev_op, prev_offset, prev_value, prev_ns: the earlier record.
        internal: both came from one poll.
    """
    order = Window.partitionBy("process", "topic", "partition").orderBy("time_ns", "op", "position")
    # Rows that `presorted` omits between two rows of one batch had consecutive offsets.
    left_out = (F.col("batch") == F.lag("batch").over(order)) & (
        F.col("place") - F.lag("place").over(order) > 1
    )
    neighbours = (history.polls if presorted is None else presorted).select(
        *("process", "topic", "partition", "op", "offset", "value", "time_ns"),
        *(F.lag(name).over(order).alias(f"prev_{name}") for name in ("op", "offset", "value")),
        F.lag("time_ns").over(order).alias("prev_ns"),
        (F.lit(False) if presorted is None else F.coalesce(left_out, F.lit(False))).alias("plain"),
    )
    mode = F.when(is_among("process", history.subscribed), "subscribe")
    jumped = (F.col("offset") != F.col("prev_offset") + 1) & ~F.col("plain")
    if history.sharing:
        # A share group promises only that offsets increase within one poll (KIP-932, ordering).
        is_reversed = (F.col("op") == F.col("prev_op")) & (F.col("offset") <= F.col("prev_offset"))
        jumped &= is_reversed | ~is_among("process", history.sharing)
    modes = {
        "mode": mode.otherwise("assign") if history.subscribed else F.lit("assign"),
        "internal": F.col("op") == F.col("prev_op"),
    }
    return neighbours.where(jumped).withColumns(modes).drop("plain")


def producing(history: History, values: DataFrame, presorted: DataFrame | None = None) -> DataFrame:
    """Return consecutive sends of one producer to one partition that the log has in reverse order.

    Sends that are ok or info and have a known partition are compared in sequence order. A send's
    position is its offset in the final read, or else its acknowledged offset, or else the offset
    where it was polled. Of several offsets the last counts, as in Jepsen's version order. Sends
    without a position are ignored. If `presorted` is given (scanning/presorted.py), only its sends
    are compared.

    Two sends are not compared if the producer was recreated between them: the old producer's
    request may wait in the socket of a paused broker, and be appended after the new producer's.

    Columns:
        process, topic, partition: the producer and partition.
        op, value, position, complete_ns: the later send.
        prev_op, prev_value, prev_position: the earlier send.
        prev_unsettled_ns: when the earlier send was invoked; null if its offset was acknowledged.
        internal: both were sent in one transaction.
        kind: "lost" if the final read lacks either record or did not reach it, "duplicate" if
            either has several offsets, otherwise "order".
    """
    # A send's offset is only evidence if the send was acknowledged.
    acknowledged = F.when(F.col("type") == "ok", F.col("offset"))
    all_sends = history.sends.where(F.col("type").isin("ok", "info")).withColumn(
        "offset", acknowledged
    )
    sends = (all_sends if presorted is None else presorted).select(
        "process", "topic", "value", "op", "complete_ns", "txn", "partition", "offset"
    )
    suspicious = values.where(values["type"].isin("ok", "info")).select(
        *("topic", "value", "invoke_ns", F.coalesce("final_last", "last").alias("last")),
        F.coalesce("partition", "final_partition", "poll_partition").alias("seen_partition"),
        F.when((values["finals"] == 0) & ~values["deleted"], 2)
        .when(values["first"] < values["last"], 1)
        .otherwise(0)
        .alias("flaw"),
    )
    placed = sends.join(suspicious, ["topic", "value"], "left").select(
        *("process", "topic", "value", "op", "complete_ns", "txn"),
        F.coalesce("partition", "seen_partition").alias("partition"),
        F.coalesce("last", "offset").alias("position"),
        F.coalesce("flaw", F.lit(0)).alias("flaw"),
        F.when(F.col("offset").isNull(), F.col("invoke_ns")).alias("unsettled_ns"),
    )
    order = Window.partitionBy("process", "topic", "partition").orderBy("op")
    neighbours = placed.where(F.col("partition").isNotNull()).select(
        "*",
        *(F.lag(name).over(order).alias(f"prev_{name}") for name in ("op", "value", "position")),
        F.lag("unsettled_ns").over(order).alias("prev_unsettled_ns"),
        F.coalesce(F.col("txn") == F.lag("txn").over(order), F.lit(False)).alias("internal"),
        F.greatest("flaw", F.lag("flaw").over(order)).alias("worst"),
    )
    kind = F.when(F.col("worst") == 2, "lost").when(F.col("worst") == 1, "duplicate")
    reversed_ = neighbours.where(F.col("position") <= F.col("prev_position"))
    return (
        _of_one_producer(reversed_, history.events)
        .withColumn("kind", kind.otherwise("order"))
        .drop("txn", "flaw", "worst", "unsettled_ns")
    )


def _of_one_producer(pairs: DataFrame, events: DataFrame) -> DataFrame:
    # The `error` event of a recreated producer holds the first sequence number of the new one.
    rebuilt = events.where((F.col("f") == "error") & F.col("op").isNotNull()).select(
        F.col("process").alias("rebuilt"), F.col("op").alias("first_op")
    )
    return pairs.join(
        rebuilt,
        (pairs["process"] == F.col("rebuilt"))
        & (pairs["prev_op"] < F.col("first_op"))
        & (F.col("first_op") <= pairs["op"]),
        "left_anti",
    )
