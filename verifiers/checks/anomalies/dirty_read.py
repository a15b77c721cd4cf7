"""Records that a consumer read and that are no longer in the log."""

from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from verifiers.checks.checker import Severity, checker, offences
from verifiers.checks.details import read_details
from verifiers.facts.causes.matching import written


@checker(
    "dirty-read",
    severity=Severity.FALSE,
    one="record was read and then vanished",
    many="records were read and then vanished",
    skip_if_empty=("suspect_records",),
)
def dirty_read(suspect_records: DataFrame) -> DataFrame:
    """Find records that a consumer read during the run and that the final read lacks.

    Only offsets that the final read definitely covered count. One row per value, at the highest
    offset where it was polled.
    """
    gone = (F.col("polls") > 0) & (F.col("finals") == 0) & F.col("searched")
    return offences(
        suspect_records.where(gone),
        partition="poll_partition",
        offset="poll_last",
        process="reader",
        time_ns="polled_ns",
        span=written("invoke_ns", "polled_ns"),
        detail=read_details(),
    )
