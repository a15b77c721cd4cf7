"""The controller elected or admitted a replica that was not eligible."""

from pyspark.sql import DataFrame

from verifiers.checks.checker import Severity, checker
from verifiers.checks.invariant_rows import violations_of
from verifiers.facts.invariants.findings import Invariant


@checker(
    "unsafe-partition-change",
    severity=Severity.TOO_EARLY,
    one="change of a leader or an ISR was unsafe",
    many="changes of a leader or an ISR were unsafe",
    skip_if_empty=("invariant_violations",),
)
def unsafe_partition_change(invariant_violations: DataFrame) -> DataFrame:
    """Find where the controller elected or admitted a replica that was not eligible.

    - unclean-election: the leader came from outside both, although unclean election was off.
    - in-isr-and-elr: a replica was in both.
    - fenced-joined: a fenced broker joined the ISR (KRaft).

    Source: KIP-841; KIP-966.
    """
    return violations_of(Invariant.MEMBERSHIP, invariant_violations)
