"""High watermarks that decreased within one leader epoch."""

from pyspark.sql import DataFrame, Window
from pyspark.sql import functions as F

from verifiers.checks.checker import Severity, checker, offences
from verifiers.checks.details import columns
from verifiers.facts.causes.matching import seen


@checker(
    "hw-regression",
    severity=Severity.TOO_EARLY,
    one="high watermark went down",
    many="high watermarks went down",
    skip_if_empty=("watermarks",),
)
def hw_regression(watermarks: DataFrame) -> DataFrame:
    """Find samples in which a leader reported a lower high watermark than before.

    Two samples are only compared if the first response arrived before the second request was sent.
    The offset is the lower high watermark, time_ns the request time, and `was` the earlier maximum.

    Source: Kafka documentation, replication design; KIP-207.
    """
    before = (
        Window.partitionBy("topic", "partition", "leader_epoch")
        .orderBy("asked_ns")
        .rowsBetween(Window.unboundedPreceding, -1)
    )
    compared = watermarks.select(
        "*",
        F.max("offset").over(before).alias("was"),
        F.max("answered_ns").over(before).alias("known_ns"),
    )
    fallen = compared.where(
        (F.col("offset") < F.col("was")) & (F.col("known_ns") <= F.col("asked_ns"))
    )
    return offences(
        fallen,
        time_ns="asked_ns",
        span=seen("known_ns", "asked_ns"),
        detail=columns("was", "leader_epoch", "known_ns"),
    )
