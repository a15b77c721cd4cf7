"""Operations that Kafka acknowledged and never completed."""

from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from harness.operations.change_checks import HEALTHY_BOUND_S
from verifiers.checks.checker import Severity, checker, offences
from verifiers.checks.details import columns
from verifiers.facts.causes.time_limits import overdue


@checker(
    "operation-stuck",
    severity=Severity.DELAYED,
    one="acknowledged change of an operation was not seen to complete",
    many="acknowledged changes of operations were not seen to complete",
)
def operation_stuck(operation_changes: DataFrame) -> DataFrame:
    """Find changes that Kafka acknowledged and whose result never became visible.

    One row per partition, setting or feature. `requested` and `seen` are its values, and
    `healthy_s` is how long a healthy cluster showed the wrong one. time_ns is the end of the wait.

    Source: KIP-455 (reassignments), KIP-460 (elections), KIP-195 (partitions), KIP-339 (settings),
    KIP-584 (features).
    """
    return offences(
        operation_changes.where(F.col("stuck").isNotNull()),
        kind="stuck",
        span=overdue(
            until_ns=F.col("time_ns"), waited_s=F.col("healthy_s"), limit_s=F.lit(HEALTHY_BOUND_S)
        ),
        detail=columns("fault", "what", "requested", "seen", "healthy_s"),
    )
