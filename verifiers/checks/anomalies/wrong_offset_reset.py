"""Consumers of an expiring topic that skipped other records than auto.offset.reset says."""

from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from verifiers.checks.checker import Severity, checker, offences
from verifiers.checks.details import columns
from verifiers.facts.causes.matching import seen


@checker(
    "wrong-offset-reset",
    severity=Severity.PASSED_OVER,
    one="offset reset did not follow auto.offset.reset",
    many="offset resets did not follow auto.offset.reset",
)
def wrong_offset_reset(resets: DataFrame) -> DataFrame:
    """Find jumps from `position` to the row's offset that the consumer's policy does not explain.

    Only consumers that use assign are checked. Kinds:

    - in-range: its position cannot have been deleted yet.
    - earliest: it also skipped records that cannot have been deleted yet.
    - latest: it continued below a high watermark from before its position was deleted.
    - none: it has no policy, and had to receive an error instead.

    Source: Kafka documentation, auto.offset.reset.
    """
    policy = F.col("policy")
    kind = (
        F.when(~F.col("fell_off"), "in-range")
        .when(policy == "earliest", F.when(~F.col("is_justified"), "earliest"))
        .when(policy == "latest", F.when(F.col("landed") < F.col("high_watermark"), "latest"))
        .otherwise("none")
    )
    return offences(
        resets.withColumn("kind", kind).where(F.col("kind").isNotNull()),
        offset="landed",
        value=None,
        process="reader",
        span=seen(F.least("prev_ns", "invoke_ns")),
        detail=columns(position="due")
        | {"high_watermark": F.when(policy == "latest", F.col("high_watermark"))},
    )
