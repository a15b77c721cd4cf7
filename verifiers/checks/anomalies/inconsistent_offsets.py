"""Offsets at which two different records were observed."""

from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from verifiers.checks.checker import Severity, checker, offences
from verifiers.facts.causes.matching import written
from verifiers.facts.history.recorded import producer_of, sequence_of


@checker(
    "inconsistent-offsets",
    severity=Severity.DIFFERENT,
    one="offset was seen with different records",
    many="offsets were seen with different records",
    skip_if_empty=("conflicting_offsets",),
)
def inconsistent_offsets(conflicting_offsets: DataFrame) -> DataFrame:
    """Find offsets at which more than one value was observed.

    One row per offset, with the highest value; `other_value` is the lowest. The kind is "reads" if
    two reads disagree. It is "acks" if only an acknowledgement disagrees with the reads, as when a
    record is truncated and its offset reused.

    Source: the inconsistent-offsets analysis of jepsen.tests.kafka.
    """
    reads = F.coalesce(F.col("read_low") < F.col("read_high"), F.lit(False))
    return offences(
        conflicting_offsets,
        value="high",
        process=producer_of(F.col("high")),
        kind=F.when(reads, "reads").otherwise("acks"),
        span=written("first_ns", "time_ns"),
        detail={
            "producer": producer_of(F.col("high")),
            "sequence": sequence_of(F.col("high")),
            "other_value": F.col("low"),
            "other_producer": producer_of(F.col("low")),
            "other_sequence": sequence_of(F.col("low")),
            "read_value": F.col("read_high"),
        },
    )
