"""A running member of the ISR or the ELR lacked committed records."""

from pyspark.sql import DataFrame

from verifiers.checks.checker import Severity, checker
from verifiers.checks.invariant_rows import violations_of
from verifiers.facts.invariants.findings import Invariant


@checker(
    "incomplete-replica",
    severity=Severity.TOO_EARLY,
    one="replica could have been elected although it lacked committed records",
    many="replicas could have been elected although they lacked committed records",
    skip_if_empty=("invariant_violations",),
)
def incomplete_replica(invariant_violations: DataFrame) -> DataFrame:
    """Find where a running member of the ISR or the ELR lacked committed records.

    - joined: it joined the ISR without them.
    - isr: it stayed in the ISR without them.
    - elr: it was an eligible leader replica (with that feature).

    Source: Kafka's documentation, Replication; KIP-966.
    """
    return violations_of(Invariant.COMPLETENESS, invariant_violations)
