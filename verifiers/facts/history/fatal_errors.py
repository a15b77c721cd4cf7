"""Fatal errors, after which a librdkafka client is unusable.

A client records such an error as a `fatal` event, and continues with a new instance if it can. A
transactional client also records each InitProducerId request as `init`, with its duration or the
fact that it timed out. It also records the request that an abandoned instance may still send.
"""

from pyspark.sql import DataFrame, Window
from pyspark.sql import functions as F

from verifiers.facts.history.error_responses import error_in
from verifiers.facts.history.shared import shared_frame

REPEATED_AFTER_S = 10.0
"""librdkafka retries after `socket.timeout.ms`, so a slower request may have run twice."""
_FAILOVER_S = 2.0
"""It also retries if the coordinator moves, which takes at least this long for a silent broker."""
_CAUSE_OR_REPLACEMENT = r"^(?:[A-Z][A-Z_]+|_GAPLESS_GUARANTEE|_INCONSISTENT): |^new producer after"


@shared_frame("fatals")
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
    relevant = _with_causes(events).where(F.col("f").isin("fatal", "init"))
    unsure = F.coalesce(F.col("detail").try_cast("double") > REPEATED_AFTER_S, F.lit(True))
    before = (
        Window.partitionBy("process")
        .orderBy("time_ns")
        .rowsBetween(Window.unboundedPreceding, Window.currentRow)
    )
    known = relevant.withColumn("is_doubtful", F.max((F.col("f") == "init") & unsure).over(before))
    init_s = F.when(F.col("f") == "init", F.col("detail").try_cast("double"))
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
            *("slow_inits", "init_begun_ns", "previous_ns"),
            error_in(F.col("detail")).alias("error"),
            F.col("detail").alias("words"),
            (F.col("time_ns") - F.col("begun_ns")).alias("open_ns"),
        )
    )


def _with_causes(events: DataFrame) -> DataFrame:
    """Name the cause of a `_FATAL` from `produce()`, as earlier releases recorded it.

    They recorded the cause as an `error` event, between this one and the producer's replacement.
    """
    detail = F.col("detail")
    is_candidate = (F.col("f") == "error") & detail.rlike(_CAUSE_OR_REPLACEMENT)
    latest_first = Window.partitionBy("process").orderBy(F.col("time_ns").desc())
    later = latest_first.rowsBetween(Window.unboundedPreceding, Window.currentRow)
    following = F.last(F.when(is_candidate, detail), ignorenulls=True).over(later)
    lacks_cause = (F.col("f") == "fatal") & detail.startswith("_FATAL: Unable to produce")
    has_cause = lacks_cause & ~following.startswith("new producer after")
    relevant = events.where(is_candidate | F.col("f").isin("fatal", "init"))
    return relevant.withColumn("detail", F.when(has_cause, following).otherwise(detail))
