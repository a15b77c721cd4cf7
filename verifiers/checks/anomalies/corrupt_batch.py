"""Batches that brokers rejected because of a checksum mismatch."""

from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from verifiers.checks.checker import Severity, checker, offences
from verifiers.checks.details import columns


@checker(
    "corrupt-batch",
    severity=Severity.DIFFERENT,
    one="broker rejected batches with invalid checksums",
    many="brokers rejected batches with invalid checksums",
    skip_if_empty=("rejected_batches",),
)
def corrupt_batch(rejected_batches: DataFrame) -> DataFrame:
    """Find brokers that received batches with invalid checksums.

    The producer may never see the error, because it ignores responses for batches that it has
    abandoned. One row per broker: `batches` is the broker's own count, and time_ns is when it
    reported the last one. The kind is `damaged` if a fault may have changed bytes.

    Source: KAFKA-8729, InvalidMessageCrcRecordsPerSec; KAFKA-19012.
    """
    return offences(
        rejected_batches.where(F.col("batches") > 0),
        time_ns="at_ns",
        detail=columns("node", "batches"),
    )
