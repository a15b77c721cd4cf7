"""The cleaner passed the high watermark, or DeleteRecords was acknowledged too early."""

from pyspark.sql import DataFrame

from verifiers.checks.checker import Severity, checker
from verifiers.checks.invariant_rows import violations_of
from verifiers.facts.invariants.findings import Invariant


@checker(
    "premature-removal",
    severity=Severity.TOO_EARLY,
    one="removal of records did not wait for the replicas",
    many="removals of records did not wait for the replicas",
    skip_if_empty=("invariant_violations",),
)
def premature_removal(invariant_violations: DataFrame) -> DataFrame:
    """Find cleanings and DeleteRecords responses that came too early.

    - cleaner: the range of a cleaning ended above the replica's high watermark.
    - delete-records: an unfenced replica still had the records after the response (KRaft).

    Source: Kafka's documentation, Log Compaction; KIP-107.
    """
    return violations_of(Invariant.REMOVAL, invariant_violations)
