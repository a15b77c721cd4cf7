"""Sends that were still in flight when a later flush of their producer returned."""

from pyspark.sql import DataFrame, Window
from pyspark.sql import functions as F

from harness.history.format import NO_OUTCOME
from verifiers.checks.checker import Severity, checker, offences
from verifiers.checks.details import columns


@checker(
    "early-flush",
    severity=Severity.TOO_EARLY,
    one="send was still in flight when flush returned",
    many="sends were still in flight when flush returned",
)
def early_flush(sends: DataFrame, flushes: DataFrame) -> DataFrame:
    """Find sends that completed after a flush that was called after them had returned.

    The client reports both in one stream, so their order is exact. One row per send, at the time
    when the first such flush returned. `type` and `complete_ns` are the send's outcome and its
    time. A send whose outcome a killed producer did not write does not count.

    Source: the Javadoc of KafkaProducer.flush.
    """
    # A flush has the sequence number of the next send, and does not cover that one.
    later_first = Window.partitionBy("process").orderBy(
        F.desc("op"), F.col("returned_ns").isNotNull()
    )
    early = (
        sends.where(~F.col("error").eqNullSafe(NO_OUTCOME))
        .unionByName(
            flushes.select("process", "op", F.col("time_ns").alias("returned_ns")),
            allowMissingColumns=True,
        )
        .withColumn("time_ns", F.min("returned_ns").over(later_first))
        .where(F.col("complete_ns") > F.col("time_ns"))
    )
    return offences(early, detail=columns("type", "complete_ns"))
