"""The high watermark passed the LEO of an ISR member, or rose below min.insync.replicas."""

from pyspark.sql import DataFrame

from verifiers.checks.checker import Severity, checker
from verifiers.checks.invariant_rows import violations_of
from verifiers.facts.invariants.findings import Invariant


@checker(
    "unsafe-high-watermark",
    severity=Severity.TOO_EARLY,
    one="high watermark rose over records that were not safely replicated",
    many="high watermarks rose over records that were not safely replicated",
    skip_if_empty=("invariant_violations",),
)
def unsafe_high_watermark(invariant_violations: DataFrame) -> DataFrame:
    """Find high watermarks that rose too early.

    - past-isr: the high watermark passed the LEO of a member of the controller's ISR.
    - below-min-isr: it rose while the leader's own ISR was below the minimum (3.7 and later).

    Source: Kafka's documentation, Replication; KIP-966.
    """
    return violations_of(Invariant.WATERMARK, invariant_violations)
