"""A replica truncated committed records."""

from pyspark.sql import DataFrame

from verifiers.checks.checker import Severity, checker
from verifiers.checks.invariant_rows import violations_of
from verifiers.facts.invariants.findings import Invariant


@checker(
    "committed-truncation",
    severity=Severity.TOO_EARLY,
    one="truncation removed committed records from a replica",
    many="truncations removed committed records from a replica",
    skip_if_empty=("invariant_violations",),
)
def committed_truncation(invariant_violations: DataFrame) -> DataFrame:
    """Find where a replica truncated committed records.

    - truncated: the offset is the end of its log afterwards.

    Source: KIP-101; KIP-279.
    """
    return violations_of(Invariant.TRUNCATION, invariant_violations)
