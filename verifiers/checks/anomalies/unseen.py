"""Acknowledged records that were never read, beyond the end of the final read."""

from pyspark.sql import DataFrame

from verifiers.checks.checker import Severity, checker, offences
from verifiers.checks.details import send_details


@checker(
    "unseen",
    severity=Severity.UNKNOWN,
    one="acknowledged record was never read",
    many="acknowledged records were never read",
    skip_if_empty=("suspect_records",),
)
def unseen(suspect_records: DataFrame) -> DataFrame:
    """Find acknowledged records that were never read and that the final read did not reach.

    They may or may not be in the log, so the verdict is UNKNOWN. The offset is null with acks=0.

    Source: the unseen analysis of jepsen.tests.kafka.
    """
    return offences(suspect_records.where("unsought"), time_ns="complete_ns", detail=send_details())
