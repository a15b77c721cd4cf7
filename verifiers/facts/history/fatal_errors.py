"""Fatal errors, after which a librdkafka client is unusable.

A client records such an error as a `fatal` event, and continues with a new instance if it can. A
transactional client also records each InitProducerId request as `init`, with its duration or the
fact that it timed out. It also records the request that an abandoned instance may still send.
"""

from pyspark.sql import DataFrame, Window
from pyspark.sql import functions as F

from verifiers.facts.history.event_details import decoded

REPEATED_AFTER_S = 10.0
"""librdkafka retries after `socket.timeout.ms`, so a slower request may have run twice."""
_FAILOVER_S = 2.0
"""It also retries if the coordinator moves, which takes at least this long for a silent broker."""


def fatals(events: DataFrame, txns: DataFrame) -> DataFrame:
    """Return one row for each recorded fatal error.

    Columns:
        process, time_ns, error (its name in `confluent_kafka.KafkaError`), words (the message).
        open_ns: how long the current transaction had been open; null outside a transaction.
        committing: its commit may have been sent; null outside a transaction. After a failed send,
            the client rejects the commit and aborts instead.
        is_doubtful: an earlier InitProducerId request of this process took longer than
            REPEATED_AFTER_S, or has no recorded duration. The client may have sent it twice, and
            the first copy can arrive late and fence the producer.
        longest_init_s: the duration of this process's slowest InitProducerId request, or null.
        slow_inits: the `from_ns` and `to_ns` of those that may have spanned a failover.
        init_begun_ns: when its last successful InitProducerId request began, or null.
        previous_ns: when the transaction before the current one began, or null.
    """
    relevant = decoded(
        _with_causes(events).where(F.col("f").isin("fatal", "init")), "init_s", "error"
    )
    init_s = F.col("init_s")
    unsure = F.coalesce(init_s > REPEATED_AFTER_S, F.lit(True))
    before = (
        Window.partitionBy("process")
        .orderBy("time_ns")
        .rowsBetween(Window.unboundedPreceding, Window.currentRow)
    )
    known = relevant.withColumn("is_doubtful", F.max((F.col("f") == "init") & unsure).over(before))
    known = known.withColumn("longest_init_s", F.max(init_s).over(before))
    init_begun_ns = F.col("time_ns") - (init_s * 1e9).cast("long")
    known = known.withColumn("init_begun_ns", F.max(init_begun_ns).over(before))
    span = F.struct(init_begun_ns.alias("from_ns"), F.col("time_ns").alias("to_ns"))
    slow_inits = F.collect_list(F.when(init_s >= _FAILOVER_S, span)).over(before)
    known = known.withColumn("slow_inits", slow_inits)
    begun = txns.select(
        *("process", F.col("txn").alias("op"), F.col("invoke_ns").alias("begun_ns")),
        (F.col("committing") & (F.col("type") != "fail")).alias("committing"),
        F.lag("invoke_ns").over(Window.partitionBy("process").orderBy("txn")).alias("previous_ns"),
    )
    return (
        known.where(F.col("f") == "fatal")
        .join(begun, ["process", "op"], "left")
        .select(
            *("process", "time_ns", "committing", "is_doubtful", "longest_init_s"),
            *("slow_inits", "init_begun_ns", "previous_ns", "error"),
            F.col("detail").alias("words"),
            (F.col("time_ns") - F.col("begun_ns")).alias("open_ns"),
        )
    )


def _with_causes(events: DataFrame) -> DataFrame:
    """Name the cause of a `_FATAL` from `produce()`, as earlier releases recorded it.

    They recorded the cause as an `error` event, between this one and the producer's replacement.
    """
    is_candidate = F.col("may_be_fatal") | F.col("is_replacement")
    latest_first = Window.partitionBy("process").orderBy(F.col("time_ns").desc())
    later = latest_first.rowsBetween(Window.unboundedPreceding, Window.currentRow)
    candidate = F.when(is_candidate, F.struct("may_be_fatal", "detail"))
    has_cause = F.col("lacks_cause") & F.col("following.may_be_fatal")
    return (
        decoded(events, "may_be_fatal", "is_replacement", "lacks_cause")
        .where(is_candidate | F.col("f").isin("fatal", "init"))
        .withColumn("following", F.last(candidate, ignorenulls=True).over(later))
        .withColumn("detail", F.coalesce(F.when(has_cause, F.col("following.detail")), "detail"))
    )
