"""Records that remain after DeleteRecords was confirmed."""

from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from verifiers.checks.checker import Severity, checker, offences
from verifiers.checks.details import columns
from verifiers.facts.causes.matching import seen


@checker(
    "undeleted-record",
    severity=Severity.FALSE,
    one="confirmed DeleteRecords request left records behind",
    many="confirmed DeleteRecords requests left records behind",
)
def undeleted_record(undeleted: DataFrame) -> DataFrame:
    """Find offsets below a confirmed DeleteRecords request that a broker later had or served.

    One row per request, at the first such evidence. The kind is "small-isr" if the ISR had fallen
    below two replicas or min.insync.replicas, or is unknown. Otherwise it is the source: "leader"
    or "replica" for a log start offset, or "read".

    Source: KIP-107; Partition.lowWatermarkIfLeader.
    """
    is_fragile = F.col("fragile_ns") <= F.col("time_ns")
    return offences(
        undeleted,
        kind=F.when(is_fragile, "small-isr").otherwise(F.col("source")),
        span=seen(F.greatest("confirmed_ns", F.when(is_fragile, F.col("fragile_ns")))),
        detail=columns("requested", "confirmed_ns", "broker"),
    )
