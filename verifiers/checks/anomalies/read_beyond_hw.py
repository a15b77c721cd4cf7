"""Records that a consumer read before they were committed."""

from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from verifiers.checks.checker import Severity, checker, offences
from verifiers.checks.details import columns
from verifiers.facts.history.recorded import producer_of

_SECOND_NS = 1_000_000_000


@checker(
    "read-beyond-hw",
    severity=Severity.TOO_EARLY,
    one="record was read before it was committed",
    many="records were read before they were committed",
    skip_if_empty=("read_limits",),
)
def read_beyond_hw(polls: DataFrame, read_limits: DataFrame) -> DataFrame:
    """Find records that a consumer read at or above the high watermark.

    The high watermark never decreases within a leader epoch. A record of that epoch was therefore
    uncommitted if a later request (at `asked_ns`) returned a high watermark at or below its offset.
    One row per read: `reader` is the consumer, and the process is the producer.

    Source: Kafka documentation, replication design; KAFKA-9835.
    """
    second = F.floor(F.col("time_ns") / _SECOND_NS)
    ceilings_by_second = read_limits.select(
        "*",
        F.explode(
            F.sequence(F.floor(F.col("from_ns") / _SECOND_NS), F.floor(F.col("to_ns") / _SECOND_NS))
        ).alias("second"),
    )
    reads = polls.withColumnRenamed("process", "reader").withColumn("second", second)
    beyond = reads.join(F.broadcast(ceilings_by_second), ["topic", "partition", "second"]).where(
        (F.col("from_ns") <= F.col("time_ns"))
        & (F.col("time_ns") < F.col("to_ns"))
        & (F.col("offset") >= F.greatest("high_watermark", "epoch_start"))
    )
    return offences(
        beyond,
        process=producer_of(F.col("value")),
        detail=columns("reader", "high_watermark", "leader_epoch", "asked_ns"),
    )
